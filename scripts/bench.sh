#!/usr/bin/env bash
# Compares a ring with baselines. A machine's speed varies over time, so all systems run at once and take turns under
# load. The output shows medians of the throughput, its ratio, the p99 latency and the busiest server's CPU time per
# operation, and the highest resident memory of a server at the end of a turn. docs/performance.md explains more.
#
# --workloads spreads 48 Redis clients over --servers servers (default 3), once for each of --stores. It accepts all, or
#   set get set16 get16 mixed counter session queue limiter leaderboard jobs
# and setget, in which each client reads its own write, and which "all" leaves out.
# The baselines are a primary with two replicas and a single server, if valkey-server or redis-server is installed.
# --tls encrypts the traffic within each ring and to its clients. The Redis port uses TLS only on a non-loopback
# address, so it then listens on all interfaces, and requires a token. The defaults are five rounds of 1.5 seconds.
# --clients and --value-bytes change the number of clients and the size of values (default 100). --at-owner connects all
# clients to the owner of a single-shard database, as Sentinel does. --cluster replaces the baselines with a cluster of
# three shards with two replicas each, for the workloads from set to counter.
#
# --rows uses other load generators. A row is WHAT:OP:CLIENTS, or WHAT:OP:CLIENTS:N for Redis pipelines of N commands.
# WHAT is one of
#   memory, pebble     the Go client (chord bench: put, get), with the ring in memory or syncing writes to disk
#   redis, memcached   the Redis port (redis-benchmark) or memcached port (memcaslap) of the first server: set, get
# followed by the number of servers, as in redis1. The default is three. Consecutive rows with the same WHAT share their
# servers. The baselines are
#   memory             a bare gRPC echo within one process, with 64 callers
#   pebble             as many etcd members as servers, under etcd's load generator; tools/etcd builds both
#   redis, memcached   one redis-server or memcached without persistence, if it is installed (memcaslap is in Debian's
#                      libmemcached-tools)
# --tls also compares an encrypted ring with the plaintext one, for the Go client. memcaslap and the echo report no p99.
#
# --scale measures more servers, more data or more clients. docs/internals/benchmarks.md describes its rows:
#   servers idle data data96 overwrite restart listing load pipelines fanout clients footprint single transactions
# Each row has its own number of keys and length of a turn, and --settle defaults to 10.
#
# Options for all modes:
#   --build BUILD      measure this build instead of the working tree: a commit, or a directory with chordd and chord
#   --against BUILD    add this build as a baseline
#   --chord-only       omit all other baselines
#   --keys N           number of keys for the workloads and the Go client (default 100000); they are written first
#   --settle SECONDS   minimum age of a ring before writes are measured (default 65). For a minute after a server
#                      becomes the owner of a key range, writes cost more, because they may be retries.
set -euo pipefail
export LC_ALL=C # decimal points
unset CHORD_CONTEXT

usage() {
  echo "usage: scripts/bench.sh [--workloads 'NAME ...' [--stores 'memory pebble'] [--servers N] | --rows 'ROW ...']"
  echo "         [--scale 'ROW ...'] [--clients N] [--value-bytes N] [--at-owner | --cluster]"
  echo "         [--build BUILD] [--against BUILD] [--chord-only] [--tls] [--keys N]"
  echo "         [--duration SECONDS] [--rounds N] [--settle SECONDS] [--port P]"
}

duration='' rounds='' against='' tls='' port=7400 rows='' workloads='' stores=''
build='' servers='' peers=yes keys='' settle='' scale='' clients='' value_bytes='' at_owner='' cluster=''
all_rows='memory:put:64 memory:get:64 memory:put:1024 memory:get:1024 pebble:put:64 pebble:get:64
  redis:set:64 redis:get:64 redis:set:64:16 redis:get:64:16 redis1:set:64 redis1:get:64 redis1:set:64:16 redis1:get:64:16
  memcached:set:64 memcached:get:64 memcached1:set:64 memcached1:get:64'
