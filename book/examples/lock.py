"""Takes a lock, waits for the key job, and writes a result. Usage: lock.py naive|careful"""

import contextlib
import os
import sys
import time

from gateway import Client, encode


def main(*, careful: bool) -> None:
    client = Client(timeout=60)
    revision = None
    while not revision:
        time.sleep(0.2)
        # A claim without an answer ends with its lease.
        with contextlib.suppress(OSError):
            lease = client.call("lease/grant", TTL=5)["ID"]
            revision = client.create("lock", "", lease)
    print("locked")
    while "kvs" not in client.call("kv/range", key=encode("job")):
        client.call("lease/keepalive", ID=lease)
        time.sleep(0.2)
    # A pause can follow any check of the lease. So the write itself must check the lock.
    is_mine = {"key": encode("lock"), "target": "CREATE", "create_revision": revision}
    put = {"request_put": {"key": encode("result"), "value": encode(os.environ["COPY"])}}
    answer = client.call("kv/txn", compare=[is_mine] if careful else [], success=[put])
    print("wrote the result" if answer.get("succeeded") else "the lock was lost")
    print("unlocked")
    if "TTL" in client.call("lease/keepalive", ID=lease):
        client.call("lease/revoke", ID=lease)


if __name__ == "__main__":
    main(careful={"naive": False, "careful": True}[sys.argv[1]])
