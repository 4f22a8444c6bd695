#!/bin/sh
# A check that fails if a copy has the file of a leader, and another copy leads.
test "$COPY" = "$LEADER" || test ! -e "$COPY_DIR/leads"
