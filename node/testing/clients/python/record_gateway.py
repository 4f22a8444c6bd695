"""Calls the JSON gateway with the public client etcd3gw, over TLS, and records the responses.

    record_gateway.py CLIENT-URL x 5  PEER-URL x 5

RAFTLAB_CERTIFICATES names the directory with the certificates. If the client has no method for a
call, the program uses its method `post`. For the format of the recording, see `../src/main.rs`.
"""

import base64
import json
import os
import sys

import etcd3gw
from etcd3gw.exceptions import Etcd3Exception

from recording import TIMEOUT, ask, line, text


def connect(url, certificate):
    host, port = url.removeprefix("https://").rsplit(":", 1)
    folder = os.environ["RAFTLAB_CERTIFICATES"]
    client = etcd3gw.client(
        host=host,
        port=int(port),
        protocol="https",
        ca_cert=f"{folder}/ca.pem",
        cert_cert=f"{folder}/{certificate}.pem",
        cert_key=f"{folder}/{certificate}-key.pem",
        timeout=TIMEOUT,
    )
    # Otherwise variables such as REQUESTS_CA_BUNDLE replace the CA.
    client.session.trust_env = False
    return client


def record(call, action):
    """Records the result of `action` or its error; returns the result."""
    try:
        result = action()
    except Etcd3Exception as error:
        answer = {"raised": type(error).__name__, "reason": error.args}
        try:
            # Some builds of etcd repeat the message in a field `error`.
            body = json.loads(error.detail_text)
            answer.update(code=body["code"], message=body["message"])
        except json.JSONDecodeError:
            answer["text"] = error.detail_text
        line(call, answer)
        return None
    line(call, json.loads(json.dumps(result, default=text)))
    return result


def call(client, method, *arguments, **options):
    shown = [repr(argument) for argument in arguments] + [f"{name}={value!r}" for name, value in options.items()]
    return record(f"{method}({', '.join(shown)})", lambda: getattr(client, method)(*arguments, **options))


def post(client, path, **fields):
    """Posts a request. Values of the type `bytes` are sent in base 64."""
    body = json.loads(json.dumps(fields, default=lambda value: base64.b64encode(value).decode()))
    return record(f"post({path}, {body})", lambda: client.post(client.get_url(path), json=body))


def log_in(client, name):
    answer = client.post(client.get_url("/auth/authenticate"), json={"name": name, "password": "secret"})
    client.session.headers["Authorization"] = answer["token"]


def keys(m1, m2):
    call(m1, "put", "a", "1")
    call(m2, "get", "a")
    call(m1, "get", "a", metadata=True)
    call(m1, "get", "missing")
    call(m1, "get", "a", revision=1000)
    call(m1, "put", b"\xff\x00", b"\x80")
    call(m1, "put", "", "no key")
    call(m1, "create", "r/1", "x")
    call(m1, "create", "r/1", "y")
    call(m1, "create", "r/2", "y")
    call(m1, "replace", "a", "1", "2")
    call(m1, "replace", "a", "1", "3")
    call(m1, "get_prefix", "r/", sort_order="descend", sort_target="key")
    call(m1, "get_all")
    call(m1, "delete", "missing")
    call(m1, "delete_prefix", "r/")
    call(m1, "members")
    events, cancel = m2.watch_prefix("r/", start_revision=2, prev_kv=True)
    for _ in range(4):
        record("an event from the history", lambda: next(events))
    call(m1, "put", "r/3", "live")
    record("a new event", lambda: next(events))
    cancel()


def leases_and_locks(m1, m2):
    lease = m1.lease(600)
    ask(f"name {lease.id} lease")
    record("put with a lease", lambda: m1.put("leased", "x", lease))
    call(lease, "keys")
    call(lease, "refresh")
    record("0 < ttl() <= 600", lambda: 0 < lease.ttl() <= 600)
    call(lease, "revoke")
    call(lease, "revoke")
    call(m1, "get", "leased")
    first, second = m1.lock("door"), m2.lock("door")
    for lock, method in [(first, "acquire"), (second, "acquire"), (first, "is_acquired"), (first, "release")]:
        call(lock, method)
    call(second, "acquire")
    call(second, "release")


def server_locks_and_elections(m1):
    post(m1, "/lease/grant", ID=0x51, TTL=600)
    post(m1, "/lock/lock", name=b"door", lease=0x51)
    post(m1, "/lock/unlock", key=b"door/51")
    post(m1, "/election/leader", name=b"chair")
    leader = post(m1, "/election/campaign", name=b"chair", lease=0x51, value=b"one")["leader"]
    post(m1, "/election/proclaim", leader=leader, value=b"two")
    post(m1, "/election/leader", name=b"chair")
    post(m1, "/election/resign", leader=leader)


def users(m1, url):
    for name in ("root", "alice"):
        post(m1, "/auth/user/add", name=name, password="secret")
    post(m1, "/auth/role/add", name="app")
    post(m1, "/auth/role/grant", name="app", perm={"permType": "READWRITE", "key": b"app/", "range_end": b"app0"})
    post(m1, "/auth/user/grant", user="alice", role="app")
    post(m1, "/auth/user/grant", user="root", role="root")
    post(m1, "/auth/role/get", role="app")
    post(m1, "/auth/user/list")
    post(m1, "/auth/enable")
    call(m1, "get", "a")
    post(m1, "/auth/authenticate", name="alice", password="wrong")
    # The gateway never takes the name in a certificate as the user.
    call(connect(url, "root"), "get", "a")
    log_in(m1, "alice")
    call(m1, "put", "app/1", "one")
    call(m1, "get_prefix", "app/")
    call(m1, "get", "a")
    post(m1, "/auth/user/list")
    m1.session.headers["Authorization"] = "not a token"
    call(m1, "get", "app/1")
    del m1.session.headers["Authorization"]
    log_in(m1, "root")
    call(m1, "get", "a")
    post(m1, "/auth/disable")


def main():
    m1, m2 = (connect(url, "nameless") for url in sys.argv[1:3])
    keys(m1, m2)
    leases_and_locks(m1, m2)
    server_locks_and_elections(m1)
    users(m1, sys.argv[1])


main()
