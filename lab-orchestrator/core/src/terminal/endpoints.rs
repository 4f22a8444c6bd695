//! Chooses the endpoints of a client.
//!
//! Without endpoints both clients connect to `127.0.0.1:2379`, where another cluster may listen.
//! Examples in guides name this address too. So a line without endpoints gets those of the lab, and
//! port 2379 is refused unless a member has it. Other addresses are the user's own choice.

use std::collections::BTreeMap;

use lab_protocol::{Process, without_scheme};

use crate::terminal::names::Variables;

const FLAG: &str = "--endpoints";

/// The variable that replaces the flag.
pub(crate) const VARIABLE: &str = "ETCDCTL_ENDPOINTS";

/// Puts `--endpoints` first: the endpoints that the line names, or else the lab's members. The flag
/// is the first argument, so that it cannot be read as the value of another flag.
///
/// # Errors
/// A message for the user: an endpoint is no member, or the command needs exactly one.
pub(crate) fn with_endpoints(
    words: Vec<String>,
    variables: &mut BTreeMap<String, String>,
    lab: &Variables,
    is_snapshot_save: bool,
) -> Result<Vec<String>, String> {
    let (mut named, mut others) = (Vec::new(), Vec::new());
    let mut asks_dns = variables.contains_key("ETCDCTL_DISCOVERY_SRV");
    let mut rest = words.into_iter();
    while let Some(word) = rest.next() {
        if word == "--" {
            others.push(word);
            break;
        }
        asks_dns |= word.starts_with("--discovery-srv") || word.starts_with("-d");
        let value = match word.strip_prefix(FLAG) {
            Some("") => rest.next().ok_or_else(|| format!("{FLAG} needs a value"))?,
            Some(value) if value.starts_with('=') => value[1..].to_owned(),
            Some(_) | None => {
                others.push(word);
                continue;
            }
        };
        named.push(value);
    }
    others.extend(rest);
    if asks_dns {
        return Err("members are not found by DNS here; leave out --discovery-srv".to_owned());
    }
    let has_endpoint = |list: &String| each(list).next().is_some();
    named.retain(has_endpoint);
    if named.is_empty() {
        let typed = variables.remove(VARIABLE).filter(has_endpoint);
        let exported = || lab.exported.get(VARIABLE).cloned().filter(has_endpoint);
        named.push(typed.or_else(exported).unwrap_or_else(|| lab.endpoints.clone()));
    }
    if !named.iter().all(has_endpoint) {
        return Err("the lab has no member to ask".to_owned());
    }
    named.iter().chain(variables.get(VARIABLE)).try_for_each(|list| check(list, lab))?;
    if is_snapshot_save && named.iter().flat_map(|list| each(list)).count() > 1 {
        let running = lab.processes.iter().find(|(_, it)| matches!(it, Process::Up { .. }));
        let number = running.map_or(1, |(member, _)| member.0);
        return Err(format!(
            "a snapshot comes from exactly one member; name it, as in `raft-ctl --endpoints \
             $M{number} snapshot save snapshot.db`"
        ));
    }
    Ok(named.into_iter().map(|list| format!("{FLAG}={list}")).chain(others).collect())
}

/// Refuses an endpoint that is probably a mistake: port 2379 outside the lab, or another address
/// of a member.
///
/// # Errors
/// A message for the user, with the variable to use instead.
pub(crate) fn check(list: &str, lab: &Variables) -> Result<(), String> {
    for endpoint in each(list) {
        let typed = address(endpoint);
        let member_with = |suffix: &str| {
            let value = |number: &u8| lab.values.get(&format!("M{number}{suffix}"));
            (1..=9).find(|number| value(number).is_some_and(|value| address(value) == typed))
        };
        if member_with("").is_some() || each(&lab.endpoints).any(|own| address(own) == typed) {
            continue;
        }
        let host = typed.split([':', '.']).next().unwrap_or_default();
        let by_name = (1..=9).find(|number| host.eq_ignore_ascii_case(&format!("m{number}")));
        return Err(match member_with("_PEER").or_else(|| member_with("_LISTEN")).or(by_name) {
            Some(number) => {
                format!("`{endpoint}` is not the address for clients; write `$M{number}`")
            }
            None if !typed.ends_with(":2379") => continue,
            None => format!(
                "`{endpoint}` is not a member of this lab; write `$M1` for m1, or `$ENDPOINTS` for \
                 all members"
            ),
        });
    }
    Ok(())
}

/// Returns the endpoints of a list.
fn each(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty())
}

/// Returns the host and the port of an endpoint.
fn address(endpoint: &str) -> String {
    let address = without_scheme(endpoint).trim_end_matches('/');
    match address.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None => address.to_owned(),
    }
}
