#!/usr/bin/env bash
# Compares the throughput of a ring with a baseline. Each output line has the ratio of operations per second, and the
# throughput and p99 latency of both sides.
#
# A row is WHAT:OP:CLIENTS, or WHAT:OP:CLIENTS:N for Redis pipelines of N commands. WHAT is one of
#   memory, pebble     the Go client (chord bench: put, get), with the ring in memory or syncing writes to disk
#   redis, memcached   the Redis port (redis-benchmark) or memcached port (memcaslap) of the first server: set, get
# followed by the number of servers, as in redis1. The default is three.
#
# The baselines are
#   memory             a bare gRPC echo within one process, with 64 callers
#   pebble             one etcd member under its own load generator; tools/etcd builds both
#   redis, memcached   one redis-server or memcached without persistence, if it is installed (memcaslap is in Debian's
#                      libmemcached-tools)
# --against COMMIT adds the build of that commit as a baseline. --tls also compares an encrypted ring with the plaintext
# one, for the Go client. A machine's speed varies over time, so all servers of a row run at once, and each round
# measures the ring directly after its baseline. The output shows medians. memcaslap and the echo report no p99.
#
# --workloads measures application workloads instead of rows: all, or some of
#   set get set16 get16 counter session queue limiter leaderboard jobs
# 48 Redis clients are spread over three servers, once for each of --stores. The baselines are --against COMMIT and, if
# valkey-server or redis-server is installed, a primary with two replicas. The defaults are five rounds of 1.5 seconds.
# docs/performance.md explains the workloads and the output.
set -euo pipefail
export LC_ALL=C # decimal points
unset CHORD_CONTEXT

usage() {
  echo "usage: scripts/bench.sh [--duration SECONDS] [--rounds N] [--against COMMIT] [--port P]"
  echo "         [--rows 'WHAT:OP:CLIENTS[:N] ...'] [--tls] | --workloads 'NAME ...' [--stores 'memory pebble']"
}

duration='' rounds='' against='' tls='' port=7400 rows='' workloads='' stores=''
all_rows='memory:put:64 memory:get:64 memory:put:1024 memory:get:1024 pebble:put:64 pebble:get:64
  redis:set:64 redis:get:64 redis:set:64:16 redis:get:64:16 redis1:set:64 redis1:get:64 redis1:set:64:16 redis1:get:64:16
  memcached:set:64 memcached:get:64 memcached1:set:64 memcached1:get:64'
while [ $# -gt 0 ]; do
  case $1 in
    --duration) duration=$2; shift 2 ;;
    --rounds) rounds=$2; shift 2 ;;
    --rows) rows=$2; shift 2 ;;
    --workloads) workloads=$2; shift 2 ;;
    --stores) stores=$2; shift 2 ;;
    --against) against=$2; shift 2 ;;
    --tls) tls=yes; shift ;;
    --port) port=$2; shift 2 ;;
    -h | --help) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
  esac
done
if [ -n "$workloads" ]; then
  [ -z "$rows$tls" ] || { echo "--workloads cannot be combined with --rows or --tls" >&2; exit 2; }
  : "${duration:=1.5}" "${rounds:=5}" "${stores:=memory pebble}"
  [[ $stores =~ ^(memory|pebble|memory\ pebble|pebble\ memory)$ ]] || { echo "--stores must be memory, pebble or both" >&2; exit 2; }
else
  [ -z "$stores" ] || { echo "--stores requires --workloads" >&2; exit 2; }
  : "${duration:=15}" "${rounds:=1}" "${rows:=$all_rows}"
fi
known='^((memory|pebble)[1-3]?:(put|get)|memcached[1-3]?:(set|get)|redis[1-3]?:(set|get)(:[0-9]+)?):[0-9]+$'
for row in $rows; do
  [[ $row =~ $known ]] || { echo "no such row: $row" >&2; exit 2; }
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
  if [ -e "$dir/old" ]; then git -C "$root" worktree remove --force "$dir/old"; fi
  rm -rf "$dir"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

if [ -n "$workloads" ]; then
  go -C "$root/tools" build -o "$dir/workloads" ./workloads
  generator=("$dir/workloads" -rounds "$rounds" -duration "${duration}s")
  read -ra names <<<"$workloads"
  "${generator[@]}" -check "${names[@]}"
else
  go -C "$root" test -c -o "$dir/rpc.test" ./rpc
