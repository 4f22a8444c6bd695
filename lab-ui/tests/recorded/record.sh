#!/usr/bin/env bash
# Records the runs of real processes that the test `slow_motion` reads.
#
#   record.sh PATH-OF-RAFT-LAB [FOLDER]
set -euo pipefail
lab=$(realpath "$1")
folder=$(realpath "${2:-$(dirname "$0")}")
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cd "$work"

# Arguments: name, engine, members, writes a second, the fault.
record() {
  cat >run.toml <<TOML
title = "$1"
about = "A recording for the test of slow motion."
[cluster]
members = $3
[workload]
puts_per_second = $4
reads_per_second = 0
[[step]]
say = "The cluster works."
wait_until = "acked 2"
within = "20s"
[[step]]
say = "The fault."
do = ["$5"]
hold = "3s"
[checks]
election_safety = {}
TOML
  "$lab" run run.toml --engine "$2" --runs "$1" >/dev/null
  gzip -9 --no-name <"$1"/*/journal.postcard >"$folder/$1.postcard.gz"
}

for members in 3 5; do
  for rate in 5 30; do
    for fault in "crash leader" "isolate leader" "pause leader" "stop leader" "crash followers"; do
      record "${fault/ /-}-$members-members-$rate-writes" raft-node "$members" "$rate" "$fault"
    done
  done
done
record etcd-crash-leader etcd 3 5 "crash leader"
