#!/bin/sh
# Builds the fuzz targets and runs each for some time. Needs a C++ compiler.
#
#     lab-orchestrator/tools/fuzz/run.sh SECONDS [TARGET...]
#
# The targets are the modules in src. The inputs found so far stay in target/fuzz/corpus. An input
# that fails is saved in target/fuzz; give it to the target's program to repeat the failure.
set -eu
seconds=${1:?give the time for each target in seconds}
shift
cd "$(dirname "$0")/../../.."
[ $# -gt 0 ] || set -- gateway streams http2 certificates tokens rescue calls

# Test the versions that the member is built with.
cp Cargo.lock lab-orchestrator/tools/fuzz/programs/Cargo.lock
# With --target, build scripts and macros do not get the flags for coverage.
host=$(rustc --print host-tuple)
RUSTFLAGS="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
-Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
-Cllvm-args=-sanitizer-coverage-trace-compares" \
    cargo build --manifest-path lab-orchestrator/tools/fuzz/programs/Cargo.toml \
    --target "$host" --target-dir target/fuzz

for target in "$@"; do
    log=target/fuzz/$target.log
    mkdir -p "target/fuzz/corpus/$target"
    if "target/fuzz/$host/debug/$target" -max_total_time="$seconds" -timeout=20 \
        -artifact_prefix="target/fuzz/$target-" "target/fuzz/corpus/$target" >"$log" 2>&1; then
        echo "$target: no failure: $(tail -n 1 "$log")"
    else
        tail -n 40 "$log"
        echo "$target: failed; the whole output is in $log"
        exit 1
    fi
done
