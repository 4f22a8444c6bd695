//! Turns a command into effects, or into the reason why it cannot be done: pure functions.

mod engine;
mod faults;

use std::collections::BTreeSet;

use lab_protocol::state::{LabState, MemberState, Standing};
use lab_protocol::{
    Call, CheckVariables, Command, Damage, Endpoints, Fault, HeldOrder, Judgement, LessonDetail,
    Link, LinkCondition, MemberFile, MemberNo, MixSpec, Process, TxnOp, WorkloadSpec,
};
use node_protocol::MemberId;

use self::faults::link_condition;

/// Longest delay of a message, milliseconds.
const MAX_DELAY_MILLIS: u32 = 60_000;

/// Maximum number of operations of one kind that a workload starts in a second.
const MAX_RATE: u32 = 2_000;

const MAX_KEYS: u32 = 1_000_000;
/// Maximum number of watches. It is low because each watch receives every change.
const MAX_WATCHES: u32 = 16;
const MAX_CLIENTS: u32 = 200;
const MAX_RETRIES: u32 = 100;
const MAX_KEY_BYTES: usize = 4 * 1024;
const MAX_VALUE_BYTES: usize = 64 * 1024;
const MAX_DEADLINE_MILLIS: u32 = 600_000;

/// Allowed times between two backups, milliseconds.
const BACKUP_MILLIS: std::ops::RangeInclusive<u64> = 1_000..=86_400_000;
const MAX_BACKUPS: u32 = 1_000;

/// Maximum number of comparisons of a transaction, and of operations in each of its branches
/// (etcd's `--max-txn-ops`).
const MAX_TXN_OPS: usize = 128;

/// A change of the members.
#[expect(missing_docs, reason = "the names say it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Add { member: MemberNo, learner: bool },
    Promote { id: MemberId },
    Remove { member: MemberNo, id: MemberId },
    TransferLeadership { id: MemberId },
}

/// One action of the lab. A command can have several.
#[expect(missing_docs, reason = "the names say it")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Start(MemberNo),
    Crash(MemberNo),
    Stop(MemberNo),
    Pause(MemberNo),
    Resume(MemberNo),
    Wipe(MemberNo),
    /// Gives a link a condition.
    Set(Link, LinkCondition),
    StartOver,
    SetWorkload(WorkloadSpec),
    SetWatches(u32),
    Invoke {
        member: MemberNo,
        call: Call,
        deadline_millis: u32,
    },
    ReadBack(Vec<MemberNo>),
    SetToken {
        member: MemberNo,
        token: String,
    },
    /// Adds a new member. The request goes to the member `ask`.
    AddMember {
        ask: MemberNo,
        learner: bool,
    },
    /// Changes the members. The request goes to the member `ask`.
    ChangeMembers {
        ask: MemberNo,
        change: Change,
    },
    Type(String),
    DamageSnapshot(String),
    SetBackups {
        every_millis: u64,
        keep: u32,
        verify: bool,
    },
    ResetLink(Link),
    /// Releases, drops or duplicates a held message, by its number.
    Held(Link, u64, HeldOrder),
    /// Begins a fault, which ends after `millis` if this is set.
    Inject {
        fault: Fault,
        millis: Option<u64>,
    },
    Lift(Fault),
    /// Executes these commands after a time.
    Later {
        millis: u64,
        commands: Vec<Command>,
    },
    JumpClock(MemberNo, i64),
    GrantTicks(MemberNo, u32),
    SetTimers(MemberNo, u32),
    Campaign(MemberNo),
    DamageMember(MemberNo, MemberFile, Damage),
    LosePower(MemberNo),
    CrashAt(MemberNo, String),
    /// Runs the user's check of a copy of a program.
    Check(MemberNo, Box<CheckVariables>),
    /// Types the lines that restore the cluster from this file.
    Restore(String),
    /// Ends the tools that run in the terminal.
    Interrupt,
}

impl Effect {
    /// Whether the planned end of a fault for a time is dropped at this effect. The effect ends or
    /// replaces that fault, so the command `end` could only hit a later one.
    pub fn cancels(&self, end: &Command) -> bool {
        match (self, end) {
            (Self::Set(changed, _), Command::SetLink { link, .. }) => changed == link,
            (
                Self::Start(changed) | Self::Resume(changed),
                Command::Restart { member } | Command::Resume { member },
            ) => changed == member,
            (Self::Inject { fault: new, .. } | Self::Lift(new), Command::Lift { fault }) => {
                new.replaces(*fault)
            }
            _ => false,
        }
    }
}

