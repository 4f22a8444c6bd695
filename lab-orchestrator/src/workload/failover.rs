//! One connection that moves on to the next member when its member fails.

use std::time::Duration;

use http::Uri;

use super::connection::{Connection, Dialler};

/// The connection of a client that makes one call at a time and reports no events.
#[derive(Debug)]
pub struct Failover {
    dialler: Dialler,
    /// Pause after a member could not be reached.
    pause: Duration,
    /// Index of the member that is connected or is tried next, modulo the number of members.
    index: usize,
    connection: Option<Connection>,
}

impl Failover {
    /// Does not connect yet. The member at the index `first` is tried first.
    pub fn new(dialler: Dialler, first: usize, pause: Duration) -> Self {
        Self { dialler, pause, index: first, connection: None }
    }

    /// Closes the connection; the next one goes to the next member.
    pub fn switch_member(&mut self) {
        self.connection = None;
        self.index += 1;
    }

    /// Returns the open connection, or a new one to the next member that accepts it. Tries all
    /// members in turn, without a time limit. `members` is called before each attempt, because
    /// the members can change meanwhile.
    ///
    /// Cancel safe.
    pub async fn connection(&mut self, members: impl Fn() -> Vec<Uri>) -> Connection {
        if let Some(connection) = &self.connection {
            if !connection.is_closed() {
                return connection.clone();
            }
            self.switch_member();
        }
        loop {
            let members = members();
            if let Some(member) = members.get(self.index % members.len().max(1))
                && let Ok(connection) = self.dialler.dial(member).await
            {
                self.connection = Some(connection.clone());
                return connection;
            }
            self.switch_member();
            tokio::time::sleep(self.pause).await;
        }
    }
}
