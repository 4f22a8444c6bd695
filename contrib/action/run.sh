#!/usr/bin/env bash
# Runs `raft-lab run` with the inputs of action.yml, and ends with its exit code.
set -euo pipefail

# xargs reads quotes as a shell does, but expands and runs nothing.
words=$(printf '%s\n%s\n' "$INPUT_SCENARIOS" "$INPUT_OPTIONS" | xargs printf '%s\n')
mapfile -t arguments <<<"$words"
if [ -n "$INPUT_PROGRAM" ]; then
  arguments+=(-- sh -c "$INPUT_PROGRAM")
fi
exec raft-lab run --junit="$INPUT_JUNIT" "${arguments[@]}"
