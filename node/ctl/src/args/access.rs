//! The commands for users, roles and permissions.

use std::ffi::OsString;

use clap::{ArgAction, Args, Subcommand};

use super::values::Words;

#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// Add a user: NAME or NAME:PASSWORD
    #[command(after_help = "Example:\n  raft-ctl user add alice --new-user-password=secret")]
    Add(UserAdd),
    /// Delete a user
    #[command(after_help = "Example:\n  raft-ctl user delete alice")]
    #[command(override_usage = "raft-ctl user delete [OPTIONS] <USER>")]
    Delete(Words),
    /// Print the roles of a user
    #[command(after_help = "Example:\n  raft-ctl user get alice --detail")]
    Get(UserGet),
    /// List the users
    #[command(after_help = "Example:\n  raft-ctl user list")]
    List(Words),
    /// Change a password
    #[command(
        after_help = "Example:\n  echo secret | raft-ctl user passwd alice --interactive=false"
    )]
    Passwd(UserPasswd),
    /// Give a user a role
    #[command(after_help = "Example:\n  raft-ctl user grant-role alice readers")]
    #[command(override_usage = "raft-ctl user grant-role [OPTIONS] <USER> <ROLE>")]
    GrantRole(Words),
    /// Take a role from a user
    #[command(after_help = "Example:\n  raft-ctl user revoke-role alice readers")]
    #[command(override_usage = "raft-ctl user revoke-role [OPTIONS] <USER> <ROLE>")]
    RevokeRole(Words),
}

#[derive(Debug, Args)]
pub(crate) struct UserAdd {
    /// NAME or NAME:PASSWORD
    #[arg(value_name = "USER")]
    pub(crate) words: Vec<String>,
    /// Ask for the password at the terminal; false reads it from standard input
    #[arg(long, default_value = "true", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", action = ArgAction::Set, hide_possible_values = true)]
    pub(crate) interactive: bool,
    /// The password; asked for if missing
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) new_user_password: String,
    /// Create a user that cannot log in with a password
    #[arg(long)]
    pub(crate) no_password: bool,
}

#[derive(Debug, Args)]
pub(crate) struct UserGet {
    /// The user's name
    #[arg(value_name = "USER")]
    pub(crate) words: Vec<String>,
    /// Print the permissions of the roles, too
    #[arg(long)]
    pub(crate) detail: bool,
}

#[derive(Debug, Args)]
pub(crate) struct UserPasswd {
    /// The user's name
    #[arg(value_name = "USER")]
    pub(crate) words: Vec<String>,
    /// Ask for the password at the terminal; false reads it from standard input
    #[arg(long, default_value = "true", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", action = ArgAction::Set, hide_possible_values = true)]
    pub(crate) interactive: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Role {
    /// Add a role
    #[command(after_help = "Example:\n  raft-ctl role add readers")]
    #[command(override_usage = "raft-ctl role add [OPTIONS] <ROLE>")]
    Add(Words),
    /// Delete a role
    #[command(after_help = "Example:\n  raft-ctl role delete readers")]
    #[command(override_usage = "raft-ctl role delete [OPTIONS] <ROLE>")]
    Delete(Words),
    /// Print the permissions of a role
    #[command(after_help = "Example:\n  raft-ctl role get readers")]
    #[command(override_usage = "raft-ctl role get [OPTIONS] <ROLE>")]
    Get(Words),
    /// List the roles
    #[command(after_help = "Example:\n  raft-ctl role list")]
    List(Words),
    /// Permit a role to read, write or readwrite keys
    #[command(
        after_help = "Example:\n  raft-ctl role grant-permission readers read --prefix jobs/"
    )]
    GrantPermission(RolePermission),
    /// Revoke a permission
    #[command(after_help = "Example:\n  raft-ctl role revoke-permission readers --prefix jobs/")]
    RevokePermission(RolePermission),
}

#[derive(Debug, Args)]
pub(crate) struct RolePermission {
    /// The role, the permission (only when granting), KEY, and the exclusive end of a range
    #[arg(value_name = "ROLE [PERMISSION] KEY [RANGE_END]")]
    pub(crate) words: Vec<OsString>,
    /// All keys that begin with KEY
    #[arg(long)]
    pub(crate) prefix: bool,
    /// All keys from KEY on, in byte order
    #[arg(long)]
    pub(crate) from_key: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Auth {
    /// Turn authentication on; needs a user named root
    #[command(after_help = "Example:\n  raft-ctl user add root:secret && raft-ctl auth enable")]
    Enable(Words),
    /// Turn authentication off
    #[command(after_help = "Example:\n  raft-ctl --user=root:secret auth disable")]
    Disable(Words),
    /// Print whether authentication is on
    #[command(after_help = "Example:\n  raft-ctl auth status")]
    Status(Words),
}
