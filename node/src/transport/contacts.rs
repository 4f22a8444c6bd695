//! Passes news about a peer between the different connections to and from this peer.
//!
//! ```text
//!  listener ── the peer has connected ──► link: dials at once, if it is not connected
//!  link ────── the connection has ended ──► snapshot transfer: gives up
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use node_protocol::MemberId;
use parking_lot::Mutex;
use tokio::sync::watch;

/// The signals of all peers that this member has dialled. Clones share them.
#[derive(Clone, Default)]
pub struct Contacts(Arc<Mutex<BTreeMap<MemberId, Contact>>>);

/// The signals of one peer.
#[derive(Clone, Default)]
pub(super) struct Contact {
    /// Changes when the peer opens its connection for messages to this member.
    pub(super) calls: watch::Sender<()>,
    /// Changes when this member's connection for messages to the peer ends.
    pub(super) losses: watch::Sender<()>,
}

impl Contacts {
    /// Returns the signals of a peer that this member dials.
    pub(super) fn of(&self, peer: MemberId) -> Contact {
        self.0.lock().entry(peer).or_default().clone()
    }

    /// Reports that `caller` has connected. An unknown caller is ignored, so that invented ids
    /// cannot fill the memory.
    pub(super) fn report_call(&self, caller: MemberId) {
        if let Some(contact) = self.0.lock().get(&caller) {
            contact.calls.send_replace(());
        }
    }
}
