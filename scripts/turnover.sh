#!/usr/bin/env bash
# Plays the scenario "turnover" on real servers twice: with gossip routing, and with finger routing and TLS. In each
# run, 99.9% of the puts and gets must succeed, no read may be stale, and all 10,000 keys must end up intact.
set -euo pipefail
if [[ ${1:--} == -* ]]; then
  echo "usage: scripts/turnover.sh DIR [FLAG]...   writes the reports to DIR, and passes the flags to chordsim run" >&2
  exit 2
fi
mkdir -p "$1"
out=$(cd "$1" && pwd)
shift
go -C "$(dirname "${BASH_SOURCE[0]}")/.." build -o "$out/bin/" ./cmd/chordd ./cmd/chordsim

# play NAME FLAG... plays the scenario once, and checks the column "real" of the comparison.
play() {
  local name=$1
  shift
  "$out/bin/chordsim" run turnover --real --fresh --no-progress --out "$out/$name" "$@" || return
  awk -F, -v name="$name" '
    { real[$1] = $2 }
    END {
      ok = real["operations"] > 0 && real["failed"] != "" && 1000 * real["failed"] <= real["operations"] &&
        real["keys"] >= 10000 && real["stale"] == "0" && real["lost"] == "0" && real["unavailable"] == "0"
      print (ok ? "PASS: " : "FAIL: ") name
      exit !ok
    }' "$out/$name/comparison.csv"
}

status=0
play gossip "$@" || status=1
# With eight virtual nodes per server, the successor lists would cover most of this ring, and fingers would be idle.
play fingers --tls --vnodes 1 --successors 8 --set node.routing-peers=0 "$@" || status=1
exit "$status"
