# shellcheck shell=bash
# The rows of scripts/bench.sh --scale, which sources this file. docs/internals/benchmarks.md describes them.

# The ports of a server, counted from its first.
any_port=0 peer_port=1 admin_port=3 cluster_port=4 single_port=5
builds="new ${against:+old}"

page() { curl --silent --fail --noproxy '*' --max-time 10 "http://$1"; }

# await COMMAND... repeats a command until it succeeds, for at most three minutes.
await() {
  local end=$((SECONDS + 180))
  until "$@" >"$dir/out"; do
    [ "$SECONDS" -lt "$end" ] || fail "$*"
    sleep 0.2
  done
}

# found SIDE BUILD [FLAG...] starts a ring of $processes servers. Up to nine start together, and the others join in turn.
found() {
  reserve "$1" "$processes"
  local founders=$((processes < 9 ? processes : 9)) i p args address
  for ((i = 0; i < processes; i++)); do
    p=$((ports[$1] + 10 * i))
    args=(--listen "127.0.0.1:$((p + peer_port))" --admin "127.0.0.1:$((p + admin_port))" --resp "127.0.0.1:$p"
      --resp-cluster "127.0.0.1:$((p + cluster_port))" --resp-single "127.0.0.1:$((p + single_port))"
      --store "$what" --data "$dir/data/$p" --join "$(processes=$founders addresses "$1" $peer_port)")
    if [ "$i" -lt "$founders" ]; then args+=(--bootstrap-expect "$founders"); fi
    serve $((p + peer_port)) "$dir/$2-bin/chordd" "${args[@]}" "${@:3}"
    if [ $((i + 1)) -ge "$founders" ]; then await page "127.0.0.1:$((p + admin_port))/readyz"; fi
  done
  for address in $(addresses "$1" $admin_port | tr , ' '); do await page "$address/readyz?settled"; done
  side_pids[$1]=${pids[*]: -processes} steady=$((SECONDS + settle))
}

# restart stops all servers, and forgets them.
restart() {
  stop
  free_port=$port systems=()
}

# include SIDE PORT adds a side to the next comparison. Its clients use that port of the first $processes servers.
include() { systems+=(-system "$1;$(addresses "$1" "$2");${side_pids[$1]}"); }

# generate FLAG... WORKLOAD... runs the load generator against the included sides.
generate() {
  load "$dir/workloads" -rounds "$rounds" -duration "${duration:-1.5}s" "${systems[@]}" "$@"
  systems=()
}

# compare is like generate, but waits for --settle and prints the results.
compare() {
  generate -warmup "$((steady > SECONDS ? steady - SECONDS : 0))s" "$@"
  cat "$dir/out"
}

# preload SIDE KEYS [PORT [FLAG...]] writes the keys of the workloads.
preload() {
  include "$1" "${3:-$any_port}"
  generate -rounds 1 -keys "$2" "${@:4}" load
}

# baseline PROGRAM reports whether a row should run that program, and prints its version.
baseline() { [ -n "$peers" ] && installed "$1" && "$1" --version; }

row_servers() {
  local keys=${given_keys:-20000} side run workload offset clients
  what=memory processes=9
  for side in $builds; do
    found "$side" "$side"
    preload "$side" "$keys"
  done
  ports[apart]=$free_port
  for _ in 1 2 3; do
    processes=3 found part new
    processes=3 preload part "$keys"
  done
  side_pids[apart]=${pids[*]: -9}
  await_steady
  for run in "routed $cluster_port 144" "set $any_port 144" "set16 $any_port 36"; do
    read -r workload offset clients <<<"$run"
    for side in $builds apart; do include "$side" "$offset"; done
    compare -costs -keys "$keys" -clients "$clients" "$workload"
  done
}

# rpcs SIDE prints the time, and the number of RPCs that its servers have received.
rpcs() {
  local address
  for address in $(addresses "$1" $admin_port | tr , ' '); do page "$address/metrics" || exit; done |
    awk -v now="$EPOCHREALTIME" '/^chord_rpc_requests_total/ { n += $NF } END { print now, n }'
}

row_idle() {
  local side address fd silent before after reply
  what=memory processes=27
  for side in $builds; do
    restart
    found "$side" "$side"
    preload "$side" "${given_keys:-2000}"
    silent=()
    for address in $(addresses "$side" $any_port | tr , ' '); do
      exec {fd}<>"/dev/tcp/${address/://}"
      silent+=("$fd")
      printf 'PING\r\n' >&"$fd"
      read -r -t 10 reply <&"$fd"
      [ "$reply" = $'+PONG\r' ] || fail "PING: $reply"
    done
    sleep $((3 * settle)) # the ring's maintenance slows down gradually after the last join
    before=$(rpcs "$side")
    sleep "${duration:-30}"
    after=$(rpcs "$side")
    awk -v n="$processes" '{ printf "%s: %.1f RPCs per server per second\n", $1, ($5 - $3) / ($4 - $2) / n }' <<<"$side $before $after"
    for fd in "${silent[@]}"; do exec {fd}>&-; done
  done
}

