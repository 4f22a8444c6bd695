#!/bin/sh
# The check for ledger.py: no former holder has written after a later one.
exec sort -n -c "$COPY_DIR/../ledger"