/// Returns the effects of a command in this state.
///
/// A link that already has the requested condition gets no effect. So the list can be empty.
///
/// # Errors
/// The reason why the command cannot be done, as a sentence.
pub fn decide(state: &LabState, command: &Command) -> Result<Vec<Effect>, String> {
    engine::check_ability(state, command)?;
    for member in command.members() {
        process(state, member)?;
        if member.is_program() && !suits_programs(command) {
            return Err(format!("{member} is a program; this command is for members"));
        }
    }
    check_has_process(state, command)?;
    match command {
        Command::Crash { member } => match process(state, *member)? {
            Process::Up { .. } | Process::Paused { .. } => Ok(vec![Effect::Crash(*member)]),
            Process::Planned | Process::Down { .. } => Err(already_down(state, *member)),
        },
        Command::Stop { member } => match process(state, *member)? {
            Process::Up { .. } | Process::Paused { .. } => Ok(vec![Effect::Stop(*member)]),
            Process::Planned | Process::Down { .. } => Err(already_down(state, *member)),
        },
        Command::Pause { member } => match process(state, *member)? {
            Process::Up { .. } => Ok(vec![Effect::Pause(*member)]),
            Process::Paused { .. } => Err(format!("{member} is paused already; resume it")),
            Process::Planned | Process::Down { .. } => Err(already_down(state, *member)),
        },
        Command::Resume { member } => match process(state, *member)? {
            Process::Paused { .. } => Ok(vec![Effect::Resume(*member)]),
            Process::Up { .. } => Err(format!("{member} is not paused, it runs")),
            Process::Planned | Process::Down { .. } => {
                Err(format!("{member} is not paused, it is down; restart it"))
            }
        },
        Command::Restart { member } => match process(state, *member)? {
            _ if state.members.get(member).is_some_and(|it| it.standing == Standing::Removed) => {
                Err(format!("{member} was removed from the cluster, for ever; add a new member"))
            }
            Process::Planned | Process::Down { .. } => Ok(vec![Effect::Start(*member)]),
            Process::Up { .. } => {
                Err(format!("{} is up; crash or stop it first", name(state, *member)))
            }
            Process::Paused { .. } => Err(format!("{member} is paused; resume it instead")),
        },
        Command::Wipe { member } => match &member_state(state, *member)?.process {
            Process::Planned | Process::Down { .. } => Ok(vec![Effect::Wipe(*member)]),
            Process::Up { .. } | Process::Paused { .. } => {
                Err(format!("{member} still runs on its data directory; crash or stop it first"))
            }
        },
        Command::Partition { grudge } => {
            let cuts = grudge.cuts();
            for link in &cuts {
                link_condition(state, *link)?;
            }
            let cuts: BTreeSet<_> = cuts.into_iter().collect();
            Ok(state
                .links
                .iter()
                .filter_map(|(link, present)| {
                    match (cuts.contains(link), present.condition == LinkCondition::Cut) {
                        (true, false) => Some(Effect::Set(*link, LinkCondition::Cut)),
                        (false, true) => Some(Effect::Set(*link, LinkCondition::Open)),
                        (true, true) | (false, false) => None,
                    }
                })
                .collect())
        }
        Command::Isolate { member } if member.is_program() => Ok(state
            .current_members()
            .flat_map(|(no, _)| [Link { from: *member, to: no }, Link { from: no, to: *member }])
            .filter(|link| state.client_links.get(link) != Some(&LinkCondition::Cut))
            .map(|link| Effect::Set(link, LinkCondition::Cut))
            .collect()),
        Command::Isolate { member } => Ok(state
            .links
            .iter()
            .filter(|(link, _)| link.from == *member || link.to == *member)
            .filter(|(_, present)| present.condition != LinkCondition::Cut)
            .map(|(link, _)| Effect::Set(*link, LinkCondition::Cut))
            .collect()),
        Command::UndoFaults => Ok(undo_faults(state)),
        Command::StartOver if state.programs.iter().any(|program| program.has_process) => {
            Err("a lab with programs cannot start over".into())
        }
        Command::StartOver => Ok(vec![Effect::StartOver]),
        Command::SetWorkload { spec } => {
            check_workload(state, spec)?;
            Ok(vec![Effect::SetWorkload(spec.clone())])
        }
        Command::SetWatches { count } if *count > MAX_WATCHES => {
            Err(format!("at most {MAX_WATCHES} clients watch"))
        }
        Command::SetWatches { count } => Ok(vec![Effect::SetWatches(*count)]),
        Command::Invoke { member, call, deadline_millis } => {
            check_call(call)?;
            check_deadline(*deadline_millis)?;
            let (member, call, deadline_millis) = (*member, call.clone(), *deadline_millis);
            Ok(vec![Effect::Invoke { member, call, deadline_millis }])
        }
        Command::ReadBack => {
            // Members of another cluster have other keys.
            let can_be_read = |member: &MemberState| {
                matches!(member.process, Process::Up { .. })
                    && member.standing != Standing::Elsewhere
            };
            let members: Vec<_> =
                state.current_members().filter(|(_, m)| can_be_read(m)).map(|(no, _)| no).collect();
            if members.is_empty() {
                return Err("no member is up to be read; restart one first".into());
            }
            Ok(vec![Effect::ReadBack(members)])
        }
        Command::SetToken { member, token } => match &member_state(state, *member)?.process {
            Process::Planned | Process::Down { .. } => {
                check_token(token)?;
                Ok(vec![Effect::SetToken { member: *member, token: token.clone() }])
            }
            Process::Up { .. } | Process::Paused { .. } => {
                Err(format!("{member} still runs with its token; crash or stop it first"))
            }
        },
        Command::AddMember { learner } => {
            Ok(vec![Effect::AddMember { ask: member_to_ask(state, None)?, learner: *learner }])
        }
        Command::PromoteMember { member } => {
            let change = Change::Promote { id: member_id(state, *member)? };
            Ok(vec![Effect::ChangeMembers { ask: member_to_ask(state, Some(*member))?, change }])
        }
        Command::RemoveMember { member } => {
            let change = Change::Remove { member: *member, id: member_id(state, *member)? };
            Ok(vec![Effect::ChangeMembers { ask: member_to_ask(state, Some(*member))?, change }])
        }
        Command::TransferLeadership { to } => {
            let change = Change::TransferLeadership { id: member_id(state, *to)? };
            let ask = state.leader().ok_or("there is no leader now that could hand over")?;
            Ok(vec![Effect::ChangeMembers { ask, change }])
        }
        Command::Check { copy, .. } if !copy.is_program() => Err(format!("{copy} is no program")),
        Command::Check { copy, variables } => Ok(vec![Effect::Check(*copy, variables.clone())]),
        Command::Type { line } => Ok(vec![Effect::Type(line.clone())]),
        // These commands have no effects here. The scenario runner finds them in the journal.
        Command::Hint
            if LessonDetail::task(&state.lesson_details)
                .is_some_and(|task| task.judgement != Judgement::Valid) =>
        {
            Ok(vec![])
        }
        Command::Hint | Command::FinishDrill => match &state.drill {
            None => Err("no drill is played; `raft-lab up --drill FILE` begins one".into()),
            Some(drill) if drill.opened_at_micros.is_none() => {
                Err("the drill has not begun yet; its faults are still being injected".into())
            }
            Some(drill) if !drill.is_open() => Err("the drill is over".into()),
            Some(drill) if *command == Command::Hint => {
                match drill.hints.len() < drill.brief.hints as usize {
                    true => Ok(vec![]),
                    false => Err("there are no more hints".into()),
                }
            }
            Some(_) => Ok(vec![]),
        },
        Command::Predict { guesses } => match &state.lesson {
            Some(lesson) => lesson.check_predictions(guesses).map(|()| vec![]),
            None => Err("no lesson is taken; `raft-lab up --lesson FILE` begins one".into()),
        },
        Command::Restore { file } => Ok(vec![Effect::Restore(file.clone())]),
        Command::Interrupt => Ok(vec![Effect::Interrupt]),
        Command::DamageSnapshot { name } => Ok(vec![Effect::DamageSnapshot(name.clone())]),
        Command::SetBackups { every_millis, keep, verify } => {
            let (every_millis, keep, verify) = (*every_millis, *keep, *verify);
            if every_millis != 0 && !BACKUP_MILLIS.contains(&every_millis) {
                return Err(
                    "a backup is taken at most once a second and at least once a day".into()
                );
            }
            if every_millis != 0 && !(1..=MAX_BACKUPS).contains(&keep) {
                return Err(format!("1 to {MAX_BACKUPS} backups are kept"));
            }
            Ok(vec![Effect::SetBackups { every_millis, keep, verify }])
        }
        other => faults::effects(state, other)
            .unwrap_or_else(|| Err("this command is unknown".to_owned())),
    }
}

