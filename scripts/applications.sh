#!/usr/bin/env bash
# Runs job queues that were written for Redis, with their own client libraries, on a ring of three servers. Each must
# finish all of its tasks while the server that owns its keys is killed, and again while that server is paused. Its
# worker must survive both, and must return the tasks that it holds when it shuts down.
#
# With --failover, the server that the applications are connected to fails instead. This script then only installs the
# programs, and tools/failover runs the trials.
#
# Each application has a driver in scripts/applications, which connects to $REDIS_URL and has two roles:
#
#   send  submits each line of its input as a task. At the end of the input it checks the results, if there are any.
#   work  runs tasks until SIGTERM, and appends each finished task to the file $DONE. If $HELD is set, the worker holds
#         the tasks whose names begin with "held", and appends them to that file. The file $STOPPING is created after
#         SIGTERM has been sent.
#
# The drivers of --failover run with $FAILOVER set, and print each task once it has been submitted. If $SENTINEL is set,
# it names a directory with the settings of docs/applications.md, which they use instead of $REDIS_URL. Celery's
# driver adds its task to the application of docs/replace-redis.md, whose files are in the directory $RECIPE.
set -euo pipefail

all=(celery rq bullmq laravel sidekiq symfony django asynq)

usage() {
  cat <<USAGE
usage: scripts/applications.sh [--tasks N] [--port P] [--dir DIR] [NAME ...]
       scripts/applications.sh [--dir DIR] --failover [SYSTEM ...] [FAULT ...]

  --tasks N    tasks per application and kind of failure (default 90)
  --port P     first of the 30 ports to use (default 7700)
  --dir DIR    keep the applications and the logs in DIR (default: a temporary directory)
  NAME         one of: ${all[*]} (default: all)
  --failover   fail the server that Celery, BullMQ, Sidekiq and go-redis are connected to, and compare Chord with Redis
               Sentinel. This takes about six minutes, and needs root, ip, nft, curl, redis-server and redis-cli.
  SYSTEM       one of: chord-sentinel chord-haproxy redis redis-tuned (default: all)
  FAULT        one of: kill cut stall power (default: all)

The script needs Debian 12, Go and npm. It unpacks missing applications into its directory, from Debian's packages, npm
and the Go module proxy, and needs root only for --failover. It fails if an application cannot be installed.
To test other versions of Celery, RQ or Django, set APPLICATIONS_PYTHON to a Python interpreter that has them.
USAGE
}

tasks=90 port=7700 dir='' names=() failover='' trials=()
while [ $# -gt 0 ]; do
  case $1 in
    --tasks | --port)
      if ! [[ ${2-} =~ ^[1-9][0-9]*$ ]]; then echo "$1 needs a positive number" >&2; exit 2; fi
      printf -v "${1#--}" %s "$2"; shift 2 ;;
    --dir) dir=${2:?--dir needs a directory}; shift 2 ;;
    --failover) failover=yes trials=("${@:2}"); break ;;
    -h | --help) usage; exit 0 ;;
    *) if [[ " ${all[*]} " != *" $1 "* ]]; then usage >&2; exit 2; fi; names+=("$1"); shift ;;
  esac
