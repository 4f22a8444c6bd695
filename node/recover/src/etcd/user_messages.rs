//! etcd's messages about users and roles, with names and passwords as bytes.
//!
//! The API declares them as text, but etcd accepts and stores any bytes. The types of `etcd_api`
//! would refuse a whole log because of one name that is not UTF-8.

use bytes::Bytes;
use etcd_api::authpb::{Permission, UserAddOptions};
use etcd_api::etcdserverpb as pb;
use prost::{Message, Oneof};

/// A change of users or roles.
#[derive(Oneof)]
pub(super) enum UserRequest {
    #[prost(message, tag = "1000")]
    Enable(pb::AuthEnableRequest),
    #[prost(message, tag = "1011")]
    Disable(pb::AuthDisableRequest),
    #[prost(message, tag = "1100")]
    AddUser(NewUser),
    #[prost(message, tag = "1101")]
    DeleteUser(Named),
    #[prost(message, tag = "1103")]
    Password(NewPassword),
    #[prost(message, tag = "1104")]
    GrantRole(RoleOfUser),
    #[prost(message, tag = "1105")]
    RevokeRole(RoleOfUser),
    #[prost(message, tag = "1200")]
    AddRole(Named),
    #[prost(message, tag = "1201")]
    DeleteRole(Named),
    #[prost(message, tag = "1203")]
    Permit(PermissionOfRole),
    #[prost(message, tag = "1204")]
    Forbid(RangeOfRole),
}

/// A user in the database.
#[derive(Message)]
pub(super) struct User {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) name: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) password: Bytes,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(super) roles: Vec<Bytes>,
    #[prost(message, optional, tag = "4")]
    pub(super) options: Option<UserAddOptions>,
}

/// A user to add.
#[derive(Message)]
pub(super) struct NewUser {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) name: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) password: Bytes,
    #[prost(message, optional, tag = "3")]
    pub(super) options: Option<UserAddOptions>,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) hashed_password: Bytes,
}

/// A user or a role.
#[derive(Message)]
pub(super) struct Named {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) name: Bytes,
}

/// The new password of a user.
#[derive(Message)]
pub(super) struct NewPassword {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) name: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) password: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) hashed_password: Bytes,
}

/// A role to grant or to revoke.
#[derive(Message)]
pub(super) struct RoleOfUser {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) user: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) role: Bytes,
}

/// A permission to grant.
#[derive(Message)]
pub(super) struct PermissionOfRole {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) role: Bytes,
    #[prost(message, optional, tag = "2")]
    pub(super) perm: Option<Permission>,
}

/// The range of a permission to revoke.
#[derive(Message)]
pub(super) struct RangeOfRole {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) role: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) key: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) range_end: Bytes,
}