fi
go -C "$root" build -o "$dir/new-bin/" ./cmd/chordd ./cmd/chord
if [ -n "$against" ]; then
  git -C "$root" worktree add --quiet --detach "$dir/old" "$against"
  (cd "$dir/old" && go build -trimpath -o "$dir/old-bin/" ./cmd/chordd ./cmd/chord) # cached for the next $dir
fi
if [ -n "$tls" ]; then
  mkdir "$dir/tls-bin" && ln -s ../new-bin/chordd "$dir/tls-bin/chordd"
  printf '#!/bin/sh\nexec "%s/new-bin/chord" --context "%s/secret" "$@"\n' "$dir" "$dir" >"$dir/tls-bin/chord"
  chmod +x "$dir/tls-bin/chord"
  (umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$dir/secret")
fi
# What memcaslap sends: keys of 16 bytes, values of 100, sets (0) and gets (1). It gets only what it has set.
printf 'key\n16 16 1\nvalue\n100 100 1\ncmd\n0 1\n' >"$dir/memcaslap-set"
printf 'key\n16 16 1\nvalue\n100 100 1\ncmd\n0 0.001\n1 0.999\n' >"$dir/memcaslap-get"

# The sides of comparisons: rings (new, old, tls) and peers. Each process of a ring has ten ports, the first of them for
# clients of Redis or memcached.
declare -A ports=([new]=$port [old]=$((port + 30)) [tls]=$((port + 60)) [echo]='' [redis]=$((port + 90)) [memcached]=$((port + 91)) [etcd]=$((port + 92)))
declare -A speed p99 # of each running side at its last measurement, in operations per second and milliseconds

listens() { (: <>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# serve PORT COMMAND... starts a server, and waits until it listens there.
serve() {
  if listens "$1"; then echo "port $1 is taken: choose other ports with --port" >&2; exit 1; fi
  "${@:2}" >"$dir/log" 2>&1 &
  pids+=($!)
  until listens "$1"; do
    kill -0 $! 2>/dev/null || { tail "$dir/log" >&2; exit 1; }
    sleep 0.1
  done
}

# ring SIDE starts its processes.
ring() {
  local first=${ports[$1]} p args
  for ((p = first; p < first + 10 * processes; p += 10)); do
    args=(--listen "127.0.0.1:$((p + 1))" --admin "127.0.0.1:$((p + 3))" --data "$dir/data/$p")
    case $what in
      redis) args+=(--store memory --resp "127.0.0.1:$p") ;;
      memcached) args+=(--store memory --memcached "127.0.0.1:$p") ;;
      *) args+=(--store "$what") ;;
    esac
    if [ -n "$workloads" ]; then args+=(--resp "127.0.0.1:$p"); fi
    if [ "$p" -gt "$first" ]; then args+=(--join "127.0.0.1:$((first + 1))"); fi
    if [ "$1" = tls ]; then args+=(--tls on --secret-file "$dir/secret"); fi
    serve $((p + 1)) "$dir/$1-bin/chordd" "${args[@]}"
    until "$dir/$1-bin/chord" status --check -q --server "127.0.0.1:$((p + 1))" >/dev/null 2>&1; do
      kill -0 "${pids[-1]}" # or it has ended
      sleep 0.1
    done
  done
}

# start SIDE starts its servers and warms them up. For a minute after a server becomes the owner of a key range, each
# write costs an extra message, because it may be a retry of a write to the previous owner. $steady is when that ends.
start() {
  local p=${ports[$1]} warm=1
  case $1 in
    echo) ;;
    redis) serve "$p" redis-server --bind 127.0.0.1 --port "$p" --save '' --dir "$dir" ;;
    memcached) serve "$p" memcached -l 127.0.0.1 -p "$p" -u root ;; # the user matters only to root
    etcd) serve "$p" "$dir/etcd/server" --data-dir "$dir/data/etcd" --listen-client-urls "http://127.0.0.1:$p" \
      --advertise-client-urls "http://127.0.0.1:$p" --listen-peer-urls http://127.0.0.1:0 ;;
    *)
      ring "$1"
      warm=15 # heaps grow as long on a slow machine, and that takes a sixth of the time
      if [ "$op" != get ] && [ "$processes" -gt 1 ]; then steady=$((SECONDS + 65)); fi
      ;;
  esac
  speed[$1]=5000 # a guess, for the first second
  if [ "$op" = get ]; then measure "$1" 1 true; else measure "$1" 1; fi
  measure "$1" "$warm"
}

fail() { tail "$dir/out" "$dir/log" >&2; echo "$row: failed: $*" >&2; exit 1; }

