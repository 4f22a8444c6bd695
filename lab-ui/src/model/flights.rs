//! Recent messages between members: drawn one by one, or only counted on busy links.
//!
//! `sent` counts all messages that members send to each other. If there are too many, the lab
//! leaves some of them out and sends the page only their number: these are `unsent`. The page draws
//! or only counts each of the other messages. So `drawn + counted + unsent = sent`; see
//! [`MessageCounts`].

use std::collections::{BTreeMap, VecDeque};

use lab_protocol::state::LabState;
use lab_protocol::{Delivery, Link, LossReason, Message};
use node_protocol::FrameKind;

/// Time in which a message without delay moves over its link on the page. Its real time, a tenth of
/// a millisecond, is too short to see. This constant is in the page's time. If the lab's time runs
/// at 10 %, the message needs only 26 ms of the lab's time.
pub const FLIGHT_MICROS: u64 = 260_000;

/// How long a lost message stays visible, in the page's time.
const LOST_MICROS: u64 = 900_000;

/// A link with more messages than this per second of the page's time is *dense*. Its frequent kinds
/// of messages, such as heartbeats, are then drawn as one thicker line with a count.
const DENSE_PER_SECOND: u32 = 100;

/// A dense link with fewer messages than this per second is no longer dense. This limit is lower
/// than [`DENSE_PER_SECOND`], so that a link does not change its look all the time.
const SPARSE_PER_SECOND: u32 = 80;

/// Maximum number of messages that are drawn at the same time, on all links together. Further
/// messages are only counted.
const MAX_VISIBLE: usize = 600;

/// The rate of a link is counted in a sliding window of one second. The window has this number of
/// slots.
const SLOTS: u64 = 10;

/// One message that is drawn on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flight {
    /// Number of the message in the lab.
    pub number: u64,
    /// The link.
    pub link: Link,
    /// The kind of message.
    pub kind: FrameKind,
    /// The message is a refusal.
    pub reject: bool,
    /// The sender's term; 0 for kinds without one.
    pub term: u64,
    /// In a message with entries, the index before the first one.
    pub index: u64,
    /// Number of log entries in it.
    pub entries: u32,
    /// Departure, or the release of a held message; microseconds of the run.
    pub start_micros: u64,
    /// Its real arrival, microseconds of the run. The page can draw it for longer.
    pub arrival_micros: u64,
    /// How it ends on the page.
    pub landing: Landing,
}

/// How a drawn message ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Landing {
    /// It arrives.
    At {
        /// Arrival on the page, microseconds of the run.
        micros: u64,
    },
    /// It is lost on the way.
    Lost {
        /// Why.
        why: LossReason,
        /// When it stops on the page, microseconds of the run.
        micros: u64,
        /// When it disappears, microseconds of the run.
        until_micros: u64,
    },
    /// It is held: it waits in the middle of the link until it is released.
    Held,
}

/// Message rate of one link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Density {
    /// Messages in each of the last ten tenths of a second. The tenth with number `n` is at
    /// `n % SLOTS`.
    slots: [u32; SLOTS as usize],
    /// Number of the newest tenth of a second, from the beginning of the run.
    slot: u64,
    /// Messages of the last second.
    pub per_second: u32,
    /// The link is drawn as a thicker line with a count.
    pub dense: bool,
}

/// Sums since the page last received a whole state, or since a new run began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageCounts {
    /// Messages drawn one by one.
    pub drawn: u64,
    /// Messages counted on busy links.
    pub counted: u64,
    /// Messages that members sent, but that the lab did not report to the page, to save work.
    pub unsent: u64,
    /// Messages lost, of those drawn or counted.
    pub lost: u64,
    /// Messages that members sent on all links, by the lab's count.
    pub sent: u64,
}

/// All recent messages.
#[derive(Clone, Debug, Default)]
pub struct Flights {
    /// Messages on their way or just lost, by departure.
    pub visible: VecDeque<Flight>,
    /// Message rate by link.
    pub density: BTreeMap<Link, Density>,
    /// Arrivals of a leader's messages by link, microseconds of the run: the last one that is over,
    /// and those to come.
    contacts: BTreeMap<Link, VecDeque<u64>>,
    /// The sums at the time of the lab's last report. Only these can be compared with the number of
    /// sent messages in the report.
    pub reported_counts: MessageCounts,
    /// The sums up to now.
    current_counts: MessageCounts,
    /// Number of messages that members sent before these sums began.
    sent_at_start: u64,
    /// The user prefers reduced motion, so no message is drawn; all are counted.
    pub reduced_motion: bool,
    /// Speed of the lab's time in percent, if it is slower than the page's. 0 while it goes from
    /// event to event.
    slow_percent: Option<u32>,
}

