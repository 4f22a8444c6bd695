"""Calls aetcd with users and passwords, and takes its locks. Authentication is off at the end."""

import asyncio

import aetcd
from aetcd import rpc

from recording import Recorder, error_fields, events, line


async def connect(name, url, password):
    """Returns a client of a user, or records why there is none."""
    try:
        return await Recorder.connect(name, url, username=name, password=password)
    except aetcd.ClientError as error:
        line(f"connect({name}, {password})", error_fields(error))
        return None


async def locks(one, other):
    first, second = one.client.lock(b"app/door"), other.client.lock(b"app/door")
    line("first.acquire()", await first.acquire())
    line("second.acquire(timeout=0)", await second.acquire(timeout=0))
    line("second.release()", await second.release())
    line("first.release(), second.acquire()", await asyncio.gather(first.release(), second.acquire()))
    line("is_acquired()", [await first.is_acquired(), await second.is_acquired()])
    line("second.release()", await second.release())


async def users(m1, urls):
    await connect("root", urls[0], "secret")
    for name in ("root", "alice"):
        await m1.record("auth_stub.UserAdd", rpc.AuthUserAddRequest(name=name, password="secret"))
    await m1.record("auth_stub.RoleAdd", rpc.AuthRoleAddRequest(name="app"))
    permission = rpc.Permission(permType=rpc.Permission.READWRITE, key=b"app/", range_end=b"app0")
    await m1.record("auth_stub.RoleGrantPermission", rpc.AuthRoleGrantPermissionRequest(name="app", perm=permission))
    for user, role in [("root", "root"), ("alice", "app")]:
        await m1.record("auth_stub.UserGrantRole", rpc.AuthUserGrantRoleRequest(user=user, role=role))
    await m1.record("auth_stub.RoleGet", rpc.AuthRoleGetRequest(role="app"))
    await m1.record("auth_stub.UserGet", rpc.AuthUserGetRequest(name="alice"))
    await m1.record("auth_stub.UserList", rpc.AuthUserListRequest())
    await m1.record("auth_stub.RoleList", rpc.AuthRoleListRequest())
    await m1.record("auth_stub.AuthEnable", rpc.AuthEnableRequest())

    await m1.record("get", b"app/1")
    await connect("alice", urls[0], "wrong")
    alice = await connect("alice", urls[0], "secret")
    root = await connect("root", urls[1], "secret")
    watch = await alice.watch(b"app/1")
    await alice.record("put", b"app/1", b"one")
    await events(watch, "an event of app/1", 1)
    await watch.cancel()
    await alice.record("get_prefix", b"app/")
    await alice.record("get_all")
    await alice.record("put", b"private", b"x")
    await alice.record("delete", b"private")
    await alice.record("replace", b"private", b"x", b"y")
    await alice.record("lease", 600, 5001)
    await alice.record("put", b"app/leased", b"x", lease=5001)
    await root.record("put", b"private", b"x", lease=5001)
    await alice.record("revoke_lease", 5001)
    await root.record("revoke_lease", 5001)
    await locks(alice, root)

    as_root = {"metadata": root.client.metadata}
    await root.client.auth_stub.UserChangePassword(
        rpc.AuthUserChangePasswordRequest(name="alice", password="changed"), **as_root
    )
    await alice.record("get", b"app/1")
    await root.client.auth_stub.AuthDisable(rpc.AuthDisableRequest(), **as_root)
    await m1.record("get", b"app/1")
    for one in (alice, root):
        await one.client.close()
