"""Adds the revision of its lock to a file. Usage: ledger.py trusts_its_lock|fences"""

import contextlib
import os
import sys
import time
from pathlib import Path

from gateway import Client

WAY = sys.argv[1]
LEDGER = Path(os.environ["COPY_DIR"]).parent / "ledger"


def entries() -> list[int]:
    LEDGER.touch()
    return [int(line) for line in LEDGER.read_text().split()]


def main() -> None:
    client = Client(timeout=60)
    revision = None
    while not revision:
        time.sleep(0.2)
        with contextlib.suppress(OSError):
            revision = client.create("lock", "", client.call("lease/grant", TTL=8)["ID"])
    print("working")
    time.sleep(3)
    if WAY == "trusts_its_lock" or max(entries(), default=0) < int(revision):
        with LEDGER.open("a") as ledger:
            ledger.write(f"{revision}\n")


if __name__ == "__main__":
    main()