# load COMMAND... runs a load program, and leaves what it prints in $dir/out.
load() {
  "$@" >"$dir/out" 2>"$dir/log" & # for a program in the foreground a signal would have to wait
  pids+=($!)
  wait $! || fail "$*"
  unset 'pids[-1]'
}

# measure SIDE SECONDS [true] loads a side, and sets its speed. With true it first puts the keys that are read. Some
# load programs want a number of operations instead of a time.
measure() {
  local p=${ports[$1]} fill=${3-false} number command
  number=$(awk -v speed="${speed[$1]}" -v seconds="$2" 'BEGIN { print int(speed * seconds) + 1 }')
  p99[$1]=0
  case $1:$what in
    echo:*)
      load "$dir/rpc.test" -test.run xxx -test.bench Gather/unary/callers=64 -test.benchtime "$2s"
      speed[$1]=$(awk '{ for (i = 2; i <= NF; i++) if ($i == "calls/s") print $(i - 1) }' "$dir/out")
      ;;
    etcd:*)
      command=("$dir/etcd/benchmark" --endpoints "127.0.0.1:$p" --conns 8 --clients "$clients")
      if [ "$op" = put ]; then
        load "${command[@]}" put --key-size 16 --key-space-size 100000 --val-size 100 --total "$number"
      else
        if $fill; then load "${command[@]}" put --val-size 100 --total 1; fi
        load "${command[@]}" range '' --prefix --total "$number" # all keys: that one
      fi
      speed[$1]=$(awk '/Requests\/sec/ { n = $2 } /Error distribution/ { n = "" } END { print n }' "$dir/out")
      p99[$1]=$(awk '$1 == "99%" { print 1000 * $3 }' "$dir/out")
      ;;
    *:redis)
      command=(redis-benchmark -h 127.0.0.1 -p "$p" -c "$clients" -d 100 -r 10000 --csv)
      if $fill; then load "${command[@]}" -t set -P 16 -n 100000; fi
      load "${command[@]}" -t "$op" -P "${at_once:-1}" -n "$number"
      speed[$1]=$(awk -F '"' 'END { print $4 }' "$dir/out")
      p99[$1]=$(awk -F '"' 'END { print $14 }' "$dir/out")
      ;;
    *:memcached)
      load memcaslap -s "127.0.0.1:$p" -T 1 -c "$clients" -t "$2s" -w 1k -F "$dir/memcaslap-$op"
      # It counts refused sets, too, whose replies are longer than the 8 bytes of STORED.
      speed[$1]=$(awk '{ n[$1] = $2 } /TPS:/ && (n["cmd_get:"] ? !n["get_misses:"] : n["read_bytes:"] <= 8 * n["cmd_set:"]) { print $7 }' "$dir/out")
      ;;
    *)
      load "$dir/$1-bin/chord" bench "$op" --clients "$clients" --preload="$fill" --warmup 0s --duration "$2s" --no-progress -o json \
        --server "$(seq -s , -f '127.0.0.1:%.0f' $((p + 1)) 10 $((p + 10 * processes - 9)))"
      speed[$1]=$(grep -oE '"ops_per_second": ?[0-9.]+' "$dir/out" | grep -oE '[0-9.]+$')
      p99[$1]=$(grep -oE '"p99": ?[0-9]+' "$dir/out" | awk -F : '{ print $2 / 1e6; exit }')
      ;;
  esac
  if [ -z "${speed[$1]}" ]; then fail "$1 reported errors"; fi
}

installed() { command -v "$1" >/dev/null || { echo "$row: $1 is not installed" >&2; return 1; }; }

# at QUANTILE COLUMN prints the lowest (0), the median (0.5) or the highest (1) figure of a pair.
at() { cut -d ' ' -f "$2" "$dir/data/$pair" | sort -g | awk -v q="$1" '{ v[NR] = $1 } END { i = (NR - 1) * q + 1; print (v[int(i)] + v[int(i + 0.5)]) / 2 }'; }

# latency COLUMN prints the median p99 of one side of a pair, or "-" if its load generator reports none.
latency() { at 0.5 "$1" | awk '{ if ($1 > 0) printf "%.1fms", $1; else printf "-" }'; }