impl Flights {
    /// Starts counting at this state.
    pub fn begin(&mut self, state: &LabState) {
        // The counts of the links do not yet include the messages since the lab's last report.
        let sent_at_start = sent(state) + state.uncounted_messages;
        *self = Self { sent_at_start, ..self.without_messages() };
        for &link in state.links.keys() {
            self.density.insert(link, Density::default());
        }
    }

    /// Returns the same settings without the messages.
    pub fn without_messages(&self) -> Self {
        let Self { reduced_motion, slow_percent, .. } = *self;
        Self { reduced_motion, slow_percent, ..Self::default() }
    }

    /// Adapts the times of new messages to the speed of the lab's time, in percent.
    pub fn set_speed(&mut self, percent: u32) {
        self.slow_percent = (percent < 100).then_some(percent);
        self.update_densities();
    }

    fn update_densities(&mut self) {
        let percent = self.slow_percent.unwrap_or(100);
        self.density.values_mut().for_each(|density| density.update_dense(percent));
    }

    /// Prepares for steps, in which the lab's time goes from event to event. Each new message is
    /// then drawn exactly as long as it is on its way. Removes the messages that have arrived but
    /// are still drawn, and all lost messages.
    pub fn begin_steps(&mut self) {
        let shortest = self.flight_micros();
        self.slow_percent = Some(0);
        self.visible.retain(|flight| match flight.landing {
            Landing::At { micros } => micros > flight.start_micros + shortest,
            Landing::Lost { .. } => false,
            Landing::Held => true,
        });
        self.update_densities();
    }

    /// Shortest time in which a message moves over its link, in the lab's time.
    fn flight_micros(&self) -> u64 {
        FLIGHT_MICROS * u64::from(self.slow_percent.unwrap_or(100)) / 100
    }

    fn lost(&self, why: LossReason, micros: u64) -> Landing {
        // While the lab's time goes from event to event, the speed counts as 1 %, so that a lost
        // message is visible. `begin_steps` removes it when the next events arrive.
        let percent = u64::from(self.slow_percent.unwrap_or(100)).max(1);
        Landing::Lost { why, micros, until_micros: micros + LOST_MICROS * percent / 100 }
    }

    /// Adds a message that was sent at `at_micros`.
    pub fn add(&mut self, message: &Message, at_micros: u64) {
        let Message { number, link, kind, reject, term, index, entries, fate, .. } = *message;
        if let (FrameKind::Heartbeat | FrameKind::Append, Delivery::Lands { at_micros: arrival }) =
            (kind, fate)
        {
            let arrivals = self.contacts.entry(link).or_default();
            arrivals.push_back(arrival);
            // The picture can be this much behind the newest event.
            while arrivals.get(1).is_some_and(|next| next + FLIGHT_MICROS < at_micros) {
                arrivals.pop_front();
            }
        }
        let percent = self.slow_percent.unwrap_or(100);
        let density = self.density.entry(link).or_default();
        density.count(at_micros, percent);
        if matches!(fate, Delivery::Lost(_)) {
            self.current_counts.lost += 1;
        }
        let frequent = density.dense && !is_rare(kind);
        if self.reduced_motion || frequent || self.visible.len() >= MAX_VISIBLE {
            self.current_counts.counted += 1;
            return;
        }
        self.current_counts.drawn += 1;
        let landing = match fate {
            Delivery::Lands { at_micros: lands } => {
                Landing::At { micros: lands.max(at_micros + self.flight_micros()) }
            }
            Delivery::Lost(why) => self.lost(why, at_micros + self.flight_micros() / 2),
            Delivery::Held => Landing::Held,
        };
        let start_micros = at_micros;
        let term = term.0;
        self.visible.push_back(Flight {
            number,
            link,
            kind,
            reject,
            term,
            index: index.0,
            entries,
            start_micros,
            arrival_micros: if let Delivery::Lands { at_micros } = fate { at_micros } else { 0 },
            landing,
        });
    }

    /// Returns when a leader's message has last arrived over a link, up to a time.
    pub fn last_contact(&self, link: Link, now_micros: u64) -> Option<u64> {
        self.contacts.get(&link)?.iter().copied().rfind(|arrival| *arrival <= now_micros)
    }

