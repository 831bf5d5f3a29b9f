#!/usr/bin/env bash
# Packages HEAD in two different directories and checks that the results are identical. Then installs the Debian package
# into a temporary root and runs its programs there, chordd as the systemd unit would and in its own network namespace.
# Steps that need root or a missing tool print SKIP.
#
# The packages are built with CGO_ENABLED=0 and -trimpath. If the caller builds with the same settings, Go's build cache
# already holds everything and only linking remains.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

needs() {
  for program in "$@"; do
    if ! command -v "$program" >/dev/null; then
      echo "SKIP: $program is not installed"
      return 1
    fi
  done
}

for clone in one other/place; do
  git clone -q . "$work/$clone"
  "$work/$clone/scripts/package.sh" "$work/$clone/dist"
done
diff -r "$work/one/dist" "$work/other/place/dist"

tar -tzf "$work"/one/dist/*.tar.gz >"$work/contents"
for file in bin/{chord,chordd,chordsim} share/man/{man1/chord.1,man8/chordd.8,man1/chordsim.1}.gz \
  share/bash-completion/completions/{chord,chordd,chordsim}; do
  grep -q "/usr/$file\$" "$work/contents" || { echo "the tarball does not contain usr/$file" >&2; exit 1; }
done

needs dpkg systemd-sysusers unshare ip || exit 0
if [ "$(id -u)" != 0 ]; then
  echo "SKIP: installing the package requires root"
  exit
fi
root=$work/root
mkdir -p "$root"/var/lib/dpkg/{info,updates}
touch "$root/var/lib/dpkg/status"
dpkg --root="$root" --force-script-chrootless --force-depends --install "$work"/one/dist/*.deb

# The scenarios are built into chordsim, so it must run one without the repository.
chroot "$root" /usr/bin/chordsim run first --nodes 20 --no-progress --out /simulation >/dev/null
[ -s "$root/simulation/report.html" ] || { echo "the installed chordsim wrote no report" >&2; exit 1; }

unit=$root/usr/lib/systemd/system/chordd.service
if needs systemd-analyze; then
  sed "s,^ExecStart=,&$root," "$unit" >"$work/chordd.service"
  systemd-analyze verify "$work/chordd.service"
  systemd-analyze security --offline=true --threshold=15 "$work/chordd.service" | tail -n 1
fi

# Do what systemd would: create the state directory, run the unit's command as its user, and wait until it serves.
owner=$(awk -F : '$1 == "chord" { print $3 ":" $4 }' "$root/etc/passwd")
install -d -m 700 -o "${owner%:*}" -g "${owner#*:}" "$root/var/lib/chord"
export root owner
start=$(sed -n 's/^ExecStart=//p' "$unit") unshare --net bash -euo pipefail -c '
  ip link set lo up
  chroot --userspec="$owner" "$root" $start &
  trap "kill $! 2>/dev/null || true" EXIT
  for try in {1..300}; do
    if chroot "$root" /usr/bin/chord put hello world 2>"$root/refused"; then break; fi
    kill -0 $! && sleep 0.1
  done
  [ "$(chroot "$root" /usr/bin/chord get hello)" = world ] || { cat "$root/refused"; exit 1; }
  kill $!
  wait $!'
echo "the installed programs work"
