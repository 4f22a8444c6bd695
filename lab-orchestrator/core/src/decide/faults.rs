//! Effects of the commands about faults, links, clocks and election timers.

use lab_protocol::state::{LabState, Standing};
use lab_protocol::{Command, Fault, FaultPlace, Link, LinkCondition, MemberNo, Process};

use super::{Effect, MAX_DELAY_MILLIS, decide, member_state};

/// Lowest rate of a throttled link, in bytes per second.
const MIN_RATE: u32 = 100;

/// Longest duration of a fault, in milliseconds.
const MAX_FOR_MILLIS: u64 = 86_400_000;

/// Maximum number of ticks granted at once, and longest election timeout, in ticks.
const MAX_TICKS: u32 = 10_000;

/// Returns the effects that put a link into a condition.
pub(super) fn set_link(
    state: &LabState,
    link: Link,
    condition: LinkCondition,
) -> Result<Vec<Effect>, String> {
    match condition {
        LinkCondition::Delayed { millis, jitter_millis }
            if millis.saturating_add(jitter_millis) > MAX_DELAY_MILLIS =>
        {
            return Err(format!("a delay is at most {MAX_DELAY_MILLIS} ms, jitter included"));
        }
        LinkCondition::Throttled { bytes_per_second } if bytes_per_second < MIN_RATE => {
            return Err(format!("a link carries at least {MIN_RATE} bytes per second"));
        }
        LinkCondition::Mangled { percent, .. } if !(1..=100).contains(&percent) => {
            return Err("a link mangles 1 to 100 percent of its messages".into());
        }
        LinkCondition::Mangled { .. } if link.is_of_clients() => {
            return Err(format!("{link} carries calls, not messages; cut, hold or slow it"));
        }
        _ => {}
    }
    if link_condition(state, link)? == condition {
        return Ok(Vec::new());
    }
    Ok(vec![Effect::Set(link, condition)])
}

/// Returns the present condition of a link, or the reason why there is no such link.
pub(super) fn link_condition(state: &LabState, link: Link) -> Result<LinkCondition, String> {
    for end in [link.from, link.to].into_iter().filter(|end| *end != MemberNo::CLIENTS) {
        super::process(state, end)?;
    }
    if link.from == link.to {
        return Err(format!("there is no link from {} to itself", link.from));
    }
    if link.from.is_client() != link.to.is_client() {
        return Ok(state.client_links.get(&link).copied().unwrap_or_default());
    }
    let condition = state.links.get(&link).map(|present| present.condition);
    condition.ok_or_else(|| format!("there is no link {link}"))
}

/// Returns the effects of a command about faults; `None` for other commands.
pub(super) fn effects(state: &LabState, command: &Command) -> Option<Result<Vec<Effect>, String>> {
    Some(match command {
        Command::SetLink { link, condition } => set_link(state, *link, *condition),
        Command::ResetLink { link } => {
            link_condition(state, *link).map(|_| vec![Effect::ResetLink(*link)])
        }
        Command::Held { number, order } => match state.held.get(number) {
            Some(message) => Ok(vec![Effect::Held(message.link, *number, *order)]),
            None => Err(format!("no link holds a message {number}")),
        },
        Command::Inject { fault } => inject(state, *fault, None),
        Command::Lift { fault } => {
            let known = state.faults.iter().find(|active| fault.replaces(active.fault));
            match known {
                Some(active) => Ok(vec![Effect::Lift(active.fault)]),
                None => Err(format!("there is no such fault ({})", fault.kind())),
            }
        }
        Command::For { millis, command } => apply_for_a_time(state, *millis, command),
        Command::JumpClock { member, millis } => {
            check_running(state, *member).map(|()| vec![Effect::JumpClock(*member, *millis)])
        }
        Command::GrantTicks { member, ticks } => grant_ticks(state, *member, *ticks),
        Command::StepMode { on } => Ok(step_mode(state, *on)),
        Command::SetTimers { ticks, apart } => set_timers(state, *ticks, *apart),
        Command::Campaign { member } => {
            check_running(state, *member).map(|()| vec![Effect::Campaign(*member)])
        }
        Command::DamageMember { member, file, damage } => {
            check_down(state, *member).map(|()| vec![Effect::DamageMember(*member, *file, *damage)])
        }
        Command::LosePower { member } => {
            check_running(state, *member).map(|()| vec![Effect::LosePower(*member)])
        }
        Command::CrashAt { member, failpoint } => {
            let plain = |char: char| char.is_ascii_lowercase() || char == '-';
            if failpoint.is_empty() || !failpoint.chars().all(plain) {
                return Some(Err(format!("`{failpoint}` cannot be a failpoint's name")));
            }
            check_running(state, *member)
                .map(|()| vec![Effect::CrashAt(*member, failpoint.clone())])
        }
        _ => return None,
    })
}

/// Returns the effect that begins a fault, for `millis` if this is set.
fn inject(state: &LabState, fault: Fault, millis: Option<u64>) -> Result<Vec<Effect>, String> {
    match fault.place() {
        FaultPlace::Process(copy) if matches!(fault, Fault::Call { .. }) => {
            if !copy.is_program() {
                return Err(format!("{copy} is no program"));
            }
        }
        FaultPlace::Process(member) | FaultPlace::Disk(member) | FaultPlace::Clock(member) => {
            let known = member_state(state, member)?;
            if known.standing == Standing::Removed {
                return Err(format!("{member} was removed from the cluster, for ever"));
            }
        }
        FaultPlace::Link(link) => {
            link_condition(state, link)?;
        }
    }
    fault.check()?;
    Ok(vec![Effect::Inject { fault, millis }])
}

