//! Listen addresses and advertised addresses: wildcards, IPv6, names, and addresses that come late.

use std::process::Command;

use etcd_api::etcdserverpb::MemberAddRequest;
use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use testkit::{Programs, eventually, program};

use super::machines::{Machine, create_subnet, in_own_network, set_host, shell};
use crate::network::node::{
    call, client_flags, members, start_behind, start_member, wait_for_writes,
};

/// Returns the peer URL and the client URL that a lone member advertises.
async fn advertised(address: &str) -> [String; 2] {
    eventually("the advertised URLs", async || {
        let member = members(address).await?.remove(0);
        let client_url = member.client_urls.first().ok_or("it is not published yet")?.clone();
        Ok::<_, String>([member.peer_urls.join(","), client_url])
    })
    .await
}

#[test]
fn a_wildcard_serves_both_ip_versions() {
    in_own_network(async || {
        for listen in [
            "http://0.0.0.0:3379",
            "http://[::]:3379",
            "http://:3379",
            "http://0.0.0.0:3379,http://[::]:3379",
            "http://0.0.0.0:3379,http://[::1]:3379",
        ] {
            let _node = start_member(&format!(
                "--listen-client-urls {listen} --advertise-client-urls http://127.0.0.1:3379"
            ));
            wait_for_writes(&["127.0.0.1:3379", "[::1]:3379"]).await;
        }
    });
}

#[test]
fn a_wildcard_advertises_the_address_of_the_default_route() {
    in_own_network(async || {
        let flags = "--name m1 --listen-peer-urls http://0.0.0.0:3380 --listen-client-urls \
                     http://0.0.0.0:3379 --advertise-client-urls http://localhost:2379";
        for (change, host) in [
            ("true", "localhost"),
            (
                "ip link add v1 type veth peer name v2; ip link set v1 up; ip link set v2 up
                 ip address add fd00::2/64 dev v2 nodad",
                "[fd00::2]",
            ),
            ("ip address add 10.79.1.1/24 dev v1", "10.79.1.1"),
            ("ip -6 route add default dev v2", "[fd00::2]"),
            (
                "ip address add 10.79.2.1/24 dev v2; ip route add default dev v2 metric 9
                 ip route add default dev v1 metric 10",
                "10.79.2.1",
            ),
        ] {
            shell(change).await;
            let _node = start_member(flags);
            let expected = [3380, 3379].map(|port| format!("http://{host}:{port}"));
            assert_eq!(advertised("127.0.0.1:3379").await, expected, "after {change}");
        }

        // A list with `localhost` describes members on one machine.
        let _nodes = [("m1", 2379, 2380), ("m2", 3379, 3380)].map(|(name, client, peer)| {
            start_member(&format!(
                "--name {name} {} --listen-peer-urls http://0.0.0.0:{peer} \
                 --initial-advertise-peer-urls http://localhost:{peer} \
                 --initial-cluster m1=http://localhost:2380,m2=http://localhost:3380",
                client_flags(&format!("127.0.0.1:{client}"))
            ))
        });
        wait_for_writes(&["127.0.0.1:2379", "127.0.0.1:3379"]).await;
    });
}

