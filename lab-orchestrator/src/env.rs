//! `raft-lab env`: variables and functions for a shell, to use a running lab and to start its
//! members.
//!
//! `eval "$(raft-lab env)"` sets `$ENDPOINTS` and the addresses of each member, such as `$M1` and
//! `$M1_PEER`, under the same names as in the lab's own terminal. It also defines a function for
//! each member, with the member's name, that starts it. `ETCDCTL_ENDPOINTS` is only in a comment:
//! if it is set, etcdctl refuses `--endpoints`, which all examples of the guides have.
//!
//! For a lab with TLS it also sets the variables with which clients find the certificate of root.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use lab_protocol::without_scheme;
use serde::Serialize;

use crate::handle::NamedClient;
use crate::kubernetes::KUBECONFIG;
use crate::steps;
use crate::supervisor::{RunningLab, RunningMember, find_started};

/// Prints the variables and functions for the lab in this directory. Without a directory, it takes
/// the only running lab in a temporary directory. With `client`, the addresses lead over the links of
/// this named client.
///
/// # Errors
/// There is no such lab, there are several, or it cannot have this client.
pub async fn env(dir: Option<&Path>, client: Option<&str>, json: bool) -> Result<()> {
    let lab = find_started(dir).await.context("find a running lab")?;
    let client = match client {
        Some(name) => Some(steps::client(&lab, name).await?),
        None => None,
    };
    let text = match json {
        true => {
            let client = client.as_ref().map(NamedClient::describe);
            let described = serde_json::to_string_pretty(&LabAndClient { lab: &lab, client });
            described.context("write it as JSON")? + "\n"
        }
        false => shell(&lab, client.as_ref())?,
    };
    std::io::stdout().write_all(text.as_bytes()).context("print it")
}

/// The output of `--json`.
#[derive(Serialize)]
struct LabAndClient<'a> {
    #[serde(flatten)]
    lab: &'a RunningLab,
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<serde_json::Value>,
}

/// Writes lines for a POSIX shell.
pub fn shell(lab: &RunningLab, client: Option<&NamedClient>) -> Result<String> {
    let mut all = variables(lab)?;
    all.extend(client.map(NamedClient::variables).unwrap_or_default());
    let mut text = String::new();
    for (name, value) in &all {
        let value = shlex::try_quote(value).context("quote a value")?;
        text.push_str(&format!("export {name}={value}\n"));
    }
    if lab.certificates.is_none() {
        // With the certificates of an earlier lab, clients would speak TLS to this one.
        text.push_str(
            "[ -z \"${RAFTLAB_CERTIFICATES-}\" ] || \
             unset RAFTLAB_CERTIFICATES ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY\n",
        );
    }
    text.push_str(&format!(
        "# Only for commands without --endpoints, because etcdctl refuses to get both:\n\
         # export ETCDCTL_ENDPOINTS={}\n",
        all["ENDPOINTS"]
    ));
    for member in &lab.members {
        let start =
            shlex::try_join(member.start.iter().map(String::as_str)).context("quote a line")?;
        text.push_str(&format!("{}() {{ {start} \"$@\"; }}\n", member.member));
    }
    Ok(text)
}

/// Returns the variables of a lab by their names.
pub(crate) fn variables(lab: &RunningLab) -> Result<BTreeMap<String, String>> {
    let RunningLab { schema: _, directory: _, workdir, members, certificates, api } = lab;
    let mut all = BTreeMap::new();
    for member in members {
        all.extend(member_variables(member)?);
    }
    let mut set = |name: &str, value: String| all.insert(name.to_owned(), value);
    let list = |of: fn(&RunningMember) -> &str| Vec::from_iter(members.iter().map(of)).join(",");
    set("ENDPOINTS", list(|member| without_scheme(&member.client_url)));
    set("ENDPOINT_URLS", list(|member| &member.client_url));
    set("LINK_ENDPOINTS", list(|member| without_scheme(&member.link_url)));
    set("ETCDCTL_API", "3".into());
    set("RAFTLAB_DESK", workdir.display().to_string());
    if let Some(api) = api {
        set("RAFTLAB_URL", api.url.clone());
        set("RAFTLAB_TOKEN", api.token.clone());
    }
    if let Some(files) = certificates {
        for (name, path) in files.variables() {
            set(name, path.display().to_string());
        }
        let dir = files.ca.parent().unwrap_or(&files.ca);
        set("RAFTLAB_CERTIFICATES", dir.display().to_string());
        if dir.join(KUBECONFIG).is_file() {
            set("KUBECONFIG", dir.join(KUBECONFIG).display().to_string());
            set("KUBECACHEDIR", dir.join("cache").display().to_string());
        }
    }
    Ok(all)
}

/// Returns `$M1`, `$M1_PEER` and the other variables of one member.
fn member_variables(member: &RunningMember) -> Result<Vec<(String, String)>> {
    let RunningMember {
        member,
        client_url,
        link_url,
        peer_url,
        listen_peer_url,
        telemetry_url,
        proxy_url,
        data_dir: _,
        start,
    } = member;
    let start = shlex::try_join(start.iter().map(String::as_str)).context("quote a line")?;
    let flags = format!("--listen-telemetry-urls {telemetry_url} --peer-proxy {proxy_url}");
    let mut by_suffix = vec![
        ("", without_scheme(client_url)),
        ("_CLIENT", client_url),
        ("_LINK", without_scheme(link_url)),
        ("_PEER", peer_url),
        ("_LISTEN", listen_peer_url),
        ("_START", &start),
    ];
    // With these flags the lab observes the member and controls its links. A person who types a
    // command to start the member needs them. A member without telemetry cannot be started by hand.
    if !telemetry_url.is_empty() {
        by_suffix.push(("_LAB_FLAGS", flags.as_str()));
    }
    let name = member.to_string().to_uppercase();
    Ok(by_suffix
        .into_iter()
        .map(|(suffix, value)| (format!("{name}{suffix}"), value.into()))
        .collect())
}

#[cfg(test)]
mod tests {
    use lab_protocol::MemberNo;

    use super::*;

    #[test]
    fn a_shell_can_evaluate_the_output() {
        let member = RunningMember {
            member: MemberNo(1),
            client_url: "http://127.0.0.1:1".into(),
            link_url: "http://127.0.0.1:5".into(),
            peer_url: "http://m1.test:2380".into(),
            listen_peer_url: "http://127.0.0.1:2".into(),
            telemetry_url: "http://127.0.0.1:3".into(),
            proxy_url: "socks5://127.0.0.1:4".into(),
            data_dir: "/a b/desk/m1.etcd".into(),
            start: ["echo", "--data-dir", "/a b/desk/m1.etcd"].map(str::to_owned).into(),
        };
        let workdir = "/a b/desk".into();
        let text = shell(&RunningLab::new(Path::new("/a b"), workdir, vec![member]), None)
            .expect("quoted");
        let script = format!(
            "set -eu\n{text}echo \"$M1 $ENDPOINTS $ETCDCTL_API\"\nm1 --more\neval \"$M1_START\"\n\
             set -- $M1_LAB_FLAGS\necho $# \"$4\"\n"
        );
        let output = std::process::Command::new("sh").args(["-c", &script]).output().expect("sh");
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "127.0.0.1:1 127.0.0.1:1 3\n--data-dir /a b/desk/m1.etcd --more\n\
             --data-dir /a b/desk/m1.etcd\n4 socks5://127.0.0.1:4\n",
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