/// Returns the member that receives the request for a change of the members: the leader, else a
/// member that is up and is no learner. The member that is promoted or removed (`changed`) gets the
/// request only if there is no other.
fn member_to_ask(state: &LabState, changed: Option<MemberNo>) -> Result<MemberNo, String> {
    let up: Vec<_> = state
        .current_members()
        .filter(|(_, member)| matches!(member.process, Process::Up { .. }))
        .filter(|(_, member)| member.standing != Standing::Learner)
        .map(|(no, _)| no)
        .collect();
    let is_other = |no: &MemberNo| Some(*no) != changed;
    state
        .leader()
        .filter(is_other)
        .or_else(|| up.iter().copied().find(is_other))
        .or(up.first().copied())
        .ok_or_else(|| "no member is up to be asked; restart one first".to_owned())
}

/// Returns a member's id in the cluster.
fn member_id(state: &LabState, member: MemberNo) -> Result<MemberId, String> {
    let known = member_state(state, member)?;
    known.id.map(|(id, _)| id).ok_or_else(|| format!("the id of {member} is not known yet"))
}

/// Returns the effects that end every fault, heal every link, resume every paused process and start
/// every process that is down. Members of another cluster that have their data are not started, and
/// neither are removed members.
fn undo_faults(state: &LabState) -> Vec<Effect> {
    let links = state
        .links
        .iter()
        .filter(|(_, present)| present.condition != LinkCondition::Open)
        .map(|(link, _)| Effect::Set(*link, LinkCondition::Open));
    let processes = state.current_members().filter_map(|(no, member)| match member.process {
        Process::Up { .. } => None,
        Process::Paused { .. } => Some(Effect::Resume(no)),
        Process::Down { wiped: false, .. } if member.standing == Standing::Elsewhere => None,
        Process::Planned | Process::Down { .. } => Some(Effect::Start(no)),
    });
    let clients = state.client_links.keys().map(|link| Effect::Set(*link, LinkCondition::Open));
    // Faults end first, so that none acts on a process that is started again.
    let faults = state.faults.iter().map(|active| Effect::Lift(active.fault));
    // A program that ended by itself stays down.
    let programs = state.programs.iter().filter_map(|program| match program.process {
        Process::Paused { .. } => Some(Effect::Resume(program.copy)),
        Process::Down { asked: true, .. } => Some(Effect::Start(program.copy)),
        Process::Planned | Process::Up { .. } | Process::Down { .. } => None,
    });
    faults.chain(links).chain(clients).chain(processes).chain(programs).collect()
}

