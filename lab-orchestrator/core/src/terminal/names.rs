//! The lab's variables, which a line uses as `$NAME`.

use std::collections::BTreeMap;

use lab_protocol::state::{LabState, Standing};
use lab_protocol::{MemberNo, MemberPlan, Process, without_scheme};
use lab_scenario::{API_SERVER, RevisionVariable, nearest};

/// The addresses that the lab has reserved for a member.
#[derive(Clone, Debug)]
pub struct MemberAddresses {
    /// The member.
    pub member: MemberNo,
    /// URL for clients.
    pub client_url: String,
    /// URL under which other members reach it.
    pub peer_url: String,
    /// URL on which it listens to other members.
    pub listen_peer_url: String,
}

impl MemberAddresses {
    /// Returns `$M1`, `$M1_CLIENT`, `$M1_PEER` and `$M1_LISTEN` with their values.
    pub fn variables(&self) -> [(String, String); 4] {
        let Self { member, client_url, peer_url, listen_peer_url } = self;
        let all = [
            ("", without_scheme(client_url)),
            ("_CLIENT", client_url),
            ("_PEER", peer_url),
            ("_LISTEN", listen_peer_url),
        ];
        all.map(|(ending, value)| (format!("M{}{ending}", member.0), value.to_owned()))
    }
}

/// The lab's variables with their values, and the endpoints of its members.
///
/// | variable | value |
/// |---|---|
/// | `$M1` | host and port for clients of m1 |
/// | `$M1_CLIENT` | the same as a URL |
/// | `$M1_PEER` | URL under which other members reach m1 |
/// | `$M1_LISTEN` | URL on which m1 listens to other members |
/// | `$M1_ID` | id of m1, if it is known |
/// | `$M1_REVISION` | revision in the last status of m1 |
/// | `$ENDPOINTS` | the value of `$M1` of every member, separated by commas |
/// | `$ADDED_ID` | id that the last `member add` printed |
/// | `$CLUSTER` | the first members, as `--initial-cluster` takes them |
/// | `$TOKEN` | the first cluster's `--initial-cluster-token` |
/// | `$BACKUP` | file of the last good backup |
#[derive(Clone, Debug, Default)]
pub struct Variables {
    /// Values by name, without the dollar sign: `M1` has the first member's address.
    pub values: BTreeMap<String, String>,
    /// Endpoints for a line that names none, separated by commas; never empty while a lab runs.
    pub endpoints: String,
    /// The variables that the user has set, by name.
    pub exported: BTreeMap<String, String>,
    /// The process of each member.
    pub processes: BTreeMap<MemberNo, Process>,
    /// The number and the process of the API server, in a lab with Kubernetes.
    pub api_server: Option<(MemberNo, Process)>,
    /// Whether the members use TLS.
    pub has_tls: bool,
}

impl Variables {
    /// Returns the variables that never change during a run. The first `founders` members began the
    /// cluster, with this token.
    pub fn of_addresses(
        members: impl Iterator<Item = MemberAddresses>,
        founders: u8,
        token: &str,
    ) -> Self {
        let (mut values, mut cluster) = (BTreeMap::new(), Vec::new());
        for addresses in members {
            if addresses.member.0 <= founders {
                cluster.push(format!("{}={}", addresses.member, addresses.peer_url));
            }
            values.extend(addresses.variables());
        }
        values.insert("CLUSTER".to_owned(), cluster.join(","));
        values.insert("TOKEN".to_owned(), token.to_owned());
        Self { values, ..Self::default() }
    }