/// Returns the effects of a command that is undone after a time.
fn apply_for_a_time(
    state: &LabState,
    millis: u64,
    command: &Command,
) -> Result<Vec<Effect>, String> {
    if !(1..=MAX_FOR_MILLIS).contains(&millis) {
        return Err("a fault lasts 1 ms to a day".into());
    }
    if let Command::Inject { fault } = command {
        return inject(state, *fault, Some(millis));
    }
    let mut effects = decide(state, command)?;
    let undo: Option<Vec<_>> = effects.iter().map(|effect| undo_command(state, effect)).collect();
    let commands = undo.ok_or("this cannot be undone after a time; nothing was done")?;
    if !commands.is_empty() {
        effects.push(Effect::Later { millis, commands });
    }
    Ok(effects)
}

/// Returns the command that undoes an effect, if there is one.
fn undo_command(state: &LabState, effect: &Effect) -> Option<Command> {
    match effect {
        Effect::Set(link, condition) if *condition != LinkCondition::Open => {
            let condition = match state.usual_delay_millis.filter(|_| !link.is_of_clients()) {
                Some(millis) => LinkCondition::Delayed { millis, jitter_millis: 0 },
                None => LinkCondition::Open,
            };
            Some(Command::SetLink { link: *link, condition })
        }
        Effect::Pause(member) => Some(Command::Resume { member: *member }),
        Effect::Crash(member) | Effect::Stop(member) => Some(Command::Restart { member: *member }),
        _ => None,
    }
}

/// Returns the effect that advances the stopped clocks of a member.
fn grant_ticks(state: &LabState, member: MemberNo, ticks: u32) -> Result<Vec<Effect>, String> {
    check_running(state, member)?;
    if !(1..=MAX_TICKS).contains(&ticks) {
        return Err(format!("1 to {MAX_TICKS} ticks are granted at once"));
    }
    let freezes_member =
        |fault: Fault| matches!(fault, Fault::FrozenClock { member: of } if of == member);
    match state.faults.iter().any(|active| freezes_member(active.fault)) {
        true => Ok(vec![Effect::GrantTicks(member, ticks)]),
        false => Err(format!("{member}'s clocks run; freeze them first")),
    }
}

/// Returns the effects that begin or end the step mode: they stop every clock and hold every link,
/// or release them. Members that are down are included, because they can be started later.
fn step_mode(state: &LabState, on: bool) -> Vec<Effect> {
    let links = state.links.iter().filter(|(_, link)| match link.condition {
        // These links have no messages that could be held.
        LinkCondition::Cut | LinkCondition::Refused => false,
        condition => (condition == LinkCondition::Held) != on,
    });
    let condition = if on { LinkCondition::Held } else { LinkCondition::Open };
    let links = links.map(|(link, _)| Effect::Set(*link, condition));
    let frozen_clock = |member| Fault::FrozenClock { member };
    let is_frozen = |member| state.faults.iter().any(|active| active.fault == frozen_clock(member));
    let clocks =
        state.current_members().map(|(member, _)| member).filter(|no| is_frozen(*no) != on);
    let clocks = clocks.map(|member| match on {
        true => Effect::Inject { fault: frozen_clock(member), millis: None },
        false => Effect::Lift(frozen_clock(member)),
    });
    clocks.chain(links).collect()
}

/// Returns the effects that set the election timeouts of the running members.
fn set_timers(state: &LabState, ticks: u32, apart: u32) -> Result<Vec<Effect>, String> {
    let members: Vec<_> = state
        .current_members()
        .filter(|(_, member)| matches!(member.process, Process::Up { .. }))
        .map(|(no, _)| no)
        .collect();
    if members.is_empty() {
        return Err("no member is up".into());
    }
    let timeouts = (0..).zip(members).map(|(position, member): (u32, _)| {
        (member, ticks.saturating_add(apart.saturating_mul(position)))
    });
    let timeouts: Vec<_> = timeouts.collect();
    if timeouts.iter().any(|(_, ticks)| *ticks > MAX_TICKS) {
        return Err(format!("timers are at most {MAX_TICKS} ticks"));
    }
    Ok(timeouts.into_iter().map(|(member, ticks)| Effect::SetTimers(member, ticks)).collect())
}

fn check_running(state: &LabState, member: MemberNo) -> Result<(), String> {
    match member_state(state, member)?.process {
        Process::Up { .. } => Ok(()),
        Process::Paused { .. } => Err(format!("{member} is paused; resume it first")),
        Process::Planned | Process::Down { .. } => {
            Err(format!("{member} is down; restart it first"))
        }
    }
}

fn check_down(state: &LabState, member: MemberNo) -> Result<(), String> {
    match member_state(state, member)?.process {
        Process::Planned | Process::Down { .. } => Ok(()),
        Process::Up { .. } | Process::Paused { .. } => {
            Err(format!("{member} still runs on its data directory; crash or stop it first"))
        }
    }
}
