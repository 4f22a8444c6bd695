//! The headline: whether clients can write, why, and what to do next.
//!
//! ```text
//!  tape   ──► writes       how the clients' newest writes ended  ──► title
//!  state  ──► obstacles    why no write can commit               ──► title, text, way out
//!         ──► remarks      a fault that does not stop all writes ──► text, way out
//!         ──► experiments  a fault that was not tried yet        ──► question, button
//! ```
//!
//! A measurement needs time, but an obstacle is known at once. So the title is right in the first
//! moment after a fault. If writes are acknowledged in spite of an obstacle, the measurement wins.

mod cluster;
mod experiments;
mod obstacles;
mod offer;
mod remarks;
#[cfg(test)]
mod tests;
mod writes;

use lab_protocol::state::LabState;

use super::{observed, step, wording};
use cluster::Cluster;
pub use offer::{Offer, OfferedAction};
use writes::Writes;

/// The answer to the question whether clients can write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Availability {
    /// No client writes, and the state shows no obstacle.
    #[default]
    Idle,
    /// Writes are acknowledged.
    Available,
    /// Writes are acknowledged, but those through one member wait.
    Partial,
    /// Writes are acknowledged late.
    Slow,
    /// Writes have no answer.
    Waiting,
    /// Writes fail, or they cannot succeed before a repair.
    Unavailable,
}

impl Availability {
    /// Returns the title of the headline.
    fn title(self) -> &'static str {
        match self {
            Self::Idle => "No client writes now",
            Self::Available => "Clients can write",
            Self::Partial => "Only some writes succeed",
            Self::Slow => "Writes are slow",
            Self::Waiting => "Writes wait",
            Self::Unavailable => "Clients cannot write",
        }
    }
}

/// Content of the headline.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Headline {
    /// Whether clients can write.
    pub availability: Availability,
    /// The title.
    pub title: &'static str,
    /// The measured time beside the title; empty unless writes wait or are slow.
    pub measured: String,
    /// The reason, in whole sentences.
    pub text: String,
    /// The question that the offered experiment answers, or another hint; can be empty.
    pub hint: &'static str,
    /// At most two buttons: a way out, or the next experiment.
    pub offers: Vec<Offer>,
}

impl Headline {
    /// Describes a state. With `fogged`, it uses only the results that clients see.
    pub fn of(state: &LabState, fogged: bool) -> Self {
        if observed::is_observed(state) {
            let text = "The lab sends no write, so it cannot tell whether clients can write.";
            return Self::of_page(observed::title(state), text);
        }
        let cluster = Cluster::of(state);
        let writes = Writes::of(state, cluster.has_faults());
        let is_refuted = writes.succeed_since_change && !step::is_on(state);
        let obstacle = obstacles::find(&cluster).filter(|_| !fogged && !is_refuted);
        let availability = match &obstacle {
            Some(obstacle) => obstacle.availability(&writes),
            None => writes.availability,
        };
        let (mut hint, mut offers) = ("", Vec::new());
        let text = match (obstacle, writes.alarm) {
            (Some(obstacle), _) => {
                offers = obstacle.offers;
                obstacle.text
            }
            (None, Some(alarm)) => {
                offers.extend((!fogged).then(Offer::list_alarms));
                alarm.to_owned()
            }
            (None, None) if fogged => writes.as_clients_see_them(),
            (None, None) => {
                let remark = remarks::find(&cluster, &writes).unwrap_or_default();
                offers = remark.offers;
                let loss = loss_by_restore(state);
                if loss.is_some() && offers.is_empty() {
                    offers.push(Offer::show_snapshots());
                }
                if availability == Availability::Idle && !writes.has_workload {
                    offers.truncate(1);
                    offers.push(Offer::start_clients());
                } else if offers.is_empty()
                    && matches!(
                        availability,
                        Availability::Available | Availability::Slow | Availability::Idle
                    )
                    && !cluster.has_faults()
                    && let Some((question, offer)) = experiments::next(&cluster)
                {
                    (hint, offers) = (question, vec![offer]);
                }
                let leads = cluster.leader.map(|(no, term)| format!("{no} leads in term {term}."));
                let remark = Some(remark.text).filter(|text| !text.is_empty()).or(loss);
                Vec::from_iter([leads, remark].into_iter().flatten()).join(" ")
            }
        };
        let measured = match availability {
            Availability::Waiting => format!("{} so far", wording::ago(writes.pause_micros)),
            Availability::Slow => format!(
                "{} each",
                wording::latency(state.tape.flow.latency_micros / 10_000 * 10_000)
            ),
            _ => String::new(),
        };
        Self { availability, title: availability.title(), measured, text, hint, offers }
    }

    /// Replaces the offered experiment by the one in which twins with this setting differ.
    pub(super) fn for_twins(self, state: &LabState, setting: &str) -> Self {
        match (!self.hint.is_empty()).then(|| experiments::for_twins(state, setting)).flatten() {
            Some((hint, offer)) => Self { hint, offers: vec![offer], ..self },
            None => self,
        }
    }

    /// Returns a headline that does not judge writes, such as one about the page itself.
    pub(super) fn of_page(title: &'static str, text: &str) -> Self {
        Self { title, text: text.to_owned(), ..Self::default() }
    }
}

/// Says how many writes a restore has lost, until the user causes the next fault.
fn loss_by_restore(state: &LabState) -> Option<String> {
    let is_newest = |at_micros| state.tape.faults.iter().all(|fault| fault.from_micros < at_micros);
    let origin = state.replacing_restore().filter(|origin| is_newest(origin.at_micros))?;
    let loss = state.recovery.loss(origin);
    match (loss.count, loss.at_least) {
        (0, _) => None,
        (1, false) => Some("The restore has lost 1 committed write.".to_owned()),
        (count, false) => Some(format!("The restore has lost {count} committed writes.")),
        (_, true) => Some("The restore has lost committed writes.".to_owned()),
    }
}
