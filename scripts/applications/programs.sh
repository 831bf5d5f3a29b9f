# Installs and starts the applications of ../applications.sh, which sets $root, $dir and $drivers.
# shellcheck shell=bash disable=SC2154

debian=$dir/debian
declare -A packages=(
  [celery]='python3-celery python3-redis'
  [rq]='python3-rq'
  [laravel]='php-cli php-redis php-illuminate-bus php-illuminate-events php-illuminate-queue php-illuminate-redis'
  [sidekiq]='ruby-sidekiq'
  [symfony]='php-cli php-redis php-symfony-event-dispatcher php-symfony-messenger php-symfony-redis-messenger'
  [haproxy]='haproxy'
  [django]='python3-channels-redis python3-django-redis'
)

needs() { command -v "$1" >/dev/null || { echo "$1 is not installed; it is needed for $2"; return 1; }; }

# install_debian NAMES...: unpacks the packages that the applications need and the system lacks.
install_debian() {
  local name wanted=() archive
  for name in "$@"; do read -ra wanted <<<"${wanted[*]} ${packages[$name]-}"; done
  if [ ${#wanted[@]} -eq 0 ]; then return; fi
  needs apt-get "Debian's packages"
  mkdir -p "$debian"
  cd "$debian" || return
  if ! download "${wanted[@]}"; then # the system's package lists may be missing or outdated, and only root can update them
    mkdir -p "$dir/lists/partial"
    apt-get -o "Dir::State::Lists=$dir/lists" -o "Dir::Cache=$dir/lists" update
    download -o "Dir::State::Lists=$dir/lists" -o "Dir::Cache=$dir/lists" "${wanted[@]}"
  fi
  for archive in *.deb; do
    if [ -e "$archive" ]; then dpkg-deb -x "$archive" .; fi
  done
}

# download [-o OPTION ...] PACKAGES...
download() {
  local options=() missing
  while [ "$1" = -o ]; do options+=("$1" "$2"); shift 2; done
  missing=$(apt-get "${options[@]}" -s install --no-install-recommends "$@" | awk '/^Inst/ { print $2 }') &&
    xargs -r apt-get "${options[@]}" download <<<"$missing"
}

install_bullmq() {
  needs npm BullMQ
  npm install --prefix "$dir/npm" --no-audit --no-fund --ignore-scripts bullmq@6.9.0 ioredis@6.2.0
}

install_asynq() {
  mkdir -p "$dir/asynq"
  cd "$dir/asynq" || return
  cp "$drivers/asynq.go" .
  if [ ! -e go.mod ]; then go mod init asynq; fi
  go get github.com/hibiken/asynq@v0.25.1
  go build -o asynq asynq.go
}

install_goredis() { go build -C "$root/tools/doors" -o "$dir/goredis" "$drivers/goredis.go"; }

# The interpreters. Each prefers unpacked files to those of the system, and replaces the calling shell.

use_debian() {
  local IFS=: libraries=("$debian"/usr/lib/*-linux-gnu)
  export PATH=$debian/usr/bin:/usr/bin:$PATH LD_LIBRARY_PATH="${libraries[*]}"
}

python() {
  if [ -n "${APPLICATIONS_PYTHON-}" ]; then PYTHONPATH=$drivers exec "$APPLICATIONS_PYTHON" "$@"; fi
  use_debian
  PYTHONPATH=$drivers:$debian/usr/lib/python3/dist-packages exec python3 "$@"
}

ruby() {
  use_debian
  local IFS=: gems=({"$debian",}/usr/share/rubygems-integration/*)
  local modules=("$debian"/usr/lib/ruby/{vendor_ruby,[0-9]*} "$debian"/usr/lib/*/ruby/[0-9]*)
  GEM_PATH="${gems[*]}" RUBYLIB="${modules[*]}" exec ruby "$@"
}

php() {
  use_debian
  local extension options=(-n -d "include_path=$debian/usr/share/php:/usr/share/php" -d 'error_reporting=E_ALL & ~E_DEPRECATED')
  for extension in ctype mbstring igbinary redis; do
    options+=(-d "extension=$(first {"$debian",}/usr/lib/php/*/"$extension.so")")
  done
  exec "$(first {"$debian",}/usr/bin/php[0-9]*)" "${options[@]}" "$@"
}

haproxy() {
  use_debian
  exec "$(first {"$debian",}/usr/sbin/haproxy)" "$@"
}

# first PATHS...: prints the first path that exists.
first() {
  local path
  for path in "$@"; do
    if [ -e "$path" ]; then echo "$path"; return; fi
  done
}

# The applications. Each takes the role "send" or "work".

celery() {
  if [ "$1" = send ]; then python "$drivers/celery_tasks.py"; fi
  # The default concurrency is the number of processors. docs/applications.md explains the other flags.
  python -m celery --app celery_tasks worker --concurrency 2 ${FAILOVER:+--without-mingle --without-gossip}
}

rq() {
  if [ "$1" = send ]; then python "$drivers/rq_tasks.py"; fi
  python -m rq.cli worker --url "$REDIS_URL"
}

sidekiq() {
  if [ "$1" = send ]; then ruby "$drivers/sidekiq.rb" send; fi
  ruby -S sidekiq --require "$drivers/sidekiq.rb"
}

bullmq() { NODE_PATH=$dir/npm/node_modules exec node "$drivers/bullmq.js" "$1"; }
laravel() { php "$drivers/laravel.php" "$1"; }
symfony() { php "$drivers/symfony.php" "$1"; }
django() { python "$drivers/channel.py" "$1"; }
asynq() { exec "$dir/asynq/asynq" "$1"; }
goredis() { exec "$dir/goredis"; }
