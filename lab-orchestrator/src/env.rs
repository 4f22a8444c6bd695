//! `raft-lab env`: variables and functions for a shell, to use a running lab and to start its
//! members.
//!
//! `eval "$(raft-lab env)"` sets `$ENDPOINTS` and the addresses of each member, such as `$M1` and
//! `$M1_PEER`, under the same names as in the lab's own terminal. It also defines a function for
//! each member, with the member's name, that starts it. `ETCDCTL_ENDPOINTS` is only in a comment:
//! if it is set, etcdctl refuses `--endpoints`, which all examples of the guides have.
//!
//! For a lab with TLS it also sets the variables with which clients find the certificate of root.

use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use lab_protocol::without_scheme;

use crate::kubernetes::KUBECONFIG;
use crate::supervisor::{RunningLab, RunningMember, find};

/// Prints the variables and functions for the lab in this directory. Without a directory, it takes
/// the only running lab in a temporary directory.
///
/// # Errors
/// There is no such lab, or there are several.
pub fn env(dir: Option<&Path>, json: bool) -> Result<()> {
    let lab = find(dir).context("find a running lab")?;
    let text = match json {
        true => serde_json::to_string_pretty(&lab).context("write it as JSON")? + "\n",
        false => shell(&lab)?,
    };
    std::io::stdout().write_all(text.as_bytes()).context("print it")
}

/// Writes lines for a POSIX shell.
pub(crate) fn shell(lab: &RunningLab) -> Result<String> {
    let RunningLab { schema: _, directory: _, desk, members, certificates } = lab;
    let mut text = String::new();
    let mut export = |name: &str, value: &str| -> Result<()> {
        let value = shlex::try_quote(value).context("quote a value")?;
        text.push_str(&format!("export {name}={value}\n"));
        Ok(())
    };
    let mut endpoints = Vec::new();
    for member in members {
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
        let name = member.to_string().to_uppercase();
        let address = without_scheme(client_url);
        endpoints.push(address);
        export(&name, address)?;
        export(&format!("{name}_CLIENT"), client_url)?;
        export(&format!("{name}_LINK"), without_scheme(link_url))?;
        export(&format!("{name}_PEER"), peer_url)?;
        export(&format!("{name}_LISTEN"), listen_peer_url)?;
        // With these flags the lab observes the member and controls its links. A person who types a
        // command to start the member needs them. A member without telemetry cannot be started by
        // hand.
        if !telemetry_url.is_empty() {
            let flags = format!("--listen-telemetry-urls {telemetry_url} --peer-proxy {proxy_url}");
            export(&format!("{name}_LAB_FLAGS"), &flags)?;
            // The earlier name of the same variable.
            export(&format!("{name}_SEAT"), &flags)?;
        }
        let start = shlex::try_join(start.iter().map(String::as_str)).context("quote a line")?;
        export(&format!("{name}_START"), &start)?;
    }
    let endpoints = endpoints.join(",");
    export("ENDPOINTS", &endpoints)?;
    let links: Vec<_> = members.iter().map(|member| without_scheme(&member.link_url)).collect();
    export("LINK_ENDPOINTS", &links.join(","))?;
    export("ETCDCTL_API", "3")?;
    export("RAFTLAB_DESK", &desk.display().to_string())?;
    match certificates {
        Some(files) => {
            for (name, path) in files.variables() {
                export(name, &path.display().to_string())?;
            }
            let dir = files.ca.parent().unwrap_or(&files.ca);
            export("RAFTLAB_CERTIFICATES", &dir.display().to_string())?;
            if dir.join(KUBECONFIG).is_file() {
                export("KUBECONFIG", &dir.join(KUBECONFIG).display().to_string())?;
                export("KUBECACHEDIR", &dir.join("cache").display().to_string())?;
            }
        }
        // With the certificates of an earlier lab, clients would speak TLS to this one.
        None => text.push_str(
            "[ -z \"${RAFTLAB_CERTIFICATES-}\" ] || \
             unset RAFTLAB_CERTIFICATES ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY\n",
        ),
    }
    text.push_str(&format!(
        "# Only for commands without --endpoints, because etcdctl refuses to get both:\n\
         # export ETCDCTL_ENDPOINTS={endpoints}\n"
    ));
    for member in members {
        let start =
            shlex::try_join(member.start.iter().map(String::as_str)).context("quote a line")?;
        text.push_str(&format!("{}() {{ {start} \"$@\"; }}\n", member.member));
    }
    Ok(text)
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
        let desk = "/a b/desk".into();
        let text = shell(&RunningLab::new(Path::new("/a b"), desk, vec![member])).expect("quoted");
        let script = format!(
            "set -eu\n{text}echo \"$M1 $ENDPOINTS $ETCDCTL_API\"\nm1 --more\neval \"$M1_START\"\n\
             test \"$M1_SEAT\" = \"$M1_LAB_FLAGS\"\nset -- $M1_LAB_FLAGS\necho $# \"$4\"\n"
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
