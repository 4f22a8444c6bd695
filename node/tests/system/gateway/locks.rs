//! Tests locks and elections: over gRPC, with clients that go away, and when the Raft leader dies.

use std::path::Path;
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use etcd_api::v3electionpb::{CampaignRequest, LeaderRequest, election_client::ElectionClient};
use etcd_api::v3lockpb::{LockRequest, UnlockRequest, lock_client::LockClient};
use testkit::{eventually, free_ports, in_time, raft_node};
use tokio::task::JoinSet;

use crate::gateway::http::Call;
use crate::gateway::member::Member;

async fn grant(member: &Member, leases: impl IntoIterator<Item = i64>) {
    for lease in leases {
        member.ok("lease/grant", &format!(r#"{{"ID":{lease},"TTL":600}}"#)).await;
    }
}

/// Waits until the queue of `name` has `length` keys.
async fn until_queue(member: &Member, name: &str, length: usize) {
    let range = format!(r#"{{"key":<{name}/>,"range_end":<{name}0>}}"#);
    eventually(&format!("{length} keys of {name}"), async || {
        member.ok("kv/range", &range).await["kvs"].as_array().map_or(0, Vec::len) == length
    })
    .await;
}

/// A call in progress. Dropping it cancels the call.
type Waiter = JoinSet<Result<String, String>>;

/// Asks for the lock `l`. The result is the key, or the error's text.
async fn lock(member: &Member, lease: i64) -> Waiter {
    let mut client = LockClient::new(member.channel().await);
    JoinSet::from_iter([async move {
        let answer = client.lock(LockRequest { name: "l".into(), lease }).await;
        let key = answer.map_err(|status| status.message().to_owned())?.into_inner().key;
        Ok(String::from_utf8(key.into()).unwrap())
    }])
}

/// Asks for the leadership of the election `e`. The result is the key, or the error's text.
async fn campaign(member: &Member, lease: i64) -> Waiter {
    let mut client = ElectionClient::new(member.channel().await);
    JoinSet::from_iter([async move {
        let request = CampaignRequest { name: "e".into(), lease, value: "value".into() };
        let answer = client.campaign(request).await;
        let leader = answer.map_err(|status| status.message().to_owned())?.into_inner().leader;
        Ok(String::from_utf8(leader.unwrap().key.into()).unwrap())
    }])
}

async fn result(mut waiter: Waiter) -> Result<String, String> {
    in_time("the answer to a waiting client", waiter.join_next()).await.unwrap().unwrap()
}

#[tokio::test]
async fn a_lock_without_a_lease_gets_one_of_a_minute() {
    let member = Member::alone(&[]).await;
    let key = result(lock(&member, 0).await).await.unwrap();
    let lease = i64::from_str_radix(key.strip_prefix("l/").unwrap(), 16).unwrap();
    let answer = member.ok("lease/timetolive", &format!(r#"{{"ID":{lease}}}"#)).await;
    assert_eq!(answer["grantedTTL"], "60");
}

#[tokio::test]
async fn a_client_that_goes_away_leaves_the_queue() {
    let member = Member::alone(&[]).await;
    grant(&member, 1..=4).await;
    result(lock(&member, 1).await).await.unwrap();
    let over_grpc = lock(&member, 2).await;
    let call = member.call("POST", "/v3/lock/lock");
    let over_http = JoinSet::from_iter([call.send(r#"{"name":<l>,"lease":3}"#)]);
    until_queue(&member, "l", 3).await;
    let mut last = lock(&member, 4).await;
    until_queue(&member, "l", 4).await;
    drop((over_grpc, over_http));
    until_queue(&member, "l", 2).await;
    assert!(last.try_join_next().is_none(), "the first client still holds the lock");
    // After a compaction too, the client notices the release.
    let revision = &member.ok("kv/put", r#"{"key":<a>}"#).await["header"]["revision"];
    member.ok("kv/compaction", &format!(r#"{{"revision":{revision}}}"#)).await;
    member.ok("lock/unlock", r#"{"key":<l/1>}"#).await;
    assert_eq!(result(last).await.unwrap(), "l/4");
}

#[tokio::test]
async fn a_waiting_client_whose_lease_ends_gets_an_error() {
    let member = Member::alone(&[]).await;
    grant(&member, 1..=2).await;
    result(lock(&member, 1).await).await.unwrap();
    result(campaign(&member, 1).await).await.unwrap();
    let (waiter, candidate) = (lock(&member, 2).await, campaign(&member, 2).await);
    until_queue(&member, "l", 2).await;
    until_queue(&member, "e", 2).await;
    member.ok("lease/revoke", r#"{"ID":2}"#).await;
    assert_eq!(result(waiter).await.unwrap_err(), "mutex: session is expired");
    assert_eq!(result(candidate).await.unwrap_err(), "election: session expired");
}

#[tokio::test]
async fn clients_of_three_members_never_hold_a_lock_together() {
    let members = Member::cluster(Path::new(&raft_node()), &free_ports(6), &[]).await;
    grant(&members[0], 1..=9).await;
    let is_held = Arc::new(AtomicBool::new(false));
    let mut clients = JoinSet::new();
    for (lease, member) in (1..=9).zip(members.iter().cycle()) {
        let (mut client, is_held) = (LockClient::new(member.channel().await), is_held.clone());
        let address = member.address.clone();
        clients.spawn(async move {
            for _ in 0..5 {
                let held = client.lock(LockRequest { name: "l".into(), lease }).await.unwrap();
                assert!(!is_held.swap(true, Ordering::SeqCst), "two clients hold the lock");
                // Some work, during which the other clients run.
                Call::new(&address, "POST", "/v3/kv/put").send(r#"{"key":<a>}"#).await;
                is_held.store(false, Ordering::SeqCst);
                client.unlock(UnlockRequest { key: held.into_inner().key }).await.unwrap();
            }
        });
    }
    in_time("all clients", clients.join_all()).await;
    assert_eq!(members[0].ok("kv/range", r#"{"key":<a>}"#).await["kvs"][0]["version"], "45");
}

#[tokio::test]
async fn waiting_clients_keep_their_places_when_the_raft_leader_dies() {
    let (leader, followers) = Member::leader_and_followers().await;
    let [one, other] = &followers[..] else { unreachable!() };
    grant(one, 1..=3).await;
    result(lock(one, 1).await).await.unwrap();
    result(campaign(one, 1).await).await.unwrap();
    let mut observer = ElectionClient::new(other.channel().await);
    let mut leaders = observer.observe(LeaderRequest { name: "e".into() }).await.unwrap();
    let mut next_leader = async || {
        in_time("a leader", leaders.get_mut().message()).await.unwrap().unwrap().kv.unwrap().key
    };
    assert_eq!(next_leader().await, "e/1");
    let at_leader = lock(&leader, 2).await;
    until_queue(one, "l", 2).await;
    let (mut last, candidate) = (lock(other, 3).await, campaign(other, 3).await);
    until_queue(one, "l", 3).await;
    until_queue(one, "e", 2).await;

    drop(leader);
    result(at_leader).await.unwrap_err();
    one.until_writable().await;
    // The client of the dead member asks again, with the same lease.
    let again = lock(one, 2).await;
    one.ok("lease/revoke", r#"{"ID":1}"#).await;
    assert_eq!(result(again).await.unwrap(), "l/2");
    assert_eq!(result(candidate).await.unwrap(), "e/3");
    assert_eq!(next_leader().await, "e/3");
    assert!(last.try_join_next().is_none(), "the second client still holds the lock");
    one.ok("lock/unlock", r#"{"key":<l/2>}"#).await;
    assert_eq!(result(last).await.unwrap(), "l/3");
}
