//! Makes all calls of a matrix on one cluster.
//!
//! Calls that do not depend on each other are sent together. They share packets and log entries,
//! which needs much less processor time.

use std::time::Duration;

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::request_op::Request as Op;
use etcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, RequestOp, StatusRequest,
    TxnRequest,
};
use futures_util::{StreamExt as _, stream};
use testkit::Cluster;

use super::callers::{Token, USERS, User};
use super::calls::{self, Call, KEYS, LEASE, OK, Targets};
use super::differences::NOT_SENT;
use super::table::Cell;
use crate::etcd::grpc::{Client, PASSWORD, Root, as_root, block_on, finish_member_change};

/// Lifetime of tokens on the members that test expiry, in seconds.
pub(super) const SHORT_LIFETIME_SECONDS: u64 = 2;

/// Time after which such a token has expired. etcd looks for expired tokens once a second. The test
/// cannot poll, because each use renews a simple token.
const EXPIRY: Duration = Duration::from_secs(SHORT_LIFETIME_SECONDS + 3);

/// Maximum number of calls in progress.
const PARALLEL_CALLS: usize = 64;

/// Returns the answer to each call for each user of each group, user by user. Calls only the first
/// two members. The cells for which `skips` is true get the answer [`NOT_SENT`].
pub(super) fn answers(
    cluster: &Cluster<'_>,
    groups: &[(Token, &'static [User])],
    targets: Targets,
    skips: impl Fn(&Cell) -> bool,
) -> Vec<(Cell, String)> {
    block_on(Box::pin(async {
        let members: Vec<_> = cluster.client_urls[..2].iter().map(|url| Client::new(url)).collect();
        let mut run = Run {
            root: Root { client: members[0].clone() },
            members,
            leased_keys: None,
            revision: None,
        };
        for user in USERS {
            for (name, grants) in user.role_names().iter().zip(user.roles) {
                run.root.add_role(name, grants).await;
            }
        }
        run.root.protect_cluster().await;
        let calls = calls::all(targets, &cluster.peer_urls[0]);
        let mut answers = Vec::new();
        for &(token, users) in groups {
            let clients = run.prepare(token, users).await;
            for (user, mut client) in users.iter().zip(clients) {
                // After thousands of responses from etcd 3.4, h2 ends a connection with the error
                // `too_many_data_frames`.
                client.reconnect();
                run.root.client.reconnect();
                let mut together = run.answer_together(&calls, user, &client).await.into_iter();
                for call in &calls {
                    let cell =
                        Cell { rpc: call.rpc, target: call.target.clone(), token, user: user.name };
                    let answer = if call.is_independent() {
                        together.next().expect("an answer for each call")
                    } else if skips(&cell) {
                        NOT_SENT.to_owned()
                    } else {
                        run.answer(call, token, user, &client).await
                    };
                    answers.push((cell, answer));
                }
            }
            run.root.set_authentication(true).await;
            if token != Token::UserDeleted {
                for user in users {
                    run.root.delete_user(user.name).await;
                }
            }
        }
        answers
    }))
}

struct Run {
    members: Vec<Client>,
    /// Calls the same member as the users, so that this member has applied its changes.
    root: Root,
    /// Keys of [`LEASE`], if it exists and no call can have changed it.
    leased_keys: Option<&'static [&'static str]>,
    /// Current revision, if it is known.
    revision: Option<i64>,
}

impl Run {
    /// Adds the users. Returns their clients, with tokens in this state.
    async fn prepare(&mut self, token: Token, users: &[User]) -> Vec<Client> {
        let (leader, follower) = self.leader_and_follower().await;
        let issuer = if token == Token::IssuedByFollower { &follower } else { &leader };
        let receiver = if token == Token::SentToFollower { &follower } else { &leader };
        self.root.client = receiver.clone();
        for user in users {
            self.root.add_user(user.name, &user.role_names()).await;
        }
        let mut clients = Vec::new();
        for user in users {
            let issued = issuer.log_in(user.name, PASSWORD).await.expect("a token").token;
            let mut client = receiver.clone();
            client.token = issued.and_then(|issued| sent_token(token, issued));
            if token == Token::InOtherField {
                client.token_field = "authorization";
            }
            clients.push(client);
        }
        self.change_users(token, users).await;
        // After a linearizable read, the member has applied the tokens.
        let read = RangeRequest { key: "a".into(), ..RangeRequest::default() };
        as_root!(self.root, KvClient.range, read.clone()).expect("a read");
        clients
    }

    /// Makes the change that brings issued tokens into their state.
    async fn change_users(&mut self, token: Token, users: &[User]) {
        let root = &mut self.root;
        for user in users {
            if matches!(token, Token::UserDeleted | Token::UserReplaced) {
                root.delete_user(user.name).await;
            }
            if token == Token::UserReplaced {
                root.add_user(user.name, &user.role_names()).await;
            }
            if token == Token::PasswordChanged {
                root.change_password(user.name, "another").await;
            }
            if token == Token::RolesRevoked {
                for role in user.role_names() {
                    root.revoke_role(user.name, &role).await;
                }
            }
        }
        if token == Token::OtherRoleAdded {
            root.add_role("other", &[]).await;
        }
        if token == Token::EnabledAgain {
            root.set_authentication(false).await;
        }
        if token == Token::EnabledAgain || !token.is_authentication_on() {
            root.set_authentication(token.is_authentication_on()).await;
        }
        if token == Token::Expired {
            tokio::time::sleep(EXPIRY).await;
        }
    }

    async fn leader_and_follower(&mut self) -> (Client, Client) {
        let (mut leader, mut follower) = (None, None);
        for member in &self.members {
            let mut root = Root { client: member.clone() };
            // The first call waits until this member knows that authentication is on.
            let read = RangeRequest { key: "a".into(), ..RangeRequest::default() };
            as_root!(root, KvClient.range, read.clone()).expect("a read");
            let status = as_root!(root, MaintenanceClient.status, StatusRequest {});
            let status = status.expect("a status");
            let leads = status.header.is_some_and(|header| header.member_id == status.leader);
            *(if leads { &mut leader } else { &mut follower }) = Some(member.clone());
        }
        (leader.expect("a leader"), follower.expect("a follower"))
    }

    /// Makes all independent calls, and returns their answers in order.
    async fn answer_together(
        &mut self,
        calls: &[Call],
        user: &'static User,
        client: &Client,
    ) -> Vec<String> {
        let calls: Vec<_> = calls.iter().filter(|call| call.is_independent()).collect();
        let send_all = async |calls: Vec<&Call>| -> Vec<String> {
            let sent = stream::iter(calls).map(|call| (call.send)(client.clone(), user));
            sent.buffered(PARALLEL_CALLS).collect().await
        };
        let mut answers = send_all(calls.clone()).await;
        // Send the refused writes again without the permitted ones: they must not change a key.
        let refused: Vec<_> =
            (0..calls.len()).filter(|at| calls[*at].writes() && answers[*at] != OK).collect();
        self.revision = None;
        if refused.is_empty() {
            return answers;
        }
        self.put_keys(KEYS, 0).await;
        let before = self.revision().await;
        send_all(refused.iter().map(|at| calls[*at]).collect()).await;
        self.revision = None;
        if self.revision().await != before {
            for at in refused {
                answers[at].push_str(", but one of the refused calls has changed a key");
            }
        }
        answers
    }

    /// Makes one call. The answer also says if a call that failed has changed a key.
    async fn answer(
        &mut self,
        call: &Call,
        token: Token,
        user: &'static User,
        client: &Client,
    ) -> String {
        self.prepare_lease(call.leased_keys).await;
        let before = if call.writes() { Some(self.revision().await) } else { None };
        let mut answer = (call.send)(client.clone(), user).await;
        if call.changes_members() {
            finish_member_change(&client.channel).await;
        }
        if before.is_some() {
            self.revision = None;
            if answer == OK || before != Some(self.revision().await) {
                // The call may have changed the keys of the lease, or revoked it.
                self.prepare_lease(None).await;
                if answer != OK {
                    answer.push_str(", but a key has changed");
                }
            }
        }
        let is_switch = matches!(call.rpc, "auth enable" | "auth disable");
        if is_switch && answer == OK {
            self.root.set_authentication(token.is_authentication_on()).await;
        }
        answer
    }

    /// Makes [`LEASE`] exist with these keys, or not exist.
    async fn prepare_lease(&mut self, keys: Option<&'static [&'static str]>) {
        if self.leased_keys == keys {
            return;
        }
        self.revision = None;
        if std::mem::replace(&mut self.leased_keys, keys).is_some() {
            // A call may have revoked it already.
            as_root!(self.root, LeaseClient.lease_revoke, LeaseRevokeRequest { id: LEASE }).ok();
        }
        if let Some(keys) = keys {
            let request = LeaseGrantRequest { id: LEASE, ttl: 600 };
            as_root!(self.root, LeaseClient.lease_grant, request).expect("a lease");
            if !keys.is_empty() {
                self.put_keys(keys, LEASE).await;
            }
        }
    }

    async fn put_keys(&mut self, keys: &[&'static str], lease: i64) {
        let put =
            |key: &&'static str| PutRequest { key: (*key).into(), lease, ..Default::default() };
        let puts = keys.iter().map(|key| RequestOp { request: Some(Op::RequestPut(put(key))) });
        let request = TxnRequest { success: puts.collect(), ..TxnRequest::default() };
        let response = as_root!(self.root, KvClient.txn, request.clone()).expect("the puts");
        self.revision = response.header.map(|header| header.revision);
    }

    async fn revision(&mut self) -> i64 {
        if self.revision.is_none() {
            let read = RangeRequest { key: "a".into(), serializable: true, ..Default::default() };
            let response = as_root!(self.root, KvClient.range, read.clone()).expect("a read");
            self.revision = response.header.map(|header| header.revision);
        }
        self.revision.expect("a response has a header")
    }
}

/// Returns the token that a client sends instead of the one that it received.
fn sent_token(state: Token, issued: String) -> Option<String> {
    if matches!(state, Token::Missing | Token::NoneWhileOff) {
        return None;
    }
    if state == Token::Malformed {
        return Some("not a token".to_owned());
    }
    if state != Token::Unknown {
        return Some(issued);
    }
    // Change one letter: in the random part of a simple token, or in the signature of a JWT.
    let at = if issued.matches('.').count() == 2 { issued.len() - 10 } else { 0 };
    let letter = if issued[at..].starts_with('a') { "b" } else { "a" };
    Some([&issued[..at], letter, &issued[at + 1..]].concat())
}
