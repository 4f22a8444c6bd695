#!/bin/sh
# The check for a program that writes its keys to a file.
test "$(sed -n "s|^$KEY=||p" "$COPY_DIR/served")" = "$VALUE"
