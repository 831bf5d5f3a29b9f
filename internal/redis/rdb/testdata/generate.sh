#!/bin/sh
# Usage: generate.sh SERVER NAME.rdb
#
# Runs commands.txt on a new redis-server or valkey-server, and saves the snapshot in this directory. A server rejects
# the commands that it is too old for, so its snapshot lacks their effects.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
debug="--enable-debug-command yes"
case $("$1" --version) in *v=6.*) debug= ;; esac
# shellcheck disable=SC2086
"$1" --port 0 --unixsocket "$dir/socket" --dir "$dir" --save '' $debug >"$dir/log" &
trap 'kill $!; wait; rm -r "$dir"' EXIT
until [ -S "$dir/socket" ]; do sleep 0.1; done
redis-cli -s "$dir/socket" <"$here/commands.txt" | grep ERR || true
cp "$dir/dump.rdb" "$here/$2"