#[test]
fn names_and_addresses_are_compared_after_resolving_them() {
    in_own_network(async || {
        let first = |advertised: &str, listed: &str| {
            start_member(&format!(
                "--name m1 {} --listen-peer-urls http://127.0.0.1:3380 \
                 --initial-advertise-peer-urls http://{advertised}:3380 \
                 --initial-cluster m1=http://{listed}:3380",
                client_flags("127.0.0.1:3379")
            ))
        };
        set_host(0, "127.0.0.9", "other.test");
        let mut refused = first("127.0.0.1", "other.test");
        assert_eq!(refused.exit_code().await, Some(1));
        assert!(refused.log().contains("but missing from --initial-advertise-peer-urls"));

        let node = first("127.0.0.1", "late.test");
        node.wait_for_log("cannot resolve a name yet").await;
        set_host(1, "127.0.0.1", "late.test");
        assert_eq!(advertised("127.0.0.1:3379").await[0], "http://late.test:3380");

        // The name's first address is silent. The second member does not say what it advertises.
        let _silent = std::net::TcpListener::bind("127.0.0.1:4380").expect("a free port");
        set_host(2, "127.0.0.1", "two.test");
        set_host(3, "127.0.0.2", "two.test");
        let request =
            MemberAddRequest { peer_urls: vec!["http://two.test:4380".into()], is_learner: false };
        let add = |channel| async { ClusterClient::new(channel).member_add(request.clone()).await };
        eventually("the new member to be added", async || call("127.0.0.1:3379", add).await).await;
        let _second = start_member(&format!(
            "--name m2 {} --listen-peer-urls http://127.0.0.2:4380 --initial-cluster-state existing \
             --initial-cluster m1=http://127.0.0.1:3380,m2=http://127.0.0.2:4380",
            client_flags("127.0.0.1:4379")
        ));
        wait_for_writes(&["127.0.0.1:4379", "127.0.0.1:3379"]).await;

        shell(&format!(
            "{0} --endpoints=http://127.0.0.1:3379 snapshot save /run/backup
             {0} snapshot restore /run/backup --data-dir /run/restored --name m1 \
                 --initial-cluster m1=http://late.test:3380 \
                 --initial-advertise-peer-urls http://127.0.0.1:3380",
            program("raft-ctl").display()
        ))
        .await;
    });
}

#[test]
fn a_member_waits_for_its_address_but_not_for_a_port_in_use() {
    in_own_network(async || {
        let flags =
            format!("{} --listen-peer-urls http://[fd00::7]:3380", client_flags("10.79.0.7:3379"));
        let mut node = start_member(&flags);
        node.wait_for_log("waits for a listen address").await;
        node.terminate();
        assert_eq!(node.exit_code().await, Some(0));

        let node = start_member(&flags);
        node.wait_for_log("fd00::7").await;
        shell("ip address add fd00::7/128 dev lo; ip address add 10.79.0.7/32 dev lo").await;
        wait_for_writes(&["10.79.0.7:3379"]).await;

        let other_client = client_flags("127.0.0.1:4379");
        for (flags, flag) in [
            (client_flags("0.0.0.0:3379"), "(--listen-client-urls)"),
            (format!("{other_client} --listen-peer-urls http://[::]:3380"), "(--listen-peer-urls)"),
            (format!("{other_client} --listen-peer-urls http://:4379"), "(--listen-peer-urls)"),
        ] {
            let mut second = start_member(&flags);
            assert_eq!(second.exit_code().await, Some(1), "{flags}");
            let log = second.log();
            assert!(log.contains(&format!("{flag}: another program has this port")), "{log}");
        }
    });
}

/// Tests that need etcd.
mod with_etcd {
    use super::*;

    #[test]
    fn a_lone_member_on_a_wildcard_grows_by_the_lines_of_member_add() {
        in_own_network(async || {
            create_subnet(0).await;
            let flags = "--listen-peer-urls http://0.0.0.0:3380 --listen-client-urls \
                         http://0.0.0.0:2379 --advertise-client-urls http://localhost:2379";
            let first = Machine::new(0, 1).await;
            let mut nodes = vec![start_behind(&first.prefix(), flags)];
            wait_for_writes(&["10.78.0.1:2379"]).await;

            for (number, tool) in (2..).zip([program("raft-ctl"), Programs::find().etcdctl]) {
                let machine = Machine::new(0, number).await;
                // The first URL leads nowhere, and the two are not sorted.
                let urls = format!("--peer-urls=http://{0}:4380,http://{0}:3380", machine.address);
                let printed = eventually("the new member to be added", async || {
                    let output = Command::new(&tool)
                        .args(["--endpoints=http://10.78.0.1:2379", "member", "add"])
                        .args([&machine.name, &urls])
                        .output()
                        .expect("the program starts");
                    let [printed, error] = [output.stdout, output.stderr]
                        .map(|text| String::from_utf8(text).expect("text"));
                    if output.status.success() { Ok(printed) } else { Err(error) }
                })
                .await;
                let lines: Vec<&str> =
                    printed.lines().filter(|line| line.starts_with("ETCD_")).collect();
                let prefix =
                    format!("{} env {}", machine.prefix(), lines.join(" ").replace('"', ""));
                nodes.push(start_behind(&prefix, flags));
                wait_for_writes(&[format!("{}:2379", machine.address)]).await;
            }
        });
    }
}