/// Returns `m1`, or a copy with the name of its program: `apiserver (p1)`.
fn name(state: &LabState, no: MemberNo) -> String {
    let program = state.programs.iter().find(|program| program.copy == no);
    program.map_or_else(|| no.to_string(), |program| format!("{} ({no})", program.name))
}

fn already_down(state: &LabState, member: MemberNo) -> String {
    match state.members.get(&member) {
        Some(known) if known.standing == Standing::Removed => {
            format!("{member} is already down: it was removed from the cluster")
        }
        Some(known) if known.has_lost_disk => {
            format!("{member} is already down, and its disk is empty; replace it")
        }
        _ => format!("{} is already down; restart it first", name(state, member)),
    }
}

/// Refuses a command for the process of a named client.
fn check_has_process(state: &LabState, command: &Command) -> Result<(), String> {
    let (Command::Crash { member }
    | Command::Stop { member }
    | Command::Pause { member }
    | Command::Resume { member }
    | Command::Restart { member }) = command
    else {
        return Ok(());
    };
    match state.named_clients().find(|client| client.copy == *member) {
        Some(client) => Err(format!(
            "the lab has no process of the client {}; send the signal from your test",
            client.name
        )),
        None => Ok(()),
    }
}

/// Whether a command can name a copy of a program.
fn suits_programs(command: &Command) -> bool {
    match command {
        Command::For { command, .. } => suits_programs(command),
        Command::Inject { fault } | Command::Lift { fault } => {
            matches!(fault, Fault::Call { .. }) || fault.member().is_none()
        }
        Command::Check { .. }
        | Command::Crash { .. }
        | Command::Stop { .. }
        | Command::Pause { .. }
        | Command::Resume { .. }
        | Command::Restart { .. }
        | Command::Isolate { .. }
        | Command::SetLink { .. }
        | Command::ResetLink { .. } => true,
        _ => false,
    }
}

