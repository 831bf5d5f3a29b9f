#!/usr/bin/env bash
# Demonstrates the capacity planning of docs/rehearsal.md. It measures costs on three local servers with
# "chord bench --costs", and then evaluates rings of 3 to 1,000 servers with "chordsim rehearse".
set -euo pipefail

usage() { echo "usage: scripts/capacity.sh [--keys N] [--duration DURATION] [--port P] [--only-measure FILE | --costs FILE]"; }

keys=300000 duration=3s port=7700 costs='' measure=true plan=true
while [ $# -gt 0 ]; do
  case $1 in
    --keys) keys=$2; shift 2 ;;
    --duration) duration=$2; shift 2 ;;
    --port) port=$2; shift 2 ;;
    --only-measure) costs=$2 plan=false; shift 2 ;;
    --costs) costs=$2 measure=false; shift 2 ;;
    -h | --help) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
  esac
done

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
dir=$(mktemp -d)
costs=${costs:-$dir/costs.json}
pids=()
stop() {
  if [ ${#pids[@]} -gt 0 ]; then
    kill -9 "${pids[@]}" 2>/dev/null || true
    wait "${pids[@]}" 2>/dev/null || true
    pids=()
  fi
}
trap 'stop; rm -rf "$dir"' EXIT
go -C "$root" build -o "$dir/" ./cmd/chordd ./cmd/chord ./cmd/chordsim

if $measure; then
  for i in 0 1 2; do
    "$dir/chordd" --listen "127.0.0.1:$((port + 10 * i))" --admin "127.0.0.1:$((port + 10 * i + 2))" --data "$dir/data$i" \
      --bootstrap-expect 3 --join "127.0.0.1:$port,127.0.0.1:$((port + 10))" >"$dir/log$i" 2>&1 &
    pids+=($!)
  done
  for i in 0 1 2; do
    curl -fs --retry 60 --retry-delay 1 --retry-all-errors -o /dev/null "127.0.0.1:$((port + 10 * i + 2))/readyz?settled" ||
      { cat "$dir/log$i" >&2; exit 1; }
  done
  "$dir/chord" bench --server "127.0.0.1:$port" --costs "$costs" --keys "$keys" --duration "$duration"
  stop
fi
$plan || exit 0

echo
echo "| Servers | Most keys | Most operations per second | Keys that fail over | Copied |"
for n in 3 10 30 100 300 1000; do
  "$dir/chordsim" rehearse --costs "$costs" --ring-size "$n" --cores 2 --disk 500GB \
    --keys "$((n * 50000000))" --size 1000 --operations "$((n * 5000))" --out "$dir/plan$n" >/dev/null
  awk -F, -v n="$n" '
    { expected[$1] = $2; low[$1] = $3; high[$1] = $4 }
    END {
      ops = "most_operations_per_second"
      printf "| %d | %.2f billion | %.0f (%.0f unbatched) | %.2g%% | %.0f GB |\n", n, expected["most_keys"] / 1e9,
        high[ops], low[ops], 100 * expected["failover_share"], expected["copied_bytes"] / 1e9
    }' "$dir/plan$n/figures.csv"
done
