//! Ends the copies of a scenario's programs.

use std::collections::BTreeSet;

use lab_protocol::{Command, MemberNo};

use crate::runner::connection::LabFailure;
use crate::runner::session::{ActionError, JournalSession};

/// Ends the copies that still run.
pub(crate) async fn stop_programs(
    session: &mut JournalSession,
    copies: &BTreeSet<MemberNo>,
) -> Result<(), LabFailure> {
    for &member in copies {
        session.catch_up()?;
        let has_ended = session.known_state().is_down(member);
        // The command is refused if the copy has just ended.
        if !has_ended
            && let Err(ActionError::Lab(error)) = session.submit(Command::Stop { member }).await
        {
            return Err(error);
        }
    }
    Ok(())
}
