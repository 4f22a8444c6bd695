"""Checks what a real program serves. Usage: serves.py traefik|coredns|patroni"""

import json
import os
import socket
import sys
import urllib.error
import urllib.request

KEY, VALUE = os.environ["KEY"], os.environ["VALUE"]


def get(port: int, path: str) -> str | None:
    """Returns the body of a page on loopback, or None for an error status."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://127.0.0.1:{port}/{path}", timeout=5) as response:
            return str(response.read().decode())
    except urllib.error.HTTPError:
        return None


def traefik() -> tuple[str, str]:
    page = get(15451, f"api/http/middlewares/{KEY.split('/')[3]}@etcd")
    return json.loads(page)["addPrefix"]["prefix"] if page else "", VALUE


def coredns() -> tuple[str, str]:
    labels = reversed(KEY.split("/")[2:])
    name = b"".join(bytes([len(label)]) + label.encode() for label in labels)
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(6)
        # One question for an A record.
        header, kind = bytes.fromhex("000101000001000000000000"), bytes.fromhex("0000010001")
        udp.sendto(header + name + kind, ("127.0.0.1", 15452))
        answer = udp.recv(512)
    # The code 3 means that the name does not exist.
    address = {0: socket.inet_ntoa(answer[-4:]), 3: ""}.get(answer[3] & 15, "an error")
    return address, json.loads(VALUE)["host"] if VALUE else ""


def patroni() -> tuple[str, str]:
    if os.environ["COPY"] == os.environ["LEADER"]:
        return "the leader", "the leader"
    status = json.loads(get(15460 + int(os.environ["COPY_NUMBER"]), "patroni") or "{}")
    is_primary = status.get("state") == "running" and status.get("role") in {"master", "primary"}
    return "a primary" if is_primary else "no primary", "no primary"


if __name__ == "__main__":
    served, expected = {"traefik": traefik, "coredns": coredns, "patroni": patroni}[sys.argv[1]]()
    print(f"it serves {served!r}")
    sys.exit(served != expected)