while [ $# -gt 0 ]; do
  case $1 in
    --duration) duration=$2; shift 2 ;;
    --rounds) rounds=$2; shift 2 ;;
    --rows) rows=$2; shift 2 ;;
    --workloads) workloads=$2; shift 2 ;;
    --scale) scale=$2; shift 2 ;;
    --stores) stores=$2; shift 2 ;;
    --against) against=$2; shift 2 ;;
    --build) build=$2; shift 2 ;;
    --servers) servers=$2; shift 2 ;;
    --clients) clients=$2; shift 2 ;;
    --value-bytes) value_bytes=$2; shift 2 ;;
    --at-owner) at_owner=yes; shift ;;
    --cluster) cluster=yes; shift ;;
    --keys) keys=$2; shift 2 ;;
    --settle) settle=$2; shift 2 ;;
    --chord-only) peers=''; shift ;;
    --tls) tls=yes; shift ;;
    --port) port=$2; shift 2 ;;
    -h | --help) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
  esac
done
refuse() { echo "$1" >&2; exit 2; }
given_keys=$keys
if [ -n "$scale" ]; then
  [ -z "$rows$workloads$stores$servers$clients$value_bytes$at_owner$cluster$tls" ] ||
    refuse "--scale cannot be combined with --rows, --workloads or their options"
  for row in $scale; do
    [[ $row =~ ^(servers|idle|data|data96|overwrite|restart|listing|load|pipelines|fanout|clients|footprint|single|transactions)$ ]] || refuse "no such row: $row"
  done
  : "${rounds:=5}" "${settle:=10}"
elif [ -n "$workloads" ]; then
  [ -z "$rows" ] || refuse "--workloads cannot be combined with --rows"
  : "${duration:=1.5}" "${rounds:=5}" "${stores:=memory pebble}" "${servers:=3}"
  [[ $stores =~ ^(memory|pebble|memory\ pebble|pebble\ memory)$ ]] || refuse "--stores must be memory, pebble or both"
  [[ $servers =~ ^[1-9]$ ]] || refuse "--servers must be between 1 and 9"
  [[ -z $cluster || $workloads =~ ^((set|get|set16|get16|mixed|counter)( |$))+$ ]] || refuse "--cluster needs workloads from set to counter"
else
  [ -z "$stores$servers$clients$value_bytes$at_owner$cluster" ] ||
    refuse "--stores, --servers, --clients, --value-bytes, --at-owner and --cluster require --workloads"
  : "${duration:=15}" "${rounds:=1}" "${rows:=$all_rows}"
fi
: "${keys:=100000}" "${settle:=65}"
[[ $keys =~ ^[1-9][0-9]*$ && $rounds =~ ^[1-9][0-9]*$ ]] || refuse "--keys and --rounds must be positive integers"
[[ $settle =~ ^(0|[1-9][0-9]*)$ ]] || refuse "--settle must be a number of seconds"
known='^((memory|pebble)[1-9]?:(put|get)|memcached[1-9]?:(set|get)|redis[1-9]?:(set|get)(:[0-9]+)?):[0-9]+$'
for row in $rows; do
  [[ $row =~ $known ]] || refuse "no such row: $row"
