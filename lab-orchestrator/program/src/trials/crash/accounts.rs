//! The client of `raft-lab crash --users`. It creates users, takes the rights of every second one,
//! and tries passwords and tokens on random members while they crash.
//!
//! An acknowledged right must stay, and so must its acknowledged end. The client only deletes a key
//! that never exists, so it changes no revision.

use std::time::Duration;

use etcd_api::authpb::{Permission, permission::Type};
use etcd_api::etcdserverpb as pb;
use http::Uri;
use lab_orchestrator::workload::{Connection, Dialler};
use parking_lot::Mutex;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tonic::{Code, Status};

use super::ledger::Ledger;

/// Pause between two accounts, and between two attempts to end a right.
const PAUSE: Duration = Duration::from_millis(150);

/// Time limit for the calls of one step.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

const PASSWORD: &str = "first";

/// A user with a role and a key of the same name.
struct Account {
    name: String,
    /// Token of its first login.
    token: String,
    has_ended: bool,
}

/// The client, with the certificate of root.
pub(super) struct AccountClient<'a> {
    pub(super) dialler: &'a Dialler,
    /// Client URLs of all members.
    pub(super) members: Vec<Uri>,
    pub(super) draws: ChaCha8Rng,
    pub(super) ledger: &'a Mutex<Ledger>,
}

impl AccountClient<'_> {
    /// Runs until a member gives a wrong answer, and returns its description.
    pub(super) async fn run(mut self) -> String {
        let mut accounts = Vec::new();
        let mut number = 0_u64;
        loop {
            tokio::time::sleep(PAUSE).await;
            number += 1;
            let name = format!("account-{number}");
            // After an error a step can still be applied, so this name is not used again.
            let Ok(token) = self.call(async |member| set_up(member, &name).await).await else {
                continue;
            };
            let has_ended = self.draws.random();
            if has_ended {
                self.end(&name).await;
            }
            accounts.push(Account { name, token, has_ended });
            let older = self.draws.random_range(0..accounts.len());
            for account in [&accounts[accounts.len() - 1], &accounts[older]] {
                if let Err(why) = self.check(account).await {
                    return format!("users: {why}");
                }
            }
        }
    }

    /// Ends the right of an account in a random way, until this is acknowledged.
    async fn end(&mut self, name: &str) {
        let way = self.draws.random_range(0..3);
        loop {
            match self.call(async |member| end(member, name, way).await).await {
                // An earlier attempt was applied.
                Err(status) if status.code() == Code::FailedPrecondition => return,
                Err(_) => tokio::time::sleep(PAUSE).await,
                Ok(()) => return,
            }
        }
    }

    /// Writes with the account's first token, and after a new login.
    async fn check(&mut self, account: &Account) -> Result<(), String> {
        let Account { name, token, has_ended } = account;
        let with_token = self.call(async |member| write(member, name, token).await).await;
        let with_password =
            self.call(async |member| write(member, name, &log_in(member, name).await?).await);
        for (means, answer) in [("token", with_token), ("password", with_password.await)] {
            match answer.as_ref().map_or_else(Status::code, |()| Code::Ok) {
                Code::Ok if *has_ended => {
                    return Err(format!("{name} wrote with its {means} after its right had ended"));
                }
                Code::PermissionDenied | Code::InvalidArgument if !has_ended => {
                    return Err(format!("{name} has its right, but was refused: {answer:?}"));
                }
                Code::Ok => self.ledger.lock().allowed_to_users += 1,
                // A member loses its tokens when it restarts.
                Code::PermissionDenied | Code::InvalidArgument | Code::Unauthenticated => {
                    self.ledger.lock().refused_to_users += 1;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Makes calls on a new connection to a random member.
    async fn call<T>(
        &mut self,
        calls: impl AsyncFnOnce(&Connection) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let member = &self.members[self.draws.random_range(0..self.members.len())];
        let answer = tokio::time::timeout(STEP_TIMEOUT, async {
            let connection = self.dialler.dial(member).await;
            calls(&connection.map_err(|_| Status::unavailable("no connection"))?).await
        });
        Box::pin(answer).await.unwrap_or_else(|_| Err(Status::unavailable("no answer")))
    }
}

/// Creates an account, and returns its first token.
async fn set_up(member: &Connection, name: &str) -> Result<String, Status> {
    let mut auth = member.auth();
    let password = PASSWORD.into();
    auth.user_add(pb::AuthUserAddRequest { name: name.into(), password, ..Default::default() })
        .await?;
    auth.role_add(pb::AuthRoleAddRequest { name: name.into() }).await?;
    auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
        .await?;
    let (perm_type, key) = (Type::Write.into(), name.to_owned().into());
    let perm = Some(Permission { perm_type, key, ..Permission::default() });
    auth.role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: name.into(), perm })
        .await?;
    log_in(member, name).await
}

async fn end(member: &Connection, name: &str, way: u8) -> Result<(), Status> {
    let (mut auth, name) = (member.auth(), name.to_owned());
    match way {
        0 => auth.user_delete(pb::AuthUserDeleteRequest { name }).await.map(drop),
        1 => auth.role_delete(pb::AuthRoleDeleteRequest { role: name }).await.map(drop),
        _ => {
            let password = "second".into();
            let request =
                pb::AuthUserChangePasswordRequest { name, password, ..Default::default() };
            auth.user_change_password(request).await.map(drop)
        }
    }
}

async fn log_in(member: &Connection, name: &str) -> Result<String, Status> {
    let request = pb::AuthenticateRequest { name: name.into(), password: PASSWORD.into() };
    Ok(member.auth().authenticate(request).await?.into_inner().token)
}

/// The token has priority over root's certificate.
async fn write(member: &Connection, name: &str, token: &str) -> Result<(), Status> {
    let key = name.to_owned().into();
    let mut request = tonic::Request::new(pb::DeleteRangeRequest { key, ..Default::default() });
    let token = token.parse().map_err(|_| Status::invalid_argument("the token is not ASCII"))?;
    request.metadata_mut().insert("token", token);
    member.kv().delete_range(request).await.map(drop)
}
