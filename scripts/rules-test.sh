#!/usr/bin/env bash
# Checks the Prometheus alert rules and runs their unit tests with promtool. If promtool is not installed, the script
# unpacks it from Debian's package, because installing that package would start a server. If that fails too, the test is
# skipped.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../deploy/prometheus"

promtool=$(command -v promtool || true)
if [ -z "$promtool" ] && command -v apt-get >/dev/null; then
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  if (cd "$work" && apt-get download -q prometheus &&
    dpkg-deb --fsys-tarfile prometheus_*.deb | tar -x ./usr/bin/promtool) >"$work/log" 2>&1; then
    promtool=$work/usr/bin/promtool
  fi
fi
if [ -z "$promtool" ]; then
  echo "SKIP: promtool is not available, so the alert rules are not tested"
  exit 0
fi
"$promtool" check rules ./*.rules.yaml
"$promtool" test rules ./*.rules.test.yaml