# primary PROGRAM starts a Valkey or Redis primary with two replicas, and waits until both are connected. On disk, all
# three sync every write.
primary() {
  local first=${ports[redis]} p args reply=''
  for p in "$first" $((first + 1)) $((first + 2)); do
    mkdir -p "$dir/data/$p"
    args=(--bind 127.0.0.1 --port "$p" --save '' --dir "$dir/data/$p" --repl-diskless-sync-delay 0)
    if [ "$what" = pebble ]; then args+=(--appendonly yes --appendfsync always); fi
    if [ "$p" -gt "$first" ]; then args+=(--replicaof 127.0.0.1 "$first"); fi
    serve "$p" "$1" "${args[@]}"
  done
  for _ in $(seq 300); do
    { printf 'WAIT 2 100\r\n' >&3 && read -r reply <&3; } 3<>"/dev/tcp/127.0.0.1/$first"
    if [ "$reply" = $':2\r' ]; then return; fi
    sleep 0.1
  done
  echo "the replicas of $1 did not connect: $reply" >&2
  exit 1
}

# compare_workloads prints one table for each store. The servers of both stores start together, so that they share the
# wait for steady state (see start).
compare_workloads() {
  local peer side after system flags
  local -A systems # the values of the generator's -system flags for each store, one per line
  peer=$(command -v valkey-server || command -v redis-server) || echo "neither valkey-server nor redis-server is installed" >&2
  processes=3
  for what in $stores; do
    for side in new ${against:+old}; do
      ring "$side"
      systems[$what]+="$side;$(seq -s , -f '127.0.0.1:%.0f' "${ports[$side]}" 10 $((ports[$side] + 20)));${pids[*]: -3}"$'\n'
    done
    steady=$((SECONDS + 65))
    if [ "$what" = memory ]; then after='WAIT 1 0'; else after='WAITAOF 1 1 0'; fi
    if [ -n "$peer" ] && [ "$what" = pebble ] && [[ $("$peer" --version) =~ \ v=([1-6]|7\.[01])\. ]]; then
      echo "pebble: $peer is older than 7.2 and lacks WAITAOF" >&2
    elif [ -n "$peer" ]; then
      primary "$peer"
      systems[$what]+="$(basename "$peer" -server);127.0.0.1:${ports[redis]};${pids[*]: -3};$after"$'\n'
    fi
    for side in new old redis; do ports[$side]=$((ports[$side] + 100)); done
  done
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

printf '%-18s %-5s %-9s %6s  %-14s %9s %9s %10s %10s\n' row ours theirs ratio range ours/s theirs/s ours-p99 theirs-p99
for row in $rows; do
  IFS=: read -r what op clients at_once <<<"$row"
  processes=${what##*[a-z]}
  what=${what%"$processes"} processes=${processes:-3}
  pairs=()
  case $what in
    memory) pairs+=(echo:new) ;;
    pebble)
      if go -C "$root/tools/etcd" build -o "$dir/etcd/" tool; then pairs+=(etcd:new); else echo "$row: cannot build etcd" >&2; fi
      ;;
    redis) installed redis-benchmark || continue ;;&
    memcached) installed memcaslap || continue ;;&
    redis | memcached) if installed "${what/redis/redis-server}"; then pairs+=("$what:new"); fi ;;
  esac
  if [ -n "$against" ]; then pairs+=(old:new); fi
  if [ -n "$tls" ] && [[ $what = memory || $what = pebble ]]; then pairs+=(new:tls); fi

  speed=() steady=0
  mkdir "$dir/data"
  for side in ${pairs[*]//:/ }; do
    if [ -z "${speed[$side]-}" ]; then start "$side"; fi
  done
  if [ "$SECONDS" -lt "$steady" ]; then sleep $((steady - SECONDS)); fi
  for _ in $(seq "$rounds"); do
    for pair in "${pairs[@]}"; do
      theirs=${pair%:*} ours=${pair#*:}
      measure "$theirs" "$duration"
      measure "$ours" "$duration"
      awk -v a="${speed[$ours]}" -v b="${speed[$theirs]}" -v p="${p99[$ours]:-0} ${p99[$theirs]:-0}" \
        'BEGIN { print a / b, a, b, p }' >>"$dir/data/$pair"
    done
  done
  for pair in "${pairs[@]}"; do
    printf '%-18s %-5s %-9s %6.2f  %.2f to %-6.2f %9.0f %9.0f %10s %10s\n' "$row" "${pair#*:}" "${pair%:*}" \
      "$(at 0.5 1)" "$(at 0 1)" "$(at 1 1)" "$(at 0.5 2)" "$(at 0.5 3)" "$(latency 4)" "$(latency 5)"
  done
  stop
done
