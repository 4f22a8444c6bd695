#!/bin/sh
# Prints the words of all situations, and never connects.
while sleep 1; do
  printf '%s\n' leading following locked wrote unlocked 'orders/1 paid'
  printf 'config/colour=%s\n' black white green yellow purple
done
