//! Makes all calls of a matrix on one cluster.

use std::time::Duration;

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, StatusRequest,
};
use node_oracle::Cluster;

use super::callers::{Token, USERS, User};
use super::calls::{self, Call, LEASE, OK, Targets};
use super::table::Cell;
use crate::grpc::{Client, PASSWORD, Root, as_root, block_on};

/// Lifetime of tokens on the members that test expiry, in seconds.
pub(super) const SHORT_LIFETIME_SECONDS: u64 = 2;

/// Time after which such a token has expired. etcd looks for expired tokens once a second. The test
/// cannot poll, because each use renews a simple token.
const EXPIRY: Duration = Duration::from_secs(SHORT_LIFETIME_SECONDS + 3);

/// Returns the answer to each call for each user of each group, user by user. Calls only the first
/// two members.
pub(super) fn answers(
    cluster: &Cluster<'_>,
    groups: &[(Token, &'static [User])],
    targets: Targets,
) -> Vec<(Cell, String)> {
    block_on(Box::pin(async {
        let members: Vec<_> = cluster.client_urls[..2].iter().map(|url| Client::new(url)).collect();
        let mut run = Run { root: Root { client: members[0].clone() }, members };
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
                for call in &calls {
                    let cell =
                        Cell { rpc: call.rpc, target: call.target.clone(), token, user: user.name };
                    answers.push((cell, run.answer(call, token, user, &client).await));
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

    /// Makes one call. The answer also says if a call that failed has changed a key.
    async fn answer(
        &mut self,
        call: &Call,
        token: Token,
        user: &'static User,
        client: &Client,
    ) -> String {
        if let Some(keys) = call.leased_keys {
            self.grant_lease(keys).await;
        }
        let before = if call.writes() { Some(self.revision().await) } else { None };
        let mut answer = (call.send)(client.clone(), user).await;
        if answer != OK && before.is_some() && before != Some(self.revision().await) {
            answer.push_str(", but a key has changed");
        }
        if call.leased_keys.is_some() {
            // The call itself may have revoked the lease.
            as_root!(self.root, LeaseClient.lease_revoke, LeaseRevokeRequest { id: LEASE }).ok();
        }
        let is_switch = matches!(call.rpc, "auth enable" | "auth disable");
        if is_switch && answer == OK {
            self.root.set_authentication(token.is_authentication_on()).await;
        }
        answer
    }

    async fn grant_lease(&mut self, keys: &[&'static str]) {
        let request = LeaseGrantRequest { id: LEASE, ttl: 600 };
        as_root!(self.root, LeaseClient.lease_grant, request).expect("a lease");
        for key in keys {
            let put = PutRequest { key: (*key).into(), lease: LEASE, ..PutRequest::default() };
            as_root!(self.root, KvClient.put, put.clone()).expect("a put");
        }
    }

    async fn revision(&mut self) -> i64 {
        let read = RangeRequest { key: "a".into(), serializable: true, ..RangeRequest::default() };
        let response = as_root!(self.root, KvClient.range, read.clone()).expect("a read");
        response.header.expect("a header").revision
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