    /// Adds the variables that change during a run, and the endpoints. `plans` has all members of
    /// the lab.
    pub fn add_state(
        &mut self,
        state: &LabState,
        plans: &[MemberPlan],
        running: &[MemberNo],
        added_id: Option<&str>,
    ) {
        let values = &mut self.values;
        values.insert("ENDPOINTS".to_owned(), join_endpoints(plans.iter()));
        for (no, member) in &state.members {
            self.processes.insert(*no, member.process.clone());
            if let Some(status) = &member.status {
                values.insert(RevisionVariable(*no).to_string(), status.revision.to_string());
            }
            values.extend(member.id.map(|(id, _)| (format!("M{}_ID", no.0), id.to_string())));
        }
        values.extend(added_id.map(|id| ("ADDED_ID".to_owned(), id.to_owned())));
        values
            .extend(state.backups.last_good().map(|last| ("BACKUP".to_owned(), last.file.clone())));
        let api_server = state.programs.iter().find(|it| it.name == API_SERVER);
        self.api_server = api_server.map(|it| (it.copy, it.process.clone()));
        self.has_tls = state.has_tls();
        self.endpoints = default_endpoints(state, plans, running);
    }

    /// Returns a word in which every `$NAME` and `${NAME}` is replaced by its value.
    ///
    /// # Errors
    /// A message for the user: there is no such name.
    pub fn expand(&self, word: &str) -> Result<String, String> {
        let mut out = String::new();
        let mut rest = word;
        while let Some((before, behind)) = rest.split_once('$') {
            let (name, after) = split_name(behind)?;
            out.push_str(before);
            out.push_str(self.value(name)?);
            rest = after;
        }
        out.push_str(rest);
        Ok(out)
    }

    /// The value of a name.
    pub(crate) fn value(&self, name: &str) -> Result<&str, String> {
        let value = self.values.get(name).or_else(|| self.exported.get(name));
        value.map(String::as_str).ok_or_else(|| {
            let known = self.values.keys().chain(self.exported.keys());
            let known: Vec<_> = known.map(String::as_str).collect();
            match (name, nearest(name, &known)) {
                ("BACKUP", _) => "there is no `$BACKUP`: the lab has no good backup".to_owned(),
                // A similar name would be the id of another member.
                (_, _) if name.ends_with("_ID") => {
                    format!("there is no `${name}` yet; `raft-ctl member list` shows the ids")
                }
                (_, Some(near)) => format!("there is no `${name}`; did you mean `${near}`?"),
                (_, None) => format!(
                    "there is no `${name}`; the lab has variables such as `$M1`, `$M1_PEER`, \
                     `$ENDPOINTS` and `$CLUSTER`"
                ),
            }
        })
    }
}

/// Returns the endpoints for lines that name none: all members of the present cluster, running
/// or not.
///
/// If none of them runs, returns all members of the lab. This happens, for example, after a
/// restore: the old cluster has ended, and the new one has not sent its first report yet.
fn default_endpoints(state: &LabState, plans: &[MemberPlan], running: &[MemberNo]) -> String {
    let is_in_cluster = |no: &MemberNo| {
        state.members.get(no).is_some_and(|member| match member.standing {
            Standing::Unknown | Standing::Voter | Standing::Learner => true,
            Standing::Removed | Standing::Elsewhere => false,
        })
    };
    let none_runs = !running.iter().any(is_in_cluster);
    join_endpoints(plans.iter().filter(|plan| none_runs || is_in_cluster(&plan.member)))
}

fn join_endpoints<'a>(plans: impl Iterator<Item = &'a MemberPlan>) -> String {
    plans.map(|plan| without_scheme(&plan.client_url)).collect::<Vec<_>>().join(",")
}

/// Splits the text after a dollar sign into the name, which may be in braces, and the rest.
pub(crate) fn split_name(text: &str) -> Result<(&str, &str), String> {
    let braced = text.strip_prefix('{');
    let text = braced.unwrap_or(text);
    let end = |letter: char| !(letter.is_ascii_alphanumeric() || letter == '_');
    let (name, after) = text.split_at(text.find(end).unwrap_or(text.len()));
    let after = match braced {
        Some(_) => after.strip_prefix('}').ok_or_else(|| format!("`${{{name}` has no end"))?,
        None => after,
    };
    Ok((name, after))
}
