//! Creates users and roles by gRPC, as the user `root`. Every call must succeed.

use bytes::Bytes;
use etcd_api::authpb::Permission;
use etcd_api::authpb::permission::Type;
use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest,
    AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest,
    AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest,
};

use crate::etcd::grpc::{PASSWORD, Root, as_root};

/// A permission: its type, its key and the end of its range.
pub(crate) type Grant = (Type, &'static str, &'static str);

impl Root {
    /// Adds the user `root` with its role, and turns authentication on.
    pub(crate) async fn protect_cluster(&mut self) {
        self.add_role("root", &[]).await;
        self.add_user("root", &["root"]).await;
        self.set_authentication(true).await;
    }

    pub(crate) async fn set_authentication(&mut self, is_on: bool) {
        if is_on {
            as_root!(self, AuthClient.auth_enable, AuthEnableRequest {}).expect("enable");
        } else {
            as_root!(self, AuthClient.auth_disable, AuthDisableRequest {}).expect("disable");
        }
    }

    pub(crate) async fn add_role(&mut self, name: &str, grants: &[Grant]) {
        let request = AuthRoleAddRequest { name: name.into() };
        as_root!(self, AuthClient.role_add, request.clone()).expect("add a role");
        for (kind, key, range_end) in grants {
            let perm = Some(Permission {
                perm_type: *kind as i32,
                key: Bytes::from(*key),
                range_end: Bytes::from(*range_end),
            });
            let request = AuthRoleGrantPermissionRequest { name: name.into(), perm };
            as_root!(self, AuthClient.role_grant_permission, request.clone()).expect("grant");
        }
    }

    /// Adds a user with the password [`PASSWORD`].
    pub(crate) async fn add_user(&mut self, name: &str, roles: &[impl AsRef<str>]) {
        let request = AuthUserAddRequest {
            name: name.into(),
            password: PASSWORD.into(),
            ..AuthUserAddRequest::default()
        };
        as_root!(self, AuthClient.user_add, request.clone()).expect("add a user");
        for role in roles {
            let request =
                AuthUserGrantRoleRequest { user: name.into(), role: role.as_ref().into() };
            as_root!(self, AuthClient.user_grant_role, request.clone()).expect("grant a role");
        }
    }

    pub(crate) async fn delete_user(&mut self, name: &str) {
        let request = AuthUserDeleteRequest { name: name.into() };
        as_root!(self, AuthClient.user_delete, request.clone()).expect("delete a user");
    }

    pub(crate) async fn revoke_role(&mut self, name: &str, role: &str) {
        let request = AuthUserRevokeRoleRequest { name: name.into(), role: role.into() };
        as_root!(self, AuthClient.user_revoke_role, request.clone()).expect("revoke a role");
    }

    pub(crate) async fn change_password(&mut self, name: &str, password: &str) {
        let request = AuthUserChangePasswordRequest {
            name: name.into(),
            password: password.into(),
            ..AuthUserChangePasswordRequest::default()
        };
        as_root!(self, AuthClient.user_change_password, request.clone()).expect("a new password");
    }
}