done

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
dir=$(mktemp -d)
pids=()
stop() {
  kill -9 "${pids[@]}" 2>/dev/null || true
  wait "${pids[@]}" 2>/dev/null || true # the ports are free then
  pids=()
  rm -rf "$dir/data"
}
cleanup() {
  stop
  rm -rf "$dir"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# provide SIDE BUILD puts chordd and chord into $dir/SIDE-bin. An empty BUILD is the working tree.
provide() {
  if [ -z "$2" ]; then
    go -C "$root" build -o "$dir/$1-bin/" ./cmd/chordd ./cmd/chord
  elif [ -d "$2" ]; then
    mkdir "$dir/$1-bin" && cp "$2/chordd" "$2/chord" "$dir/$1-bin/"
  else
    git -C "$root" rev-parse --quiet --verify "$2^{commit}" >/dev/null || refuse "$2 is neither a directory nor a commit"
    mkdir "$dir/$1" && git -C "$root" archive "$2" | tar -x -C "$dir/$1"
    go -C "$dir/$1" build -trimpath -o "$dir/$1-bin/" ./cmd/chordd ./cmd/chord # cached for the next $dir
  fi
}

if [ -n "$workloads$scale" ]; then go -C "$root/tools" build -o "$dir/workloads" ./workloads; fi
if [ -n "$workloads" ]; then
  generator=("$dir/workloads" -rounds "$rounds" -duration "${duration}s" -keys "$keys"
    -clients "${clients:-48}" -value-bytes "${value_bytes:-100}")
  read -ra names <<<"$workloads"
  "${generator[@]}" -check "${names[@]}"
fi
provide new "$build"
if [ -n "$against" ]; then provide old "$against"; fi
if [ -n "$tls" ]; then
  ln -s new-bin "$dir/tls-bin"
  (umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$dir/secret")
fi
# What memcaslap sends: keys of 16 bytes, values of 100, sets (0) and gets (1). It gets only what it has set.
printf 'key\n16 16 1\nvalue\n100 100 1\ncmd\n0 1\n' >"$dir/memcaslap-set"
printf 'key\n16 16 1\nvalue\n100 100 1\ncmd\n0 0.001\n1 0.999\n' >"$dir/memcaslap-get"

# The sides of a comparison are rings (new, old, tls) and other systems. Each server has ten ports, and the first is for
# Redis, memcached or etcd clients.
declare -A ports     # the first port of each running side
declare -A side_pids # its servers
declare -A speed p99 # at its last measurement, in operations per second and milliseconds
declare -A cpu rss   # of its busiest server, in microseconds per operation, and of its largest server, in MiB
free_port=$port seed=0

# reserve SIDE SERVERS assigns ports to a side.
reserve() { ports[$1]=$free_port free_port=$((free_port + 10 * $2)); }

# addresses SIDE OFFSET [SCHEME] lists one port of each server of a side.
addresses() { seq -s , -f "${3-}127.0.0.1:%.0f" $((ports[$1] + $2)) 10 $((ports[$1] + 10 * processes - 1)); }

encrypted() { [[ $1 = tls || -n $tls && -n $workloads ]]; }

# client SIDE sets $chord to the command line of a ring's client.
client() {
  chord=("$dir/$1-bin/chord")
  if encrypted "$1"; then chord+=(--context "$dir/secret"); fi
}

listens() { (: <>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# serve PORT COMMAND... starts a server, and waits until it listens there.
serve() {
  if listens "$1"; then echo "port $1 is taken: choose other ports with --port" >&2; exit 1; fi
  "${@:2}" >"$dir/log-$1" 2>&1 &
  pids+=($!)
  until listens "$1"; do
    kill -0 $! 2>/dev/null || { tail "$dir/log-$1" >&2; exit 1; }
    sleep 0.1
  done
}

# ring SIDE starts its servers, and sets $steady to the time from which writes may be measured.
ring() {
  reserve "$1" "$processes"
  client "$1"
  local first=${ports[$1]} p args host=127.0.0.1
  if encrypted "$1"; then host=0.0.0.0; fi
  for ((p = first; p < first + 10 * processes; p += 10)); do
    args=(--listen "127.0.0.1:$((p + 1))" --admin "127.0.0.1:$((p + 3))" --data "$dir/data/$p")
    case $what in
      redis) args+=(--store memory --resp "127.0.0.1:$p") ;;
      memcached) args+=(--store memory --memcached "127.0.0.1:$p") ;;
      *) args+=(--store "$what") ;;
    esac
    if [ -n "$workloads" ]; then args+=("--resp${at_owner:+-single}" "$host:$p"); fi
    if [ "$p" -gt "$first" ]; then args+=(--join "127.0.0.1:$((first + 1))"); fi
    if encrypted "$1"; then args+=(--tls on --secret-file "$dir/secret"); fi
    serve $((p + 1)) "$dir/$1-bin/chordd" "${args[@]}"
    until "${chord[@]}" status --check -q --server "127.0.0.1:$((p + 1))" >/dev/null 2>&1; do
      kill -0 "${pids[-1]}" # or it has ended
      sleep 0.1
    done
  done
  if [ "$processes" -gt 1 ]; then steady=$((SECONDS + settle)); fi
}

# etcd_cluster starts the members, and writes the key that etcd's load generator reads. It can read only one.
etcd_cluster() {
  reserve etcd "$processes"
  local p members=''
  for p in $(addresses etcd 1 | tr , ' '); do members+=",${p#*:}=http://$p"; done
  for ((p = ports[etcd]; p < free_port; p += 10)); do
    serve $((p + 1)) "$dir/etcd/server" --name $((p + 1)) --data-dir "$dir/data/$p" --initial-cluster "${members#,}" \
      --listen-client-urls "http://127.0.0.1:$p" --advertise-client-urls "http://127.0.0.1:$p" \
      --listen-peer-urls "http://127.0.0.1:$((p + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((p + 1))"
  done
  load curl --silent --show-error --fail --noproxy '*' --max-time 30 --retry 10 --retry-all-errors \
    --data "{\"key\": \"$(printf key | base64)\", \"value\": \"$(printf %0100d 0 | base64 | tr -d '\n')\"}" \
    "http://127.0.0.1:${ports[etcd]}/v3/kv/put"
}

# start SIDE starts the servers of a row.
start() {
  local before=${#pids[@]} p=$free_port
  case $1 in
    echo) [ -e "$dir/rpc.test" ] || go -C "$root" test -c -o "$dir/rpc.test" ./rpc ;;
    redis) reserve redis 1 && serve "$p" redis-server --bind 127.0.0.1 --port "$p" --save '' --dir "$dir" ;;
    memcached) reserve memcached 1 && serve "$p" memcached -l 127.0.0.1 -p "$p" -u root ;; # only root needs a user
    etcd) etcd_cluster ;;
    *) ring "$1" ;;
  esac
  side_pids[$1]=${pids[*]:before}
}

