#!/bin/bash
# Runs Redis's own Tcl test suite against a redis-server and against a cluster of three nodes, and lists the cases that only
# Redis passes. The cluster's table has 64 slots with one leader.
# The suite is not in this repository, so pass the path of an unpacked source tree of Redis 7.0 or 7.4.
# With 7.0, the redis-server is this machine's, and the table has no redisVersion.
# With 7.4, the redis-server is conda-forge's, and the table has redisVersion "7.4".
#
#   test/support/redis/run-redis-suite.sh SOURCE_TREE [FILE …]      e.g. … ~/redis-7.0.15 unit/type/zset
#
# NODE selects the node that the suite connects to: leader, follower or other. The default, other, has no replica of the table.
# CONSISTENT=1 makes the table consistent. All three nodes then hold it, and NODE is follower by default.
# OUT is the folder for the logs. The default is a new temporary folder.
# SERVERS selects the servers to test: "stock" (Redis), "ours", or by default both.
# RUN_SECONDS limits the time for each file. If a file is cut short, the next file gets a fresh server.
# The script needs tclsh, redis-server, and for 7.4 micromamba.
set -u
[ $# -ge 1 ] && [ -x "$1/runtest" ] || { echo "usage: $0 REDIS_SOURCE_TREE [FILE …]" >&2; exit 2; }
root=$(cd "$(dirname "$0")/../../.." && pwd)
version=$(sed -nE 's/^#define REDIS_VERSION "([0-9]+\.[0-9]+)\..*/\1/p' "$1/src/version.h")
case $version in
  7.0) ;;
  7.4)
    find='import(process.argv[1]).then(({ findRedisServer }) => console.log(findRedisServer("7.4")))'
    server=$("$root/node_modules/.bin/node" -e "$find" "$root/test/support/redis/redis-releases.ts" | tail -1)
    [ -x "$server" ] || { echo "cannot install redis-server 7.4" >&2; exit 1; }
    ;;
  *) echo "$1 is the tree of Redis ${version:-of no known version}: only 7.0 and 7.4 are supported" >&2; exit 2 ;;
esac
programs=$(dirname "${server:-$(command -v redis-server)}")
# Run a copy of the suite, because it writes into its own folder. Some tests run programs from src/, so link those there.
tree=$(mktemp -d)
cp -r "$1/runtest" "$1/tests" "$tree"; shift
mkdir "$tree/src"; ln -s "$programs/redis-cli" "$programs/redis-benchmark" "$tree/src"
OUT=${OUT:-$(mktemp -d)}
SERVERS=${SERVERS:-stock ours}
manifest=$tree/manifest.yaml
cp "$root/examples/quickstart.yaml" "$manifest"
[ "$version" = 7.4 ] || sed -i '/redisVersion/d' "$manifest"
if [ -n "${CONSISTENT:-}" ]; then
  [ "${NODE:=follower}" != other ] || { echo "every node holds a consistent table: NODE must be leader or follower" >&2; exit 2; }
  sed -i 's/^  tableName: default$/&\n  consistency: Consistent/' "$manifest"
fi
NODE=${NODE:-other}
# The suite sends one write at a time, and each write waits for a sync.
RUN_SECONDS=${RUN_SECONDS:-900}
TAGS="-slow -needs:debug -needs:repl -needs:save -needs:config-maxmemory -needs:config-resetstat -needs:pfdebug"
FILES=${*:-$(cd "$tree" && ./runtest --list-tests)}

# Prints the first of 50 consecutive ports that are currently free.
free_ports() {
  local base offset
  while :; do
    base=$((20000 + RANDOM % 200 * 50))
    for offset in $(seq 0 49); do (exec 3<> /dev/tcp/127.0.0.1/$((base + offset))) 2> /dev/null && continue 2; done
    echo $base; return
  done
}

