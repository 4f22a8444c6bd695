"""Stores orders below orders/, and prints the result of each. Usage: orders.py naive|careful"""

import signal
import sys
import time

from gateway import Client


def store(client: Client, key: str, *, careful: bool) -> str:
    while True:
        try:
            client.create(key, "paid")
        except OSError:
            # A write without an answer may have happened. `create` is safe to repeat.
            if not careful:
                return "failed"
            time.sleep(0.2)
        else:
            return "paid"


def main(*, careful: bool) -> None:
    # SIGTERM must not come between a write and its line.
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    client = Client(timeout=1)
    number = 0
    while signal.SIGTERM not in signal.sigpending():
        number += 1
        key = f"orders/{number}"
        print(key, store(client, key, careful=careful))
        time.sleep(0.2)


if __name__ == "__main__":
    main(careful={"naive": False, "careful": True}[sys.argv[1]])
