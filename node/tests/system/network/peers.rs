//! Peers that are silent, that are still starting, that have no name yet, or that are an etcd.

use std::io::ErrorKind;
use std::process::Command;

use etcd_api::etcdserverpb::MemberAddRequest;
use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use testkit::{Member, Programs, eventually, free_ports, in_time};
use tokio::net::{TcpListener, TcpStream};

use super::node::{call, client_flags, start_member, wait_for_writes};

/// Returns free addresses on loopback.
fn free_addresses<const N: usize>() -> [String; N] {
    let ports = free_ports(N);
    std::array::from_fn(|n| format!("127.0.0.1:{}", ports[n]))
}

fn flags(name: &str, client: &str, peer: &str, initial: &str) -> String {
    format!(
        "--name {name} {} --listen-peer-urls http://{peer} --initial-advertise-peer-urls \
         http://{peer} --initial-cluster {initial}",
        client_flags(client)
    )
}

#[tokio::test]
async fn a_member_is_reached_at_the_one_of_its_urls_that_works() {
    let [client1, client2, client3, peer1, peer3, rest @ ..] = free_addresses::<8>();
    let mut rest = rest;
    rest.sort();
    let [silent, closed, peer2] = rest;
    let _silent = TcpListener::bind(&silent).await.expect("a free port");
    // At the third wrong URL a member of another cluster answers.
    let _other = start_member(&flags("other", &client3, &peer3, &format!("other=http://{peer3}")));
    let urls = [&silent, &closed, &peer3, &peer2].map(|address| format!("http://{address}"));
    let initial = format!("m1=http://{peer1},m2={}", urls.join(",m2="));
    let _first = start_member(&flags("m1", &client1, &peer1, &initial));
    let _second = start_member(&format!(
        "--name m2 {} --listen-peer-urls http://{peer2} --initial-advertise-peer-urls {} \
         --initial-cluster {initial}",
        client_flags(&client2),
        urls.join(",")
    ));
    wait_for_writes(&[client1, client2]).await;
}

#[tokio::test]
async fn a_member_that_still_asks_its_peers_does_not_make_them_wait() {
    let [client, peer, asked] = free_addresses();
    let listener = TcpListener::bind(&asked).await.expect("a free port");
    let initial = format!("m1=http://{peer},m2=http://{asked}");
    // A joining member asks for as long as a new one, and ends if it gets no answer.
    let _node = start_member(
        &(flags("m1", &client, &peer, &initial) + " --initial-cluster-state existing"),
    );
    let _question = in_time("its question", listener.accept()).await;
    let refused = TcpStream::connect(&peer).await.expect_err("it does not listen yet");
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
}

#[tokio::test]
async fn three_empty_members_start_without_waiting_for_each_other() {
    let (clients, peers) = (free_addresses::<3>(), free_addresses::<3>());
    let initial = [0, 1, 2].map(|n| format!("m{n}=http://{}", peers[n])).join(",");
    // With the check of the keys, the members ask each other a second time.
    let nodes = [0, 1, 2].map(|n| {
        let flags = flags(&format!("m{n}"), &clients[n], &peers[n], &initial);
        start_member(&(flags + " --experimental-initial-corrupt-check"))
    });
    wait_for_writes(&clients).await;
    for log in nodes.iter().map(Member::log) {
        assert!(!log.contains("no answer within"), "{log}");
    }
}

#[tokio::test]
async fn a_member_joins_while_another_has_no_name_yet() {
    let [client1, client2, peer1, peer2, unstarted] = free_addresses();
    let _first = start_member(&flags("m1", &client1, &peer1, &format!("m1=http://{peer1}")));
    wait_for_writes(&[&client1]).await;
    for (peer, is_learner) in [(&unstarted, true), (&peer2, false)] {
        let request = MemberAddRequest { peer_urls: vec![format!("http://{peer}")], is_learner };
        let add = |channel| async { ClusterClient::new(channel).member_add(request.clone()).await };
        eventually("the new member to be added", async || call(&client1, add).await).await;
    }
    let initial = format!("=http://{unstarted},m1=http://{peer1},m2=http://{peer2}");
    let _second = start_member(
        &(flags("m2", &client2, &peer2, &initial) + " --initial-cluster-state existing"),
    );
    wait_for_writes(&[&client2]).await;
}

/// Tests that need etcd.
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn members_of_etcd_and_of_this_program_name_each_other() {
        let programs = Programs::find();
        let [client1, client2, peer1, peer2] = free_addresses();
        let initial = format!("m1=http://{peer1},m2=http://{peer2}");
        let mut command = Command::new(programs.etcd);
        command.args(flags("m1", &client1, &peer1, &initial).split_whitespace());
        let _etcd = Member::start_in_own_folder(command);
        eventually("the peer port of etcd", async || TcpStream::connect(&peer1).await).await;

        let own = flags("m2", &client2, &peer2, &initial);
        let mut joining = start_member(&format!("{own} --initial-cluster-state existing"));
        assert_eq!(joining.exit_code().await, Some(1));
        let log = joining.log();
        assert!(log.contains("this peer is an etcd") && log.contains("snapshot restore"), "{log}");

        let new = start_member(&own);
        new.wait_for_log("this peer is an etcd").await;
        new.wait_for_log("rejected an etcd").await;
    }
}
