#!/bin/bash
# The redis-cli test programs. test/programs/programs.ts describes the rules that they follow.
set -euo pipefail

# With -e, redis-cli exits with a non-zero code on an error reply.
cli() { redis-cli -e -p "$PORT" "$@"; }
scaled() { awk "BEGIN { printf \"%d\", $1 * $SCALE }"; }

case $1 in
  file-value)
    # A file of 20 MB is stored as one value, read back, and moved to another key by DUMP and RESTORE.
    seq "$(scaled 2600000)" | cli -x set export
    cli get export | cksum
    cli dump export | head -c -1 | cli -x restore export:copy 0
    cli get export:copy | cksum
    ;;
  pipe-and-scan)
    # A mass insertion of 300,000 keys, a scan of all keys, and the deletion of those that match a pattern.
    seq "$(scaled 300000)" | awk '{ printf "SET page:%d %0100d\r\n", $1, $1 }' | cli --pipe
    cli --scan | sort -u | cksum
    cli --scan --pattern 'page:*7' | sort -u | xargs redis-cli -e -p "$PORT" del | awk '{ sum += $1 } END { print sum }'
    cli dbsize
    ;;
  *)
    echo "no program $1" >&2
    exit 1
    ;;
esac