# Prints the client port of NODE. CLUSTER SLOTS names the leader first and then its follower.
port_of_node() { # BASE
  local ports="$(($1 + 21)) $(($1 + 31)) $(($1 + 41))" holders
  holders=$(redis-cli -p $(($1 + 21)) cluster slots | grep -xE "${ports// /|}" | head -2)
  case $NODE in
    leader) echo "$holders" | head -1 ;;
    follower) echo "$holders" | tail -1 ;;
    *) printf '%s\n' $ports | grep -vxF "$holders" ;;
  esac
}

server_pid= directory= port=
start_server() { # KIND
  local base attempt log=$OUT/$1/server.log
  base=$(free_ports); directory=$(mktemp -d); port=$base
  if [ "$1" = stock ]; then
    "$programs/redis-server" --port "$base" --bind 127.0.0.1 --dir "$directory" --save "" --enable-debug-command yes > "$log" 2>&1 &
  else
    "$root/bin/pika" up -f "$manifest" --data-dir "$directory" --port-base "$base" > "$log" 2>&1 &
  fi
  server_pid=$!
  for attempt in $(seq 600); do
    if grep -qE '^ready|Ready to accept' "$log"; then
      [ "$1" = stock ] || port=$(port_of_node "$base")
      return 0
    fi
    sleep 0.1
  done
  echo "the $1 server does not start: see $log" >&2
  exit 1
}

stop_server() {
  [ -n "$server_pid" ] && { kill "$server_pid"; wait "$server_pid"; rm -rf "$directory"; } 2> /dev/null
  server_pid=
}
trap 'stop_server; rm -rf "$tree"' EXIT

# Succeeds if the log shows that the suite ran its test file to the end.
ended() { grep -q "The End" "$1.log" 2> /dev/null; }

run_file() { # KIND FILE: writes OUT/KIND/<file>.log, and the names of the passed cases to <file>.ok
  local log=$OUT/$1/${2//\//_}
  [ -n "$server_pid" ] || start_server "$1"
  (cd "$tree" && timeout "$RUN_SECONDS" ./runtest --host 127.0.0.1 --port "$port" --singledb --ignore-encoding \
    --ignore-digest --durable --tags "$TAGS" --single "$2") 2>&1 < /dev/null | sed -u 's/\x1b\[[0-9;]*m//g' > "$log.log"
  sed -nE 's/^\[ok\]: (.*) \([0-9]+ ms\)$/\1/p' "$log.log" | LC_ALL=C sort > "$log.ok"
  ended "$log" && [ "$(timeout 5 redis-cli -p "$port" ping 2> /dev/null)" = PONG ] || stop_server
}

for kind in $SERVERS; do
  mkdir -p "$OUT/$kind"
  for file in $FILES; do run_file "$kind" "$file"; done
  stop_server
done

count() { cat "$@" 2> /dev/null | grep -c .; }
all_stock=0 all_lost=0
printf '%-32s %6s %6s %6s\n' file stock ours lost
for file in $FILES; do
  name=${file//\//_}
  stock=$OUT/stock/$name ours=$OUT/ours/$name
  lost=$(LC_ALL=C comm -23 <(cat "$stock.ok" 2> /dev/null) <(cat "$ours.ok" 2> /dev/null))
  passed=$(count "$stock.ok") missing=$(printf %s "$lost" | count)
  all_stock=$((all_stock + passed)) all_lost=$((all_lost + missing))
  [ "$passed" -gt 0 ] && printf '%-32s %6s %6s %6s\n' "$file" "$passed" "$(count "$ours.ok")" "$missing"
  for kind in $SERVERS; do ended "$OUT/$kind/$name" || echo "    cut short: $kind, see $OUT/$kind/$name.log"; done
  [ -n "$lost" ] && printf '%s\n' "$lost" | sed 's/^/    only stock: /'
done
echo "of the $all_stock cases that stock passes, ours passes $((all_stock - all_lost)); logs: $OUT"
