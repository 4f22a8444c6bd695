"""Leads while it has a key with a lease. Usage: election.py naive|careful"""

import contextlib
import sys
import time

from gateway import Client

TTL = 6


def lead(client: Client, lease: str, renewed: float, *, careful: bool) -> None:
    # Without an answer the lease can expire. Resign before that, by the own clock.
    while not careful or time.monotonic() - renewed < TTL / 3:
        sent = time.monotonic()
        try:
            if "TTL" not in client.call("lease/keepalive", ID=lease):
                return
            renewed = sent
        except OSError as error:
            print(error)
        time.sleep(0.3)


def main(*, careful: bool) -> None:
    client = Client(timeout=1)
    while True:
        with contextlib.suppress(OSError):
            sent = time.monotonic()
            lease = client.call("lease/grant", TTL=TTL)["ID"]
            if client.create("leader", "", lease):
                print("leading")
                lead(client, lease, sent, careful=careful)
                print("following")
        time.sleep(0.3)


if __name__ == "__main__":
    main(careful={"naive": False, "careful": True}[sys.argv[1]])