await_steady() { if [ "$SECONDS" -lt "$steady" ]; then sleep $((steady - SECONDS)); fi; }

# fill SIDE writes the keys that its rows use.
fill() {
  client "$1"
  case $1:$what in
    echo:* | etcd:* | *:memcached) ;;
    *:redis) load redis-benchmark -h 127.0.0.1 -p "${ports[$1]}" -d 100 -r 10000 -t set -P 16 -n 100000 ;;
    *) load "${chord[@]}" bench get --keys "$keys" --clients 2048 --warmup 0s --duration 0.1s --no-progress --server "$(addresses "$1" 1)" ;;
  esac
}

fail() { tail "$dir/out" "$dir/log" >&2; echo "$row: failed: $*" >&2; exit 1; }

# load COMMAND... runs a load program, and leaves what it prints in $dir/out.
load() {
  "$@" >"$dir/out" 2>"$dir/log" & # for a program in the foreground a signal would have to wait
  pids+=($!)
  wait $! || fail "$*"
  unset 'pids[-1]'
}

# consumed SIDE prints the CPU ticks and resident pages of each of its servers, on Linux.
consumed() {
  local pid
  for pid in ${side_pids[$1]}; do awk '{ print $14 + $15, $24 }' "/proc/$pid/stat" 2>/dev/null || true; done
}