    /// Marks a message on its way as lost.
    pub fn lose(&mut self, number: u64, why: LossReason, at_micros: u64) {
        self.current_counts.lost += 1;
        let half = self.flight_micros() / 2;
        let Some(index) = self.visible.iter().rposition(|flight| flight.number == number) else {
            return;
        };
        let stops = at_micros.max(self.visible[index].start_micros + half);
        self.visible[index].landing = self.lost(why, stops);
    }

    /// Ends the wait of a held message, and sets when it arrives on the page.
    pub fn release(&mut self, number: u64, lands_micros: u64, at_micros: u64) {
        let half = self.flight_micros() / 2;
        if let Some(flight) = self.visible.iter_mut().rev().find(|flight| flight.number == number) {
            flight.release(at_micros, lands_micros.max(at_micros + half));
        }
    }

    /// Ends the wait of all held messages of a link, and sets when they arrive on the page.
    pub fn release_all(&mut self, link: Link, at_micros: u64) {
        let half = self.flight_micros() / 2;
        let held = |flight: &&mut Flight| flight.link == link && flight.landing == Landing::Held;
        for flight in self.visible.iter_mut().filter(held) {
            flight.release(at_micros, at_micros + half);
        }
    }

    /// Adds messages that the lab did not send to the page.
    pub fn add_unsent(&mut self, count: u32) {
        self.current_counts.unsent += u64::from(count);
    }

    /// Copies the current sums to `reported_counts`, because the lab has just reported its own
    /// counts.
    pub fn update_reported_counts(&mut self, state: &LabState) {
        self.current_counts.sent = sent(state).saturating_sub(self.sent_at_start);
        self.reported_counts = self.current_counts;
    }

    /// Drops the messages that are no longer visible, and updates the message rates.
    pub fn drop_invisible(&mut self, shown_micros: u64) {
        self.visible.retain(|flight| shown_micros < flight.gone_micros());
        let percent = self.slow_percent.unwrap_or(100);
        for density in self.density.values_mut() {
            density.advance(shown_micros, percent);
        }
    }
}

impl Flight {
    /// Lets a held message continue.
    fn release(&mut self, at_micros: u64, lands_micros: u64) {
        self.start_micros = at_micros;
        self.landing = Landing::At { micros: lands_micros };
    }

    /// Returns when the message disappears from the page.
    pub fn gone_micros(&self) -> u64 {
        match self.landing {
            Landing::At { micros } => micros,
            Landing::Lost { until_micros, .. } => until_micros,
            Landing::Held => u64::MAX,
        }
    }
}

impl Density {
    /// Counts a message. `percent` is the speed of the lab's time, here and below.
    fn count(&mut self, at_micros: u64, percent: u32) {
        self.advance(at_micros, percent);
        self.slots[(self.slot % SLOTS) as usize] += 1;
        self.per_second += 1;
        self.update_dense(percent);
    }

    /// Drops the slots that are older than a second.
    fn advance(&mut self, at_micros: u64, percent: u32) {
        let slot = at_micros / 100_000;
        if slot <= self.slot {
            return;
        }
        for passed in (self.slot + 1)..=slot.min(self.slot + SLOTS) {
            let old = &mut self.slots[(passed % SLOTS) as usize];
            self.per_second -= *old;
            *old = 0;
        }
        self.slot = slot;
        self.update_dense(percent);
    }

    fn update_dense(&mut self, percent: u32) {
        let per_second = u64::from(self.per_second) * u64::from(percent) / 100;
        if per_second > DENSE_PER_SECOND.into() {
            self.dense = true;
        } else if per_second < SPARSE_PER_SECOND.into() {
            self.dense = false;
        }
    }
}

/// Returns whether messages of this kind are drawn one by one even on a dense link, because they
/// explain elections and snapshots.
fn is_rare(kind: FrameKind) -> bool {
    match kind {
        FrameKind::Vote
        | FrameKind::VoteResponse
        | FrameKind::PreVote
        | FrameKind::PreVoteResponse
        | FrameKind::TimeoutNow
        | FrameKind::TransferLeader
        | FrameKind::SnapshotHead => true,
        FrameKind::Hello
        | FrameKind::Welcome
        | FrameKind::Reject
        | FrameKind::Append
        | FrameKind::AppendResponse
        | FrameKind::Heartbeat
        | FrameKind::HeartbeatResponse
        | FrameKind::ReadIndex
        | FrameKind::ReadIndexResponse
        | FrameKind::Forward
        | FrameKind::Ask
        | FrameKind::Answer
        | FrameKind::SnapshotChunk
        | FrameKind::SnapshotEnd => false,
    }
}