done
if [ -n "$failover" ]; then
  if [ ${#names[@]} -gt 0 ]; then usage >&2; exit 2; fi
  names=(celery bullmq sidekiq goredis haproxy)
fi
if [ ${#names[@]} -eq 0 ]; then names=("${all[@]}"); fi

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
temporary=
if [ -z "$dir" ]; then dir=$(mktemp -d) temporary=yes; fi
dir=$(mkdir -p "$dir" && cd "$dir" && pwd)
state=$(mktemp -d "$dir/run.XXXX") # the logs and data of this run
drivers=$state/drivers             # a copy, because Python writes bytecode beside its sources
cp -r "$root/scripts/applications" "$drivers"
name=setup
declare -A pid=()

# shellcheck source=scripts/applications/programs.sh
. "$drivers/programs.sh"

finish() {
  local p
  for p in "${pid[@]}"; do
    kill -KILL -- "-$p" || true
    wait "$p" || true
  done 2>/dev/null
  if [ -n "$temporary" ]; then rm -rf "$dir"; fi
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

fail() {
  tail -n 15 "$state"/chordd*.log "$state/$name".*.log >&2 2>/dev/null || true
  echo "$name: FAILED: $*" >&2
  exit 1
}

# run NAME COMMAND...: starts the command in a process group of its own, so that finish also ends its children.
run() {
  set -m
  "${@:2}" >>"$state/$1.log" 2>&1 &
  pid[$1]=$!
  set +m
}

alive() { kill -0 "${pid[$1]}" 2>/dev/null; }
exited() { ! alive "$1"; }

# await WHAT COMMAND...: repeats the command until it succeeds. The limit only ends a run that has hung.
await() {
  local limit=$((SECONDS + 300))
  echo "$SECONDS s: waiting for $1" >>"$state/$name.steps.log"
  until "${@:2}"; do
    if [ $SECONDS -ge $limit ]; then fail "timed out waiting for $1"; fi
    sleep 0.1
  done
}

# reap NAME: waits until a process has exited, and fails unless it was successful.
reap() {
  await "$1 to exit" exited "$1"
  wait "${pid[$1]}" || fail "$1 exited with code $?"
  unset "pid[$1]"
}

# The ring. Server I uses the ten ports from $port + 10 * I on.

chord() { "$dir/chord" --server "127.0.0.1:$((port + 10 * $1))" "${@:2}"; }

# start I [J]: starts server I, which joins server J.
start() {
  local at=$((port + 10 * $1))
  run "chordd$1" "$dir/chordd" --listen "127.0.0.1:$at" --admin "127.0.0.1:$((at + 2))" --resp "127.0.0.1:$((at + 3))" \
    --resp-single "127.0.0.1:$((at + 4))" --data "$state/data$1" ${2:+--join "127.0.0.1:$((port + 10 * $2))"}
  await "server $1 to start" healthy "$1"
}

healthy() {
  alive "chordd$1" || fail "server $1 has exited"
  chord "$1" status --check -q >/dev/null 2>&1
}

# owner_of ARGS...: prints the server that owns a key, according to each server. ARGS are those of "chord lookup".
owner_of() {
  local i address
  for i in 0 1 2; do
    address=$(chord $i lookup -o json "$@" 2>/dev/null | tr -d ' \n' | sed -E 's/.*"owner":\{[^}]*:([0-9]+)"\}.*/\1/')
    if [[ $address =~ ^[0-9]+$ ]]; then echo $(((address - port) / 10)); else echo "unknown to $i"; fi
  done
}

synced() { healthy "$1" && [[ $(chord "$1" status 2>/dev/null) == *'all replicas are in sync'* ]]; }

# settled sets $owner once the ring can lose a server, and all servers agree on the owner of the application's keys.
settled() {
  synced 0 && synced 1 && synced 2 && owner=$(owner_of "${key[@]}" | sort -u) && [[ $owner == [012] ]]
}

# The server that the application is connected to must not fail. It may own the keys briefly after a restart.
settled_apart_from() { settled && [ "$owner" != "$1" ]; }

# The scenarios.

lines() { sort -u "$1" | wc -l; }

# reached FILE N: the worker has recorded N different tasks in the file.
reached() {
  alive "$name.worker" || fail "the worker has exited"
  alive "$name.sender" || fail "the sender has exited"
  [ "$(lines "$1")" -ge "$2" ]
}

# submit N [PREFIX]: passes N new tasks to the sender.
submit() {
  alive "$name.sender" || fail "the sender has exited"
  seq -f "${2-task}%.0f" $((sent + 1)) $((sent + $1)) >&"$input"
  sent=$((sent + $1))
}

finish_tasks() { await "the worker to finish $sent tasks $1" reached "$DONE" "$sent"; }

# disrupt SIGNAL: signals the owner while the worker is busy, and submits more tasks during the failover.
disrupt() {
  local third=$(((tasks + 2) / 3))
  await "the keys to return to their owner" settled_apart_from "$entry"
  submit $((2 * third))
  await "the first tasks" reached "$DONE" $((sent - 2 * third + third / 2))
  kill "-$1" "${pid[chordd$owner]}"
  if [ "$1" = KILL ]; then wait "${pid[chordd$owner]}" 2>/dev/null || true; fi
  submit "$third"
  finish_tasks "after SIG$1"
}

# shut_down N: stops the worker while it holds N tasks. A second worker must finish those that the first has returned.
shut_down() {
  submit "$1" held
  await "the worker to hold $1 tasks" reached "$HELD" "$1"
  kill -TERM "${pid[$name.worker]}"
  : >"$STOPPING"
  reap "$name.worker"
  returned=$((sent - $(lines "$DONE")))
  if [ "$returned" -eq 0 ]; then fail "the worker had no task left to return"; fi
  unset HELD
  run "$name.worker" worker
  finish_tasks "after a shutdown"
}

sender() { "$name" send <"$state/$name.input"; }
worker() { "$name" work </dev/null {input}>&-; }

try() {
  local begin=$SECONDS sent=0 returned=0 key listener holds owner entry input
  # Django's channel layer and asynq put a hash tag in their keys, so they can use the ordinary Redis port. Celery's
  # worker runs two tasks and prefetches more. The channel layer has no shutdown procedure.
  case $name in
    django) listener=3 key=('{channels}') holds=0 ;;
    asynq) listener=3 key=('{default}') holds=1 ;;
    celery) listener=4 key=(--db 16 any) holds=8 ;;
    *) listener=4 key=(--db 16 any) holds=1 ;;
  esac
  await "the ring to settle" settled
  entry=$(((owner + 1) % 3))
  export REDIS_URL=redis://127.0.0.1:$((port + 10 * entry + listener))
  export DONE=$state/$name.done HELD=$state/$name.held STOPPING=$state/$name.stopping
  touch "$DONE" "$HELD"
  mkfifo "$state/$name.input"
  run "$name.sender" sender
  exec {input}>"$state/$name.input"
  run "$name.worker" worker

  if [ "$name" = celery ]; then # its driver gives these tasks an argument and a result of 500 KB
    submit 3 large
    finish_tasks "with large arguments"
  fi
  disrupt KILL
  start "$owner" "$entry" {input}>&-
  disrupt STOP
  kill -CONT "${pid[chordd$owner]}"
  submit 10 # the resumed server takes its keys back
  finish_tasks "after SIGCONT"
  if [ "$holds" -gt 0 ]; then shut_down "$holds"; fi

  exec {input}>&-
  reap "$name.sender"
  kill -KILL -- "-${pid[$name.worker]}"
  wait "${pid[$name.worker]}" 2>/dev/null || true
  unset "pid[$name.worker]"
  echo "$name: $sent tasks done, $(($(wc -l <"$DONE") - sent)) twice, $returned returned at shutdown, in $((SECONDS - begin)) s"
}

if [ -n "$failover" ]; then
  go build -C "$root/tools" -o "$dir/" ./failover
  "$dir/failover" -check "${trials[@]}"
  run setup.go install_goredis
fi
run setup.debian install_debian "${names[@]}"
if [[ " ${names[*]} " == *" bullmq "* ]]; then run setup.npm install_bullmq; fi
if [[ " ${names[*]} " == *" asynq "* ]]; then run setup.go install_asynq; fi
go build -C "$root" -o "$dir/" ./cmd/chordd ./cmd/chord
for installer in "${!pid[@]}"; do
  wait "${pid[$installer]}" || fail "an application could not be installed: $(tail -n 1 "$state/$installer.log")"
  unset "pid[$installer]"
done
if [ -n "$failover" ]; then
  "$dir/failover" -root "$root" -programs "$dir" -state "$state" "${trials[@]}"
  exit
fi
start 0
start 1 0
start 2 0
echo "installed and started in $SECONDS s"
for name in "${names[@]}"; do try; done
