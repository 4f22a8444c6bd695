//! Commands that the members' program cannot carry out, and why.

use lab_protocol::state::LabState;
use lab_protocol::{Ability, Command, EngineKind};

/// Checks that the members of this run have the ability that a command needs.
///
/// # Errors
/// The reason, as a sentence, if they lack it.
pub(super) fn check_ability(state: &LabState, command: &Command) -> Result<(), String> {
    match EngineKind::of(&state.engine) {
        EngineKind::RaftNode | EngineKind::Simulation => Ok(()),
        EngineKind::Etcd => match command.needs() {
            None => Ok(()),
            Some(ability) => Err(format!("real etcd cannot {}", lacking_in_etcd(ability))),
        },
        EngineKind::Observed => Err("this cluster is only observed: the lab did not start its \
             members, and does not carry their messages"
            .to_owned()),
    }
}

/// Returns what real etcd cannot do, and why. The text continues the words "real etcd cannot".
fn lacking_in_etcd(ability: Ability) -> &'static str {
    match ability {
        Ability::SingleMessages => {
            "have single messages held, lost or repeated: its peers speak HTTP, where a lost \
             message ends the connection; cut, hold, slow or refuse the whole link"
        }
        Ability::OwnClock => "have its clocks changed: it uses the clocks of the machine",
        Ability::Ticks => "be granted ticks: it uses the clocks of the machine",
        Ability::ElectionTimers => "have its election timers set: it chooses them at random",
        Ability::Campaigns => "be made to campaign: it campaigns when it hears nothing",
        Ability::ReadOnlyDisk => {
            "have its disk made read-only: the lab cannot distinguish its writes to files from \
             those to its peers"
        }
        Ability::PowerLoss => {
            "lose writes by a power loss: when its process is killed, the system still writes them \
             to the disk; crash it, or damage its files"
        }
        Ability::Failpoints => "end at a failpoint: its program is built without failpoints",
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{
        Event, Fault, Link, LinkCondition, Mangling, MemberNo, MessageKinds, Numbered,
    };

    use super::*;

    fn state_with(engine: String) -> LabState {
        let mut state = LabState::default();
        let event = Event::RunStarted {
            run: String::new(),
            seed: 0,
            version: String::new(),
            engine,
            token: String::new(),
            wall_millis: 0,
            members: Vec::new(),
        };
        state.apply(&Numbered { seq: 1, at_micros: 0, event }, true);
        state
    }

    #[test]
    fn etcd_refuses_commands_that_it_cannot_carry_out() {
        let member = MemberNo(1);
        let link = Link { from: member, to: MemberNo(2) };
        let etcd = state_with(EngineKind::etcd("3.4.23"));
        let mangled =
            LinkCondition::Mangled { how: Mangling::Drop, percent: 5, only: MessageKinds::Any };
        for (command, needle) in [
            (Command::SetLink { link, condition: mangled }, "single messages"),
            (Command::Campaign { member }, "campaign"),
            (Command::LosePower { member }, "power"),
            (
                Command::For {
                    millis: 5,
                    command: Box::new(Command::Inject { fault: Fault::FrozenClock { member } }),
                },
                "clocks",
            ),
        ] {
            let why = check_ability(&etcd, &command).expect_err("etcd cannot do it");
            assert!(why.starts_with("real etcd cannot ") && why.contains(needle), "{why}");
            check_ability(&state_with("raft-node 0.1.0".to_owned()), &command)
                .expect("raft-node can do it");
        }
        check_ability(&etcd, &Command::Inject { fault: Fault::StuckSync { member } })
            .expect("strace delays the syncs");
        check_ability(&etcd, &Command::SetLink { link, condition: LinkCondition::Cut })
            .expect("the lab's network cuts the link");
        let observed = state_with(EngineKind::observed("3.5.1"));
        assert!(
            check_ability(&observed, &Command::SetLink { link, condition: LinkCondition::Cut })
                .is_err()
        );
    }
}