# kvrocks_servers [CACHE] starts a primary and two replicas, each with a cache of that many MiB.
kvrocks_servers() {
  reserve kvrocks 1
  local first=${ports[kvrocks]} p
  for ((p = first; p < first + 3; p++)); do
    mkdir -p "$dir/data/$p"
    {
      printf '%s\n' 'bind 127.0.0.1' "port $p" "dir $dir/data/$p" "workers $(getconf _NPROCESSORS_ONLN)"
      if [ -n "${1-}" ]; then echo "rocksdb.block_cache_size $1"; fi
      if [ "$p" -gt "$first" ]; then echo "slaveof 127.0.0.1 $first"; fi
    } >"$dir/data/$p.conf"
    serve "$p" kvrocks -c "$dir/data/$p.conf"
  done
  side_pids[kvrocks]=${pids[*]: -3}
}

# disk_sides sets $sides to the builds, and to Kvrocks if it is installed.
disk_sides() {
  sides=$builds
  if baseline kvrocks; then sides+=' kvrocks'; fi
}

# start_on_disk SIDE [CACHE] starts one of those sides. Each server has a cache of that many MiB, or its default.
start_on_disk() {
  if [ "$1" = kvrocks ]; then kvrocks_servers "${2-}"; else found "$1" "$1" ${2:+--cache-bytes "${2}MiB"}; fi
}

# include_on_disk SIDE adds such a side to the next comparison. The clients of Kvrocks use only its primary.
include_on_disk() {
  if [ "$1" = kvrocks ]; then processes=1 include "$1" 0; else include "$1" $any_port; fi
}

# compare_on_disk CACHE WORKLOAD... compares all those sides.
compare_on_disk() {
  local side sides
  disk_sides
  for side in $sides; do
    start_on_disk "$side" "$1"
    include_on_disk "$side"
  done
  compare -costs -keys "${given_keys:-2000000}" -prime 4s "${@:2}"
}

row_data() { compare_on_disk '' get get16; }

row_data96() { compare_on_disk 96 get get16; }

row_overwrite() { compare_on_disk 96 set set16; }

# The sides cannot take turns, because each measurement must begin right after a start.
row_restart() {
  local keys=${given_keys:-2000000} duration=${duration:-60} rounds=1 cache=1024 side sides workload
  disk_sides
  for side in $sides; do
    restart
    start_on_disk "$side" $cache
    include_on_disk "$side"
    generate -keys "$keys" load
    for workload in get16 set16; do
      kill -9 "${pids[@]}"
      wait "${pids[@]}" 2>/dev/null || true
      pids=() free_port=$port # the same ports select the same directories
      start_on_disk "$side" $cache
      include_on_disk "$side"
      generate -cold -costs -keys "$keys" "$workload"
      cat "$dir/out"
    done
  done
}

row_listing() {
  local keys=${given_keys:-150000} side sides
  disk_sides
  for side in $sides; do
    start_on_disk "$side" 96
    include_on_disk "$side"
  done
  generate -rounds 1 -keys "$keys" load
  for side in $sides; do include_on_disk "$side"; done
  compare -costs -keys "$keys" keys scan
}

row_load() {
  local large=${given_keys:-3000000} side keys rate small_rates large_rate
  for side in $builds; do
    small_rates=()
    for keys in $((large / 30)) $((large / 30)) "$large" $((large / 30)); do
      restart
      found "$side" "$side"
      await_steady
      preload "$side" "$keys"
      rate=$(awk '$1 == "load" { print $3 }' "$dir/out")
      echo "$side: $keys keys at $rate per second"
      if [ "$keys" = "$large" ]; then large_rate=$rate; else small_rates+=("$rate"); fi
    done
    printf '%s\n' "${small_rates[@]}" | sort -n |
      awk -v side="$side" -v large="$large_rate" 'NR == 2 { printf "%s: large load / median small load: %.2f\n", side, large / $1 }'
  done
}

