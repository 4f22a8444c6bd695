//! Users, roles and permissions, and calls with a token. Authentication is off again at the end.

use anyhow::Result;
use etcd_client::{
    Client, GetOptions, LockOptions, Permission, RoleRevokePermissionOptions, Txn, TxnOp,
    UserAddOptions,
};

use super::locks::grant_leases;
use crate::cluster::Cluster;
use crate::recording::record;

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    add_users(&mut m1).await?;
    record!(m1.get("app/1", None));
    record!(m1.user_list());
    record!(m1.auth_client().authenticate("alice".into(), "wrong".into()));
    record!(m1.auth_client().authenticate("alice".into(), "secret".into()));

    let mut alice = cluster.client_of_user(1, "alice", "secret").await?;
    let mut root = cluster.client_of_user(1, "root", "secret").await?;
    use_permissions(&mut alice).await?;
    record!(root.role_revoke_permission("app", "app/", None));
    let prefix = RoleRevokePermissionOptions::new().with_prefix();
    record!(root.role_revoke_permission("app", "app/", Some(prefix)));
    record!(alice.get("app/1", None));
    record!(root.user_change_password("alice", "changed"));
    record!(alice.get("shared", None));
    let mut alice = cluster.client_of_user(2, "alice", "changed").await?;
    record!(alice.get("shared", None));
    record!(root.user_revoke_role("alice", "app"));
    record!(root.user_revoke_role("alice", "app"));
    record!(alice.get("shared", None));
    record!(root.role_delete("app"));
    record!(root.user_delete("alice"));
    record!(alice.get("shared", None));
    record!(root.user_delete("root"));
    record!(root.auth_disable());
    record!(m1.get("app/1", None));
    Ok(())
}

async fn add_users(m1: &mut Client) -> Result<()> {
    record!(m1.auth_client().authenticate("root".into(), "secret".into()));
    record!(m1.auth_enable());
    record!(m1.user_add("root", "secret", None));
    record!(m1.user_add("root", "again", None));
    record!(m1.user_add("", "secret", None));
    record!(m1.user_add("alice", "secret", None));
    record!(m1.user_add("keyless", "", Some(UserAddOptions::new().with_no_pwd())));
    record!(m1.auth_enable());
    record!(m1.role_add("app"));
    record!(m1.role_grant_permission("app", Permission::read_write("app/").with_prefix()));
    record!(m1.role_grant_permission("app", Permission::read("shared")));
    record!(m1.role_grant_permission("app", Permission::write("log/a").with_range_end("log/m")));
    record!(m1.role_grant_permission("app", Permission::read("zz").with_from_key()));
    record!(m1.role_grant_permission("missing", Permission::read("").with_all_keys()));
    record!(m1.role_get("app"));
    record!(m1.role_list());
    record!(m1.user_grant_role("alice", "app"));
    record!(m1.user_grant_role("root", "root"));
    record!(m1.user_get("alice"));
    record!(m1.user_list());
    record!(m1.auth_enable());
    Ok(())
}

async fn use_permissions(alice: &mut Client) -> Result<()> {
    record!(alice.put("app/1", "one", None));
    record!(alice.get("app/", Some(GetOptions::new().with_prefix())));
    record!(alice.get("app/", Some(GetOptions::new().with_from_key())));
    record!(alice.put("shared", "x", None));
    record!(alice.put("log/b", "x", None));
    record!(alice.get("log/b", None));
    record!(alice.txn(Txn::new().or_else([TxnOp::delete("shared", None)])));
    record!(alice.user_get("alice"));
    record!(alice.role_get("app"));
    record!(alice.role_add("mine"));
    grant_leases(alice, [0x71]).await?;
    let lease = || Some(LockOptions::new().with_lease(0x71));
    record!(alice.lock("app/door", lease()));
    record!(alice.unlock("app/door/71"));
    record!(alice.lock("door", lease()));
    record!(alice.campaign("app/chair", "alice", 0x71));
    record!(alice.leader("app/chair"));
    record!(alice.leader("chair"));
    record!(alice.lease_revoke(0x71));
    Ok(())
}
