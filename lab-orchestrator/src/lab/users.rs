//! Creates the lab's users through a member's etcd API, and finds out whether a cluster has
//! authentication.

use bytes::Bytes;
use etcd_api::authpb::{Permission, UserAddOptions, permission};
use etcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
    AuthUserGrantRoleRequest, RangeRequest,
};
use tonic::{Code, Status};

use crate::security::{APP, PROGRAM, Password, ROOT};
use crate::workload::{Connection, EtcdError};

/// Name in the certificate of the client that tests the authentication. It is no user.
pub(super) const PROBE: &str = "raftlab-probe";

/// Returns whether the member refuses the client [`PROBE`]. The test adds nothing to the log.
pub(super) async fn has_authentication(probe: &Connection) -> Result<bool, Status> {
    let key = Bytes::from_static(PROBE.as_bytes());
    match probe.kv().range(RangeRequest { key, serializable: true, ..Default::default() }).await {
        Ok(_) => Ok(false),
        Err(status) if status.code() == Code::PermissionDenied => Ok(true),
        Err(status) => Err(status),
    }
}

/// Creates [`ROOT`] and [`APP`] with their roles, and [`PROGRAM`] if it has a password. Then
/// enables authentication. After a failure it can be repeated.
pub(super) async fn enable_authentication(
    root: &Connection,
    password: Option<&Password>,
) -> Result<(), Status> {
    let mut auth = root.auth();
    for name in [ROOT, APP] {
        allow_existing(auth.role_add(AuthRoleAddRequest { name: name.into() }).await)?;
        let options = Some(UserAddOptions { no_password: true });
        let user = AuthUserAddRequest { name: name.into(), options, ..Default::default() };
        allow_existing(auth.user_add(user).await)?;
        auth.user_grant_role(AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
            .await?;
    }
    if let Some(password) = password {
        let (name, password) = (PROGRAM.into(), password.reveal().into());
        allow_existing(
            auth.user_add(AuthUserAddRequest { name, password, ..Default::default() }).await,
        )?;
        auth.user_grant_role(AuthUserGrantRoleRequest { user: PROGRAM.into(), role: APP.into() })
            .await?;
    }
    // The range from the lowest key to the end `\0` has all keys.
    let perm = Some(Permission {
        perm_type: permission::Type::Readwrite.into(),
        key: vec![0].into(),
        range_end: vec![0].into(),
    });
    auth.role_grant_permission(AuthRoleGrantPermissionRequest { name: APP.into(), perm }).await?;
    auth.auth_enable(AuthEnableRequest {}).await.map(drop)
}

/// Accepts the refusal of a user or a role that exists already.
fn allow_existing<T>(result: Result<T, Status>) -> Result<(), Status> {
    match result {
        Err(status) if EtcdError::of(status.message()) == Some(EtcdError::AlreadyExists) => Ok(()),
        other => other.map(drop),
    }
}
