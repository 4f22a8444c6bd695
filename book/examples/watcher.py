"""Follows the keys below config/ and prints them. Usage: watcher.py naive|careful"""

import sys
import time

from gateway import Client, Json, decode, encode

KEYS = {"key": encode("config/"), "range_end": encode("config0")}


def show(pair: Json) -> None:
    print(f"{decode(pair['key'])}={decode(pair.get('value', ''))}")


def main(*, careful: bool) -> None:
    # Silence can mean a dead connection, or a member without a leader. Try another member.
    client = Client(timeout=2) if careful else Client(None, fail_over=False, renew_token=False)
    revision = 0
    while True:
        try:
            # After a break, the last revision can be compacted, or lost in a restore.
            if careful or not revision:
                answer = client.call("kv/range", **KEYS)
                revision = int(answer["header"]["revision"])
                for pair in answer.get("kvs", []):
                    show(pair)
            request = {**KEYS, "start_revision": revision + 1}
            for answer in client.stream("watch", create_request=request):
                if answer.get("created"):
                    print(f"watching from revision {revision + 1}")
                for event in answer.get("events", []):
                    revision = int(event["kv"]["mod_revision"])
                    show(event["kv"])
        except OSError as error:
            print(error)
        time.sleep(0.3)


if __name__ == "__main__":
    main(careful={"naive": False, "careful": True}[sys.argv[1]])
