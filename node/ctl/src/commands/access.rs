//! The commands for roles and their permissions.

use std::ffi::OsString;

use etcd_api::authpb::Permission;
use etcd_api::authpb::permission::Type;
use etcd_api::etcdserverpb as pb;

use super::Context;
use super::auth::{only_argument, print_change};
use crate::args::{Role, RolePermission};
use crate::client::Timeout::Never;
use crate::failure::Failure;
use crate::quote::{prefix_end, quote};
use crate::show::{RoleListOutput, RoleOutput};

pub(crate) async fn role(context: &Context, args: &Role) -> Result<(), Failure> {
    match args {
        Role::Add(args) => {
            let name =
                only_argument(&args.words, "role add command requires role name as its argument")?;
            let request = pb::AuthRoleAddRequest { name: name.clone() };
            let header = context.client.role_add(Never, request).await?.header;
            print_change(context, header, format!("Role {name} created"))
        }
        Role::Delete(args) => {
            let role = only_argument(
                &args.words,
                "role delete command requires role name as its argument",
            )?;
            let request = pb::AuthRoleDeleteRequest { role: role.clone() };
            let header = context.client.role_delete(Never, request).await?.header;
            print_change(context, header, format!("Role {role} deleted"))
        }
        Role::Get(args) => {
            let role =
                only_argument(&args.words, "role get command requires role name as its argument")?;
            let request = pb::AuthRoleGetRequest { role: role.clone() };
            let response = context.client.role_get(Never, request).await?;
            context.style.print(&RoleOutput(role, &response))
        }
        Role::List(args) if !args.words.is_empty() => {
            Err(Failure::bad_args("role list command requires no arguments"))
        }
        Role::List(_) => {
            let response = context.client.role_list(Never, pb::AuthRoleListRequest {}).await?;
            context.style.print(&RoleListOutput(&response))
        }
        Role::GrantPermission(args) => grant(context, args).await,
        Role::RevokePermission(args) => revoke(context, args).await,
    }
}

async fn grant(context: &Context, args: &RolePermission) -> Result<(), Failure> {
    let [name, kind, keys @ ..] = args.words.as_slice() else {
        return Err(Failure::bad_args(GRANT_USAGE));
    };
    if keys.is_empty() {
        return Err(Failure::bad_args(GRANT_USAGE));
    }
    let kind = match kind.to_string_lossy().to_uppercase().as_str() {
        "READ" => Type::Read,
        "WRITE" => Type::Write,
        "READWRITE" => Type::Readwrite,
        _ => {
            // `quote` escapes special characters; etcdctl prints the word without quotation marks.
            let text = format!("invalid permission type: {}", quote(kind.as_encoded_bytes()));
            return Err(Failure::bad_args(text.replace('"', "")));
        }
    };
    let name = role_name(name)?;
    let (key, range_end) = range(keys, args)?;
    let perm = Permission { perm_type: kind.into(), key: key.into(), range_end: range_end.into() };
    let request = pb::AuthRoleGrantPermissionRequest { name: name.clone(), perm: Some(perm) };
    let header = context.client.role_grant(Never, request).await?.header;
    print_change(context, header, format!("Role {name} updated"))
}

const GRANT_USAGE: &str =
    "role grant command requires role name, permission type, and key [endkey] as its argument";

async fn revoke(context: &Context, args: &RolePermission) -> Result<(), Failure> {
    let [role, keys @ ..] = args.words.as_slice() else {
        return Err(Failure::bad_args(REVOKE_USAGE));
    };
    let Some(key_text) = keys.first() else { return Err(Failure::bad_args(REVOKE_USAGE)) };
    let (role, key_text) = (role_name(role)?, key_text.display());
    let (key, range_end) = range(keys, args)?;
    let request = pb::AuthRoleRevokePermissionRequest {
        role: role.clone(),
        key: key.into(),
        range_end: range_end.clone().into(),
    };
    let header = context.client.role_revoke(Never, request).await?.header;
    let revoked = match range_end.as_slice() {
        [] => format!("key {key_text}"),
        [0] => format!("range [{key_text}, <open ended>"),
        end => format!("range [{key_text}, {})", String::from_utf8_lossy(end)),
    };
    print_change(context, header, format!("Permission of {revoked} is revoked from role {role}"))
}

const REVOKE_USAGE: &str =
    "role revoke-permission command requires role name and key [endkey] as its argument";

/// Returns the name of a role, which is text in etcd's API.
fn role_name(word: &OsString) -> Result<String, Failure> {
    word.clone().into_string().map_err(|_| Failure::bad_args("the name of a role must be UTF-8"))
}

/// Returns the key and the range end of a permission; errors have etcdctl's texts.
fn range(words: &[OsString], args: &RolePermission) -> Result<(Vec<u8>, Vec<u8>), Failure> {
    let RolePermission { words: _, prefix, from_key } = args;
    let bad = |text: &str| Err(Failure::bad_args(text));
    let key = words[0].clone().into_encoded_bytes();
    let end = match words.get(1) {
        // If there is also a range end, etcdctl has another error: see the next cases.
        _ if *prefix && *from_key && (key.is_empty() || words.len() == 1) => {
            return bad("--from-key and --prefix flags are mutually exclusive");
        }
        // An empty key is not valid in a permission, so the smallest key, `\0`, is used.
        _ if key.is_empty() => {
            return Ok((vec![0], if *prefix || *from_key { vec![0] } else { Vec::new() }));
        }
        Some(_) if *prefix => return bad("unexpected endkey argument with --prefix flag"),
        Some(_) if *from_key => return bad("unexpected endkey argument with --from-key flag"),
        Some(end) => end.clone().into_encoded_bytes(),
        None if *prefix => prefix_end(&key),
        None if *from_key => vec![0],
        None => Vec::new(),
    };
    Ok((key, end))
}
