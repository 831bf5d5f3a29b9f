#!/usr/bin/env bash
# Runs Redis applications, with their own client libraries, on a ring of three servers. Each runs a few hundred tasks
# while a server is killed, and no task may be lost. An application that needs an unsupported feature must fail with an
# error that names the feature.
set -euo pipefail

usage() {
  cat <<'USAGE'
usage: scripts/applications.sh [--tasks N] [--port P] [NAME ...]

  --tasks N    tasks per application (default 300)
  --port P     first of the 30 ports to use (default 7700)
  NAME         sidekiq, django, laravel, asynq, rq or bullmq (default: all)

Missing applications are installed into a temporary directory, from Debian, the Go module proxy and npm.
USAGE
}

tasks=300 port=7700 names=()
while [ $# -gt 0 ]; do
  case $1 in
    --tasks) tasks=$2; shift 2 ;;
    --port) port=$2; shift 2 ;;
    -h | --help) usage; exit 0 ;;
    sidekiq | django | laravel | asynq | rq | bullmq) names+=("$1"); shift ;;
    *) usage >&2; exit 2 ;;
  esac
done
if [ ${#names[@]} -eq 0 ]; then names=(sidekiq django laravel asynq rq bullmq); fi

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
dir=$(mktemp -d)
declare -A pid=()
finish() {
  local rc=$?
  for i in "${pid[@]}"; do kill -9 "$i" 2>/dev/null || true; done
  if [ $rc -ne 0 ]; then tail -n 5 "$dir"/*.log >&2; fi
  rm -rf "$dir"
}
trap finish EXIT

# run NAME COMMAND...: in the background, until finish or end NAME.
run() {
  local name=$1
  shift
  "$@" >>"$dir/$name.log" 2>&1 &
  pid[$name]=$!
  disown
}

end() {
  kill "-$2" "${pid[$1]}" 2>/dev/null || true
  unset "pid[$1]"
}

# within SECONDS COMMAND...: repeats the command until it succeeds.
within() {
  local until=$((SECONDS + $1))
  shift
  until "$@"; do
    if [ $SECONDS -ge $until ]; then return 1; fi
    sleep 0.05
  done
}

# start I: process I of the ring.
start() {
  local at=$((port + 10 * $1)) join=()
  if [ "$1" -gt 0 ]; then join=(--join "127.0.0.1:$port"); fi
  run "chordd$1" "$dir/chordd" --listen "127.0.0.1:$at" --admin "127.0.0.1:$((at + 2))" --resp "127.0.0.1:$((at + 3))" \
    --store memory --data "$dir/data$1" "${join[@]}"
  within 30 "$dir/chord" status --check -q --server "127.0.0.1:$at" >/dev/null 2>&1
}

# debian PACKAGES...: unpacks those that are missing, and what they need, into $dir/debian.
debian() {
  local missing
  missing=$(apt-get -s install --no-install-recommends "$@" 2>/dev/null | awk '/^Inst/ { print $2 }') || return 1
  mkdir -p "$dir/debian"
  (cd "$dir/debian" && echo "$missing" | xargs -r apt-get download && for p in *.deb; do dpkg-deb -x "$p" . && rm "$p"; done) >>"$dir/install.log" 2>&1
}

# The applications. NAME_needs installs one, or fails; NAME send and NAME work take the place of a shell.

sidekiq_needs() { debian ruby-sidekiq; }
sidekiq() {
  local d=$dir/debian IFS=:
  local libraries=("$d"/usr/lib/*-linux-gnu) gems=({"$d",}/usr/share/rubygems-integration/*)
  local modules=("$d"/usr/lib/ruby/{vendor_ruby,[0-9]*} "$d"/usr/lib/*/ruby/[0-9]*)
  export PATH=$d/usr/bin:$PATH LD_LIBRARY_PATH="${libraries[*]}" GEM_PATH="${gems[*]}" RUBYLIB="${modules[*]}"
  export REDIS_URL=redis://127.0.0.1:$PORT
  local program=$root/scripts/applications/sidekiq.rb
  if [ "$1" = send ]; then exec ruby "$program" send; fi
  exec ruby -S sidekiq -c 5 -r "$program"
}

python() { PYTHONPATH=$dir/debian/usr/lib/python3/dist-packages exec /usr/bin/python3 "$@"; }

django_needs() { command -v /usr/bin/python3 && debian python3-{django,channels}-redis; }
django() { python "$root/scripts/applications/channel.py" "$1"; }

laravel_needs() { command -v php && debian php-illuminate-{queue,redis,events} php-predis; }
laravel() {
  local d=$dir/debian extension
  local options=(-d "include_path=$d/usr/share/php:/usr/share/php")
  for extension in "$d"/usr/lib/php/*/mbstring.so; do
    if [ -e "$extension" ]; then options+=(-d "extension=$extension"); fi
  done
  exec php "${options[@]}" "$root/scripts/applications/laravel.php" "$1"
}

asynq_needs() {
  mkdir -p "$dir/asynq" && cp "$root/scripts/applications/asynq.go" "$dir/asynq/" && cd "$dir/asynq" &&
    { [ -e go.mod ] || go mod init asynq; } && go get github.com/hibiken/asynq@v0.25.1 && go build -o asynq asynq.go
}
asynq() { exec "$dir/asynq/asynq" "$1"; }

rq_needs() { command -v /usr/bin/python3 && debian python3-rq; }
rq() {
  python -c "
import redis, rq
queue = rq.Queue(connection=redis.Redis(port=$PORT))
queue.enqueue(print)
rq.SimpleWorker([queue], connection=queue.connection).work(burst=True)"
}

bullmq_needs() { command -v npm && npm install --prefix "$dir/npm" --no-audit --no-fund bullmq ioredis; }
bullmq() {
  cd "$dir/npm"
  exec node -e "
const queue = new (require('bullmq').Queue)('tasks', { prefix: '{bull}', connection: { port: $PORT } })
queue.add('task', {}).catch(e => console.log(e.message)).finally(() => process.exit())"
}

count() { sort -u "$DONE" | wc -l; }
did() { [ "$(count)" -ge "$1" ]; }

# works NAME: it does all tasks, though a process is killed after a third of them.
works() {
  local begin=$SECONDS
  : >"$DONE"
  run worker "$1" work
  run sender "$1" send
  within 60 did $((tasks / 3)) || return 1
  end chordd2 KILL
  within 60 did "$tasks" || return 1
  end worker TERM
  echo "$1: $tasks tasks done, $(($(wc -l <"$DONE") - tasks)) of them twice, in $((SECONDS - begin)) s"
  start 2
}

# refuses NAME WHAT: it fails, and says what is missing.
refuses() {
  if ! ("$1") 2>&1 | grep -q -- "$2"; then return 1; fi
  echo "$1: fails as expected, with: $2"
}

go build -C "$root" -o "$dir/" ./cmd/chordd ./cmd/chord
for i in 0 1 2; do start $i; done
export PORT=$((port + 3)) DONE=$dir/done TASKS=$tasks
failed=
for name in "${names[@]}"; do
  if ! ("${name}_needs") >>"$dir/install.log" 2>&1; then
    echo "$name: skipped, it cannot be installed here"
    continue
  fi
  case $name in
    rq) refuses rq "unknown command 'XADD'" ;;
    bullmq) refuses bullmq "nonexistent global variable 'cmsgpack'" ;;
    *) works "$name" ;;
  esac || { echo "$name: FAILED, $(count) of $tasks tasks done"; failed=yes; break; }
done
[ -z "$failed" ]