fn process(state: &LabState, no: MemberNo) -> Result<&Process, String> {
    state.process(no).map_or_else(|| Ok(&member_state(state, no)?.process), Ok)
}

fn member_state(state: &LabState, member: MemberNo) -> Result<&MemberState, String> {
    state.members.get(&member).ok_or_else(|| {
        let members: Vec<_> = state.members.keys().map(ToString::to_string).collect();
        format!("there is no {member}; the members are {}", members.join(", "))
    })
}

fn check_key(key: &str) -> Result<(), String> {
    if key.is_empty() {
        return Err("a key has at least one character".into());
    }
    if key.len() > MAX_KEY_BYTES {
        return Err(format!("a key is at most {MAX_KEY_BYTES} bytes here"));
    }
    Ok(())
}

fn check_value(value: &str) -> Result<(), String> {
    if value.len() > MAX_VALUE_BYTES {
        return Err(format!("a value is at most {MAX_VALUE_BYTES} bytes here"));
    }
    Ok(())
}

fn check_call(call: &Call) -> Result<(), String> {
    match call {
        Call::Put { key, value } => check_key(key).and_then(|()| check_value(value)),
        Call::Get { key, serializable: _ } | Call::Delete { key } => check_key(key),
        Call::LeaseGrant { ttl_seconds } if *ttl_seconds == 0 => {
            Err("a lease lives at least one second".into())
        }
        Call::LeaseGrant { .. }
        | Call::LeaseTimeToLive { .. }
        | Call::LeaseKeepAlive { .. }
        | Call::LeaseRevoke { .. }
        | Call::Compact { .. } => Ok(()),
        Call::Txn { compare, then, otherwise } => {
            if compare.len().max(then.len()).max(otherwise.len()) > MAX_TXN_OPS {
                return Err(format!("a transaction has at most {MAX_TXN_OPS} operations"));
            }
            compare.iter().try_for_each(|compare| check_key(&compare.key))?;
            then.iter().chain(otherwise).try_for_each(|op| match op {
                TxnOp::Put { key, value, lease: _ } => {
                    check_key(key).and_then(|()| check_value(value))
                }
                TxnOp::Range { keys } | TxnOp::Delete { keys } => check_key(&keys.key),
            })
        }
    }
}

fn check_deadline(millis: u32) -> Result<(), String> {
    if (1..=MAX_DEADLINE_MILLIS).contains(&millis) {
        Ok(())
    } else {
        Err(format!("a client waits 1 to {MAX_DEADLINE_MILLIS} ms"))
    }
}

fn check_token(token: &str) -> Result<(), String> {
    let plain = |char: char| char.is_ascii_alphanumeric() || "-_.".contains(char);
    if token.len() <= 100 && token.chars().all(plain) {
        Ok(())
    } else {
        Err("a cluster token is at most 100 letters, digits and -_. here".into())
    }
}

fn check_workload(state: &LabState, spec: &WorkloadSpec) -> Result<(), String> {
    let WorkloadSpec {
        puts_per_second,
        reads_per_second,
        serializable_reads: _,
        keys,
        value_bytes,
        deadline_millis,
        members,
        sequences,
    } = spec;
    if *puts_per_second > MAX_RATE || *reads_per_second > MAX_RATE {
        return Err(format!(
            "a workload has at most {MAX_RATE} puts and {MAX_RATE} reads a second"
        ));
    }
    if !(1..=MAX_KEYS).contains(keys) {
        return Err(format!("a workload has 1 to {MAX_KEYS} keys"));
    }
    if *value_bytes as usize > MAX_VALUE_BYTES {
        return Err(format!("a workload's values are at most {MAX_VALUE_BYTES} bytes"));
    }
    check_deadline(*deadline_millis)?;
    for member in members {
        member_state(state, *member)?;
    }
    check_sequences(state, sequences)
}