fn sent(state: &LabState) -> u64 {
    state.links.values().map(|link| link.traffic.sent).sum()
}

#[cfg(test)]
mod tests {
    use lab_protocol::MemberNo;
    use node_protocol::{Index, Term};

    use super::*;

    fn message(number: u64, kind: FrameKind, fate: Delivery) -> Message {
        let link = Link { from: MemberNo(1), to: MemberNo(2) };
        let (term, index) = (Term(2), Index(1));
        Message { number, link, kind, reject: false, term, index, entries: 0, bytes: 80, fate }
    }

    fn lands(at_micros: u64) -> Delivery {
        Delivery::Lands { at_micros }
    }

    #[test]
    fn a_fast_message_is_drawn_slowly_and_a_delayed_one_moves_for_its_delay() {
        let mut flights = Flights::default();
        flights.add(&message(1, FrameKind::Append, lands(1_000)), 1_000);
        flights.add(&message(2, FrameKind::Append, lands(2_000_000)), 1_000);
        flights.drop_invisible(200_000);
        assert_eq!(flights.visible.len(), 2);
        flights.drop_invisible(300_000);
        assert_eq!(flights.visible.len(), 1);
    }

    #[test]
    fn a_leaders_message_counts_as_a_contact_from_its_arrival_on() {
        let mut flights = Flights::default();
        let heartbeat = message(1, FrameKind::Heartbeat, lands(500_000));
        flights.add(&heartbeat, 0);
        flights.add(&message(2, FrameKind::Append, lands(600_000)), 100_000);
        flights.add(&message(3, FrameKind::Append, Delivery::Lost(LossReason::Cut)), 700_000);
        let contacts =
            [400_000, 550_000, 900_000].map(|at| flights.last_contact(heartbeat.link, at));
        assert_eq!(contacts, [None, Some(500_000), Some(600_000)]);
    }

    #[test]
    fn in_slow_time_a_message_needs_less_of_the_labs_time() {
        let mut flights = Flights::default();
        flights.add(&message(1, FrameKind::Append, lands(500)), 0);
        flights.set_speed(10);
        flights.add(&message(2, FrameKind::Append, lands(500)), 0);
        flights.add(&message(3, FrameKind::Append, lands(900_000)), 0);
        let gone = |flights: &Flights| -> Vec<_> {
            flights.visible.iter().map(Flight::gone_micros).collect()
        };
        assert_eq!(gone(&flights), [260_000, 26_000, 900_000]);
        flights.begin_steps();
        assert_eq!(gone(&flights), [260_000, 900_000], "the second has arrived");
        flights.add(&message(4, FrameKind::Append, lands(2_500)), 2_000);
        assert_eq!(gone(&flights)[2], 2_500, "from event to event, the times are exact");
    }

    #[test]
    fn every_message_is_drawn_or_counted_or_unsent() {
        let mut flights = Flights::default();
        for number in 0..400 {
            flights.add(&message(number, FrameKind::Append, lands(0)), number * 2_000);
        }
        flights.add(&message(400, FrameKind::Vote, lands(0)), 800_000);
        flights.add_unsent(7);
        let mut state = LabState::default();
        let link = Link { from: MemberNo(1), to: MemberNo(2) };
        let traffic = lab_protocol::LinkTraffic { link, sent: 408, landed: 0, lost: 0, bytes: 0 };
        let condition = lab_protocol::LinkCondition::Open;
        state.links.insert(link, lab_protocol::state::LinkState { condition, traffic });
        flights.update_reported_counts(&state);
        let counts = flights.reported_counts;
        assert_eq!(counts.drawn + counts.counted + counts.unsent, counts.sent);
        assert_eq!(counts.drawn, 101, "a hundred until the link is dense, and the vote");
        assert!(flights.density[&link].dense);
        flights.set_speed(10);
        assert!(!flights.density[&link].dense, "in slow time, each message can be seen");
        flights.set_speed(100);
        assert!(flights.density[&link].dense);
        flights.drop_invisible(3_000_000);
        assert!(!flights.density[&link].dense);
        assert_eq!(flights.density[&link].per_second, 0);
    }
}
