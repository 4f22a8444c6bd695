//! The sentences and the steps for the causes that are no damage.

use std::net::IpAddr;

use node_protocol::identity::urls::Url;
use node_recover::plan::{Cause, RecoveryPlan, Survivor};

use super::answer::Answer;
use super::request::Request;
use super::step::{Action, Step, listed, path_word};

/// Returns the causes that the files show, and the one that `--endpoints` shows beside them.
pub(super) fn of_plan<'a>(plan: &'a RecoveryPlan, request: &Request) -> Vec<(&'a Survivor, Cause)> {
    let mut causes = plan.causes();
    let with_scheme = |endpoint: &String| match endpoint.contains("://") {
        true => endpoint.clone(),
        false => format!("http://{endpoint}"),
    };
    let called = addresses(&Vec::from_iter(request.endpoints.iter().map(with_scheme)));
    let urls = plan.members().iter().flat_map(|member| [&member.peer_urls, &member.client_urls]);
    let stored = Vec::from_iter(urls.flat_map(|urls| addresses(urls)));
    let own = plan.choice().member().and_then(|member| addresses(&member.peer_urls).pop());
    let is_moved = !called.is_empty() && called.iter().all(|address| !stored.contains(address));
    let is_known = causes.iter().any(|(_, cause)| matches!(cause, Cause::OtherAddress { .. }));
    let address = own.filter(|_| is_moved && !is_known).map(|address| address.to_string());
    causes.extend(address.map(|address| (plan.choice(), Cause::OtherEndpoints { address })));
    causes
}

/// Returns the IP addresses in URLs, without those that every machine has.
fn addresses(urls: &[String]) -> Vec<IpAddr> {
    let urls = Url::parse_valid(urls);
    let hosts = urls.iter().map(|url| url.host().trim_matches(['[', ']']));
    hosts.filter(|host| !["127.0.0.1", "::1"].contains(host)).flat_map(str::parse).collect()
}

pub(super) fn labelled(causes: &[(&Survivor, Cause)]) -> Vec<(String, Cause)> {
    causes.iter().map(|(survivor, cause)| (survivor.label(), cause.clone())).collect()
}

/// Returns the sentence for a cause.
pub(super) fn describe((label, cause): &(String, Cause)) -> String {
    format!("{label} {} (etcd's error: \"{}\").", cause.meaning(), cause.kind().messages[0])
}

/// Returns the steps that make the disks usable. Every other step needs them.
pub(super) fn machine_steps(causes: &[(&Survivor, Cause)]) -> Vec<Step> {
    let step = |(survivor, cause): &(&Survivor, Cause)| {
        let (task, command) = match cause {
            Cause::NoSpace { dir, .. } => (
                format!("Free space on the disk of {dir}, but delete none of the member's files"),
                format!("df -h {0}; df -i {0}", path_word(dir)),
            ),
            Cause::ReadOnly { dir } => (
                format!("Unless {dir} is only a copy, repair its disk, and mount it for writing"),
                format!("findmnt --target {}", path_word(dir)),
            ),
            Cause::Removed
            | Cause::Quota
            | Cause::Version { .. }
            | Cause::OtherAddress { .. }
            | Cause::OtherEndpoints { .. }
            | Cause::OtherKeys
            | Cause::Emptied { .. } => return None,
        };
        let host = survivor.host.as_ref().map(|host| format!(", on {host}")).unwrap_or_default();
        Some(Step::new(Action::Fix, format!("{task}{host}. To check it:"), vec![command]))
    };
    causes.iter().filter_map(step).collect()
}

/// Returns the answer for directories that this program cannot read. They can have the newest writes.
pub(super) fn unknown_version(survivors: &[Survivor]) -> Option<Answer> {
    let of_survivor = |survivor: &Survivor| {
        let cause = survivor.causes.iter().find(|cause| matches!(cause, Cause::Version { .. }))?;
        Some((survivor.label(), cause.clone()))
    };
    let causes = Vec::from_iter(survivors.iter().filter_map(of_survivor));
    let labels = listed(&Vec::from_iter(causes.iter().map(|(label, _)| label.clone())));
    let steps = [
        (Action::Fix, format!("Install the version that has written {labels}, and start it as before.")),
        (Action::Ask, "If it fails too, make the plan with a raft-ctl that knows this version. Or name \
                       the file member/snap/db instead of its directory: it can lack the newest writes.".to_owned()),
    ];
    (!causes.is_empty()).then(|| Answer {
        survivors: survivors.to_vec(),
        causes,
        summary: vec!["That is no damage. Do not restore.".to_owned()],
        steps: steps.map(|(action, text)| Step::new(action, text, Vec::new())).into(),
        ..Answer::default()
    })
}
