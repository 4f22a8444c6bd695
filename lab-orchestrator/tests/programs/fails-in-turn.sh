#!/bin/sh
# A check that fails each third time, like a service that asks a dead member in turn.
echo >>"$COPY_DIR/runs"
test $(($(wc -l <"$COPY_DIR/runs") % 3)) != 0