# measure SIDE SECONDS loads a side, and sets its figures. Some load generators need a number of operations instead of a
# duration.
measure() {
  local p=${ports[$1]-} number command before seconds=$2
  before=$(consumed "$1")
  number=$(awk -v speed="${speed[$1]}" -v seconds="$2" 'BEGIN { print int(speed * seconds) + 1 }')
  p99[$1]=0
  case $1:$what in
    echo:*)
      load "$dir/rpc.test" -test.run xxx -test.bench Gather/unary/callers=64 -test.benchtime "$2s"
      speed[$1]=$(awk '{ for (i = 2; i <= NF; i++) if ($i == "calls/s") print $(i - 1) }' "$dir/out")
      ;;
    etcd:*)
      command=("$dir/etcd/benchmark" --endpoints "$(addresses etcd 0)" --conns $((3 * processes)) --clients "$clients")
      if [ "$op" = put ]; then
        load "${command[@]}" put --key-size 16 --key-space-size "$keys" --val-size 100 --total "$number"
      else
        load "${command[@]}" range key --total "$number"
      fi
      speed[$1]=$(awk '/Requests\/sec/ { n = $2 } /Error distribution/ { n = "" } END { print n }' "$dir/out")
      seconds=''
      p99[$1]=$(awk '$1 == "99%" { print 1000 * $3 }' "$dir/out")
      ;;
    *:redis)
      command=(redis-benchmark -h 127.0.0.1 -p "$p" -c "$clients" -d 100 -r 10000 --csv)
      load "${command[@]}" -t "$op" -P "${at_once:-1}" -n "$number"
      speed[$1]=$(awk -F '"' 'END { print $4 }' "$dir/out")
      seconds=''
      p99[$1]=$(awk -F '"' 'END { print $14 }' "$dir/out")
      ;;
    *:memcached)
      load memcaslap -s "127.0.0.1:$p" -T 1 -c "$clients" -t "$2s" -w 1k -F "$dir/memcaslap-$op"
      # It counts refused sets, too, whose replies are longer than the 8 bytes of STORED.
      speed[$1]=$(awk '{ n[$1] = $2 } /TPS:/ && (n["cmd_get:"] ? !n["get_misses:"] : n["read_bytes:"] <= 8 * n["cmd_set:"]) { print $7 }' "$dir/out")
      ;;
    *)
      client "$1"
      # With the same seed, each turn would find the previous turn's keys in the cache.
      load "${chord[@]}" bench "$op" --clients "$clients" --keys "$keys" --seed $((++seed)) --preload=false --warmup 0s \
        --duration "$2s" --no-progress -o json --server "$(addresses "$1" 1)"
      speed[$1]=$(grep -oE '"ops_per_second": ?[0-9.]+' "$dir/out" | grep -oE '[0-9.]+$')
      p99[$1]=$(grep -oE '"p99": ?[0-9]+' "$dir/out" | awk -F : '{ print $2 / 1e6; exit }')
      ;;
  esac
  if [ -z "${speed[$1]}" ]; then fail "$1 reported errors"; fi
  read -r "cpu[$1]" "rss[$1]" < <(paste -d ' ' <(echo "$before") <(consumed "$1") |
    awk -v number="$number" -v speed="${speed[$1]}" -v seconds="$seconds" -v page="$(getconf PAGESIZE)" '
      $3 - $1 > ticks { ticks = $3 - $1 }
      $4 > pages { pages = $4 }
      END { print ticks * 10000 / (seconds ? speed * seconds : number), pages * page / 1048576 }')
}

installed() { command -v "$1" >/dev/null || { echo "$row: $1 is not installed" >&2; return 1; }; }

# at QUANTILE COLUMN prints the lowest (0), the median (0.5) or the highest (1) figure of a pair.
at() { cut -d ' ' -f "$2" "$dir/data/$pair" | sort -g | awk -v q="$1" '{ v[NR] = $1 } END { i = (NR - 1) * q + 1; print (v[int(i)] + v[int(i + 0.5)]) / 2 }'; }

# figure QUANTILE COLUMN is like at, but prints "-" for a figure that was not measured.
figure() { at "$@" | awk '{ if ($1 > 0) printf "%.1f", $1; else printf "-" }'; }

# valkey PROGRAM PORT [FLAG...] starts a Valkey or Redis server. On disk, it syncs every write.
valkey() {
  mkdir -p "$dir/data/$2"
  local args=(--bind 127.0.0.1 --port "$2" --save '' --dir "$dir/data/$2" --repl-diskless-sync-delay 0 "${@:3}")
  if [ "$what" = pebble ]; then args+=(--appendonly yes --appendfsync always); fi
  serve "$2" "$1" "${args[@]}"
}

# await_replicas PORT REPLICAS waits until so many replicas are connected to a primary.
await_replicas() {
  local reply=''
  for _ in $(seq 300); do
    { printf 'WAIT %d 100\r\n' "$2" >&3 && read -r reply <&3; } 3<>"/dev/tcp/127.0.0.1/$1"
    if [ "$reply" = ":$2"$'\r' ]; then return; fi
    sleep 0.1
  done
  echo "the replicas of port $1 did not connect: $reply" >&2
  exit 1
}