fn check_sequences(state: &LabState, mix: &MixSpec) -> Result<(), String> {
    let MixSpec { rate, shares, clients, keys, deadline_millis, retries, endpoints } = mix;
    if *rate > MAX_RATE {
        return Err(format!("clients begin at most {MAX_RATE} sequences a second"));
    }
    if *rate > 0 && shares.total() == 0 {
        return Err("a mix has a share of something, such as { register = 1 }".into());
    }
    if !(1..=MAX_CLIENTS).contains(clients) {
        return Err(format!("1 to {MAX_CLIENTS} clients run sequences"));
    }
    if !(1..=MAX_KEYS).contains(keys) {
        return Err(format!("a workload has 1 to {MAX_KEYS} keys"));
    }
    if *retries > MAX_RETRIES {
        return Err(format!("an operation is tried again at most {MAX_RETRIES} times"));
    }
    check_deadline(*deadline_millis)?;
    match endpoints {
        Endpoints::All | Endpoints::OneEach => Ok(()),
        Endpoints::These(members) => {
            members.iter().try_for_each(|member| member_state(state, *member).map(drop))
        }
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Ended, Event, Grudge, MemberPlan, Numbered};
    use node_protocol::{ClusterId, Status, Term};

    use super::*;

    /// Three members: m1 up, m2 down, m3 paused and without a known id; m1>m2 is cut.
    fn lab() -> LabState {
        let members = (1..=3)
            .map(|no| MemberPlan {
                member: MemberNo(no),
                client_url: String::new(),
                peer_url: String::new(),
            })
            .collect();
        let down = Process::Down { ended: Ended::Signal { number: 9 }, asked: true, wiped: false };
        let process = |no, process| Event::Process { member: MemberNo(no), process };
        let identified = |no: u8| Event::Identified {
            member: MemberNo(no),
            id: MemberId(no.into()),
            cluster: ClusterId(1),
        };
        let events = [
            Event::RunStarted {
                run: "r".into(),
                seed: 1,
                version: String::new(),
                engine: String::new(),
                token: String::new(),
                wall_millis: 0,
                members,
            },
            identified(1),
            identified(2),
            process(1, Process::Up { pid: 10 }),
            process(2, down),
            process(3, Process::Paused { pid: 30 }),
            Event::LinkChanged { link: link(1, 2), condition: LinkCondition::Cut },
        ];
        let mut state = LabState::default();
        for (seq, event) in (1..).zip(events) {
            state.apply(&Numbered { seq, at_micros: 0, event }, true);
        }
        state
    }

    fn link(from: u8, to: u8) -> Link {
        Link { from: MemberNo(from), to: MemberNo(to) }
    }

    #[test]
    fn each_command_has_the_expected_effects_or_refusal() {
        let m = |no| MemberNo(no);
        let sequences = |rate| {
            let sequences = MixSpec { rate, ..MixSpec::default() };
            WorkloadSpec { sequences, ..WorkloadSpec::default() }
        };
        let spec = |rate| WorkloadSpec { puts_per_second: rate, ..WorkloadSpec::default() };
        let heal = |from, to| Effect::Set(link(from, to), LinkCondition::Open);
        let cut = |from, to| Effect::Set(link(from, to), LinkCondition::Cut);
        let add = |ask| Effect::AddMember { ask: m(ask), learner: true };
        let verify = true;
        let backups = |every_millis, keep| Command::SetBackups { every_millis, keep, verify };
        let set_backups = |every_millis, keep| Effect::SetBackups { every_millis, keep, verify };
        let promote = |ask, id| Effect::ChangeMembers {
            ask: m(ask),
            change: Change::Promote { id: MemberId(id) },
        };
        let rows: Vec<(Command, Result<Vec<Effect>, &str>)> = vec![
            (Command::Crash { member: m(1) }, Ok(vec![Effect::Crash(m(1))])),
            (Command::Crash { member: m(2) }, Err("m2 is already down; restart it first")),
            (Command::Crash { member: m(3) }, Ok(vec![Effect::Crash(m(3))])),
            (Command::Stop { member: m(2) }, Err("m2 is already down; restart it first")),
            (Command::Pause { member: m(3) }, Err("m3 is paused already; resume it")),
            (Command::Resume { member: m(1) }, Err("m1 is not paused, it runs")),
            (Command::Resume { member: m(3) }, Ok(vec![Effect::Resume(m(3))])),
            (Command::Restart { member: m(1) }, Err("m1 is up; crash or stop it first")),
            (Command::Restart { member: m(2) }, Ok(vec![Effect::Start(m(2))])),
            (
                Command::Wipe { member: m(1) },
                Err("m1 still runs on its data directory; crash or stop it first"),
            ),
            (Command::Wipe { member: m(2) }, Ok(vec![Effect::Wipe(m(2))])),
            (Command::Wipe { member: m(4) }, Err("there is no m4; the members are m1, m2, m3")),
            (Command::SetLink { link: link(1, 2), condition: LinkCondition::Cut }, Ok(vec![])),
            (
                Command::SetLink { link: link(2, 1), condition: LinkCondition::Cut },
                Ok(vec![cut(2, 1)]),
            ),
            (
                Command::SetLink { link: link(1, 1), condition: LinkCondition::Cut },
                Err("there is no link from m1 to itself"),
            ),
            (
                Command::SetLink { link: link(1, 2), condition: LinkCondition::Open },
                Ok(vec![heal(1, 2)]),
            ),
            (
                Command::SetLink {
                    link: link(1, 2),
                    condition: LinkCondition::Delayed { millis: 60_000, jitter_millis: 1 },
                },
                Err("a delay is at most 60000 ms, jitter included"),
            ),
            (Command::Isolate { member: m(1) }, Ok(vec![cut(1, 3), cut(2, 1), cut(3, 1)])),
            (
                Command::Partition { grudge: Grudge([(m(3), [m(1)].into())].into()) },
                Ok(vec![heal(1, 2), cut(1, 3)]),
            ),
            (Command::UndoFaults, Ok(vec![heal(1, 2), Effect::Start(m(2)), Effect::Resume(m(3))])),
            (
                Command::SetWorkload { spec: spec(2_001) },
                Err("a workload has at most 2000 puts and 2000 reads a second"),
            ),
            (Command::SetWatches { count: 17 }, Err("at most 16 clients watch")),
            (Command::SetWatches { count: 2 }, Ok(vec![Effect::SetWatches(2)])),
            (
                Command::SetWorkload { spec: sequences(2_001) },
                Err("clients begin at most 2000 sequences a second"),
            ),
            (
                Command::SetWorkload { spec: sequences(9) },
                Ok(vec![Effect::SetWorkload(sequences(9))]),
            ),
            (Command::SetWorkload { spec: spec(9) }, Ok(vec![Effect::SetWorkload(spec(9))])),
            (backups(0, 0), Ok(vec![set_backups(0, 0)])),
            (backups(1_000, 2), Ok(vec![set_backups(1_000, 2)])),
            (backups(1_000, 0), Err("1 to 1000 backups are kept")),
            (
                backups(10, 2),
                Err("a backup is taken at most once a second and at least once a day"),
            ),
            (Command::AddMember { learner: true }, Ok(vec![add(1)])),
            (Command::PromoteMember { member: m(2) }, Ok(vec![promote(1, 2)])),
            // No other member is up, so m1 itself is asked.
            (Command::PromoteMember { member: m(1) }, Ok(vec![promote(1, 1)])),
            (Command::PromoteMember { member: m(3) }, Err("the id of m3 is not known yet")),
            (
                Command::TransferLeadership { to: m(2) },
                Err("there is no leader now that could hand over"),
            ),
            (
                Command::invoke(m(1), Call::Put { key: String::new(), value: "v".into() }),
                Err("a key has at least one character"),
            ),
        ];
        for (command, expected) in rows {
            let expected = expected.map_err(str::to_owned);
            assert_eq!(decide(&lab(), &command), expected, "{command:?}");
        }
    }

    #[test]
    fn a_removed_member_is_not_started_again() {
        let mut state = lab();
        let mut report = |voters: &[u64], term| {
            let voters = voters.iter().copied().map(MemberId).collect();
            let status = Status { term: Term(term), voters, ..Status::default_at(0) };
            let event = Event::Status { member: MemberNo(1), status: Box::new(status) };
            state.apply(&Numbered { seq: state.seq + 1, at_micros: 9, event }, true);
            state.clone()
        };
        let before = report(&[1, 2], 2);
        assert!(undo_faults(&before).contains(&Effect::Start(MemberNo(2))));
        let after = report(&[1], 2);
        assert!(!undo_faults(&after).contains(&Effect::Start(MemberNo(2))));
        let restart = decide(&after, &Command::Restart { member: MemberNo(2) });
        assert!(restart.expect_err("refused").contains("removed"));
        let crash = decide(&after, &Command::Crash { member: MemberNo(2) });
        assert!(!crash.expect_err("refused").contains("restart"));
    }
}