row_pipelines() {
  local duration=${duration:-2} side owner distance valkey=() all
  for side in $builds; do found "$side" "$side"; done
  if baseline valkey-server; then
    primary valkey-server 2
    valkey=(-system "valkey;127.0.0.1:${ports[primary]};${pids[*]: -3}")
  fi
  for distance in 0 10; do
    if [ $distance = 0 ]; then echo "at the owner of the database:"; else echo "at another server:"; fi
    all=()
    for side in $builds; do
      owner=$(at_owner=yes redis_addresses "$side" '')
      all+=(-system "$side;127.0.0.1:$((ports[$side] + (${owner#*:} - ports[$side] + distance) % 30 + single_port));${side_pids[$side]}")
    done
    compare "${all[@]}" "${valkey[@]}" -clients 1 -keys "${given_keys:-100000}" hset1000
    compare "${all[@]}" "${valkey[@]}" -clients 1 -keys "${given_keys:-10000}" -value-bytes 5000 set300
  done
}

row_fanout() {
  local side
  for side in $builds; do
    found "$side" "$side"
    include "$side" $any_port
  done
  if baseline redis-server; then
    start redis
    processes=1 include redis 0
  fi
  compare -costs -clients 1000 fanout
}

row_clients() {
  echo "limit of open files: $(ulimit -Hn)"
  found new new
  processes=1 include new $any_port
  compare -rounds 1 -clients 10000 crowd
  echo "10000 clients were connected to one port, and all were served"
}

# footprint SIDE LABEL waits for --settle, and prints the highest disk use and resident memory among the servers.
footprint() {
  local disk pages
  sleep "$settle"
  disk=$(du -sm "$dir"/data/* | sort -n | awk 'END { print $1 }') || true # a compaction may delete a file that du has listed
  pages=$(consumed "$1" | sort -nk 2 | awk 'END { print $2 }')
  echo "$1: $2: disk $disk MiB, memory $((pages * $(getconf PAGESIZE) >> 20)) MiB"
}

row_footprint() {
  local keys=${given_keys:-1000000} side
  for side in $builds; do
    restart
    found "$side" "$side"
    footprint "$side" empty
    fill "$side" # the values of preload would compress to almost nothing
    footprint "$side" "$keys values"
  done
}

row_single() {
  local duration=${duration:-1}
  found new new
  echo "new is a single-shard database"
  compare -system "new;$(addresses new $single_port)" -system "ordinary;$(addresses new $any_port)" -keys "$keys" jobs set16 get16
}

# request SIDE WANT sends the commands on its input, one per line, to a single-shard database. It prints the seconds until
# the first integer reply, which must be WANT.
request() {
  local began reply
  awk '{ printf "*%d\r\n", NF; for (i = 1; i <= NF; i++) printf "$%d\r\n%s\r\n", length($i), $i }' >"$dir/request"
  began=$EPOCHREALTIME
  {
    cat "$dir/request" >&3 & # the server may stop reading until its replies have been read
    reply=$(timeout 60 grep -m 1 '^[-:]' <&3) || true
  } 3<>"/dev/tcp/127.0.0.1/$((ports[$1] + single_port))"
  [ "$reply" = ":$2"$'\r' ] || fail "got ${reply:-no reply}, want :$2"
  awk '{ printf "%.1f", $2 - $1 }' <<<"$began $EPOCHREALTIME"
}

# transaction SIDE WANT LABEL times the request on its input, and then a write to another key.
transaction() {
  local reply further
  reply=$(request "$1" "$2")
  further=$(request "$1" 1 <<<"INCR probe$EPOCHREALTIME")
  echo "$1: $3: reply $reply s, further wait $further s"
}

# multi KEYS FORMAT prints a transaction with one command for each key.
multi() { echo MULTI && seq -f "$2" 0 $(($1 - 1)) && echo EXEC; }

row_transactions() {
  local keys=${given_keys:-200000} side values
  values=$(((keys + 199) / 200))
  for side in $builds; do
    restart
    found "$side" "$side"
    await_steady
    preload "$side" "$keys" $single_port
    echo "DEL $(seq -s ' ' -f k%.0f 0 $((keys - 1)))" | transaction "$side" "$keys" "DEL of $keys keys"
    preload "$side" "$keys" $single_port
    multi "$keys" 'DEL k%.0f' | transaction "$side" 1 "MULTI with $keys DEL commands"
    preload "$side" "$values" $single_port -value-bytes 50000
    multi "$values" 'EXPIRE k%.0f 3600' | transaction "$side" 1 "MULTI that adds a TTL to $values values of 50 KB"
    multi "$values" 'EXPIRE k%.0f 7200' | transaction "$side" 1 "MULTI that extends those TTLs"
  done
}

for row in $scale; do
  installed curl
  restart
  what=pebble processes=3
  echo "== $row (a ratio divides the figure of new by that of the line's system)"
  "row_$row"
done