# primary PROGRAM REPLICAS starts a primary with replicas.
primary() {
  reserve primary 1
  local first=${ports[primary]} p
  valkey "$1" "$first"
  for ((p = first + 1; p <= first + $2; p++)); do valkey "$1" "$p" --replicaof 127.0.0.1 "$first"; done
  await_replicas "$first" "$2"
}

# shards PROGRAM starts a cluster of nine servers, of which the first three become the primaries.
shards() {
  reserve shards 9
  local processes=9 addr
  for addr in $(addresses shards 0 | tr , ' '); do valkey "$1" "${addr#*:}" --cluster-enabled yes --cluster-port $((${addr#*:} + 1)); done
  # shellcheck disable=SC2046
  load "${1%-server}-cli" --cluster create $(addresses shards 0 | tr , ' ') --cluster-replicas 2 --cluster-yes
  processes=3
  for addr in $(addresses shards 0 | tr , ' '); do await_replicas "${addr#*:}" 2; done
  sleep 3 # a new primary refuses commands for two seconds
}

# redis_addresses SIDE SCHEME lists the addresses that the clients of a workload connect to.
redis_addresses() {
  if [ -z "$at_owner" ]; then
    addresses "$1" 0 "$2"
    return
  fi
  local owner tag=db16.151 # of the first single-shard database; see internal/dataformat/keyspace
  client "$1"
  owner=$("${chord[@]}" lookup "$tag" -o json --server "$(addresses "$1" 1)" | grep -oE '"owner":[^}]*' | grep -oE '[0-9]+"$')
  echo "${2}127.0.0.1:$((${owner%\"} - 1))"
}

# compare_workloads prints one table for each store. The servers of both stores start together, so that they share the
# wait of --settle.
compare_workloads() {
  local peer='' name side after system flags scheme=${tls:+rediss://}
  local -A systems # the values of the generator's -system flags for each store, one per line
  if [ -n "$peers" ]; then
    peer=$(command -v valkey-server || command -v redis-server) || echo "neither valkey-server nor redis-server is installed" >&2
  fi
  if [ -n "$tls" ]; then
    "$dir/new-bin/chordd" authority --secret-file "$dir/secret" >"$dir/ring.pem"
    generator=(env "CHORD_TOKEN=$("$dir/new-bin/chordd" token --secret-file "$dir/secret" --for client:bench --all --ttl 24h 2>/dev/null)"
      "${generator[@]}" -authority "$dir/ring.pem")
  fi
  processes=$servers steady=0 name=$(basename "$peer" -server)
  for what in $stores; do
    for side in new ${against:+old}; do
      ring "$side"
      systems[$what]+="$side;$(redis_addresses "$side" "$scheme");${pids[*]: -processes}"$'\n'
    done
    [ -n "$peer" ] || continue
    if [ "$what" = memory ]; then after='WAIT 1 0'; else after='WAITAOF 1 1 0'; fi
    if [ "$what" = pebble ] && [[ $("$peer" --version) =~ \ v=([1-6]|7\.[01])\. ]]; then
      echo "pebble: $peer is older than 7.2 and lacks WAITAOF" >&2
    elif [ -n "$cluster" ]; then
      shards "$peer"
      systems[$what]+="$name-cluster;cluster://$(processes=3 addresses shards 0);${pids[*]: -9};$after"$'\n'
      continue
    else
      primary "$peer" 2
      systems[$what]+="$name;127.0.0.1:${ports[primary]};${pids[*]: -3};$after"$'\n'
    fi
    primary "$peer" 0
    systems[$what]+="$name-single;127.0.0.1:${ports[primary]};${pids[-1]}"$'\n'
  done
  if [[ ${names[*]} =~ ^(get(16)?\ ?)+$ ]]; then steady=0; fi
  for what in $stores; do
    row=$what flags=(-warmup "$((steady > SECONDS ? steady - SECONDS : 0))s")
    while read -r system; do flags+=(-system "$system"); done < <(printf %s "${systems[$what]}")
    load "${generator[@]}" "${flags[@]}" "${names[@]}"
    echo "store: $what; ratio: ops/s of new, divided by ops/s of the line's system"
    cat "$dir/out"
  done
}

if [ -n "$workloads" ]; then
  compare_workloads
  exit
fi
if [ -n "$scale" ]; then
  # shellcheck source=scripts/bench-scale.sh
  source "$root/scripts/bench-scale.sh"
  exit
fi

# start_row replaces the running servers with those of a row, and sets the pairs of sides to compare: BASELINE:OURS.
start_row() {
  stop
  mkdir "$dir/data"
  pairs=() sides=() side_pids=() free_port=$port steady=0
  case $what in
    redis) installed redis-benchmark || return 0 ;;
    memcached) installed memcaslap || return 0 ;;
  esac
  case ${peers:+$what} in
    memory) pairs+=(echo:new) ;;
    pebble)
      if installed curl && go -C "$root/tools/etcd" build -o "$dir/etcd/" tool; then pairs+=(etcd:new); else echo "$row: cannot run etcd" >&2; fi
      ;;
    redis | memcached) if installed "${what/redis/redis-server}"; then pairs+=("$what:new"); fi ;;
  esac
  if [ -n "$against" ]; then pairs+=(old:new); fi
  if [ -n "$tls" ] && [[ $what = memory || $what = pebble ]]; then pairs+=(new:tls); fi
  if [ ${#pairs[@]} = 0 ]; then echo "$row: there is no baseline" >&2; fi
  for side in ${pairs[*]//:/ }; do
    if [ -z "${side_pids[$side]+started}" ]; then
      start "$side"
      sides+=("$side")
    fi
  done
  # In a young ring, a second replica looks up each key that is written, and so caches keys that it will not read. That
  # matters only if the keys do not all fit into the cache.
  if [ "$what" = pebble ] && [ "$keys" -gt 100000 ]; then await_steady; fi
  for side in "${sides[@]}"; do fill "$side"; done
}

# compare_row prints one line for each pair.
compare_row() {
  for side in "${sides[@]}"; do # warm up, and learn how many operations fit into a turn
    speed[$side]=5000
    measure "$side" 1
    measure "$side" 1
  done
  if [ "$op" != get ]; then await_steady; fi
  for ((round = 0; round < rounds; round++)); do
    # The order rotates, because a system's background work can slow down the system that runs next.
    for turn in "${!sides[@]}"; do measure "${sides[(round + turn) % ${#sides[@]}]}" "$duration"; done
    for pair in "${pairs[@]}"; do
      theirs=${pair%:*} ours=${pair#*:}
      awk -v a="${speed[$ours]}" -v b="${speed[$theirs]}" \
        -v rest="${p99[$ours]:-0} ${p99[$theirs]:-0} ${cpu[$ours]} ${cpu[$theirs]} ${rss[$ours]} ${rss[$theirs]}" \
        'BEGIN { print a / b, a, b, rest }' >>"$dir/data/$pair"
    done
  done
  for pair in "${pairs[@]}"; do
    printf '%-18s %-5s %-9s %6.2f  %.2f to %-6.2f %9.0f %9.0f %13s %13s %15s\n' "$row" "${pair#*:}" "${pair%:*}" \
      "$(at 0.5 1)" "$(at 0 1)" "$(at 1 1)" "$(at 0.5 2)" "$(at 0.5 3)" \
      "$(figure 0.5 4)/$(figure 0.5 5)" "$(figure 0.5 6)/$(figure 0.5 7)" "$(figure 1 8)/$(figure 1 9)"
    rm "$dir/data/$pair"
  done
}

printf '%-18s %-5s %-9s %6s  %-14s %9s %9s %13s %13s %15s\n' row ours theirs ratio range ours/s theirs/s p99-ms cpu-us/op rss-MiB
running=''
for row in $rows; do
  IFS=: read -r what op clients at_once <<<"$row"
  processes=${what##*[a-z]}
  what=${what%"$processes"} processes=${processes:-3}
  if [ "$running" != "$what$processes" ]; then start_row; fi
  running=$what$processes
  if [ ${#pairs[@]} -gt 0 ]; then compare_row; fi
done
