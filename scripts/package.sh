#!/usr/bin/env bash
# Builds a tarball and, if dpkg-deb is installed, a Debian package for this machine's architecture. Both contain chord,
# chordd and chordsim with their man pages and shell completions, the systemd unit and the default configuration. The
# build is reproducible: the same commit yields the same bytes.
#
# Usage: scripts/package.sh [DIR]
#
# DIR is the output directory (default: dist).
set -euo pipefail
out=$(realpath -m "${1:-dist}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022
export LC_ALL=C SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}

# Without cgo the programs are static and do not depend on the build machine's C toolchain.
root=$work/root
mkdir -p "$root/usr/bin" "$out"
CGO_ENABLED=0 go build -trimpath -buildvcs=true -ldflags=-s -o "$root/usr/bin/" ./cmd/chord ./cmd/chordd ./cmd/chordsim
version=$("$root/usr/bin/chordd" version | cut -d ' ' -f 2 | cut -c 2-)

install -D -m 644 deploy/systemd/chordd.service -t "$root/usr/lib/systemd/system"
install -D -m 644 deploy/systemd/sysusers.conf "$root/usr/lib/sysusers.d/chord.conf"
install -D -m 644 deploy/systemd/chordd.yaml -t "$root/etc/chord"
install -D -m 644 LICENSE "$root/usr/share/doc/chord/copyright"
mkdir -p "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
for program in chord chordd chordsim; do
  "$root/usr/bin/$program" completion bash >"$root/usr/share/bash-completion/completions/$program"
  "$root/usr/bin/$program" completion zsh >"$root/usr/share/zsh/vendor-completions/_$program"
  "$root/usr/bin/$program" completion fish >"$root/usr/share/fish/vendor_completions.d/$program.fish"
done

mkdir -p "$root"/usr/share/man/man{1,8}
"$root/usr/bin/chord" man | gzip -9n >"$root/usr/share/man/man1/chord.1.gz"
"$root/usr/bin/chordsim" man | gzip -9n >"$root/usr/share/man/man1/chordsim.1.gz"
"$root/usr/bin/chordd" man | gzip -9n >"$root/usr/share/man/man8/chordd.8.gz"

name=chord-$version-linux-$(go env GOARCH)
install -m 644 deploy/README "$root/README" # only in the tarball
tar -C "$root" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --transform "s,^\.,$name," -c . |
  gzip -n >"$out/$name.tar.gz"
rm "$root/README"
echo "$out/$name.tar.gz"

if ! command -v dpkg-deb >/dev/null; then
  echo "skipping the Debian package: dpkg-deb is not installed" >&2
  exit
fi
mkdir "$root/DEBIAN"
debian=${version//-/\~} # so that 1.2.0-rc.1 sorts before 1.2.0
architecture=$(dpkg --print-architecture)
size=$(du -sk --apparent-size "$root" | cut -f 1)
sed "s/@VERSION@/$debian/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/" deploy/debian/control >"$root/DEBIAN/control"
install -m 755 deploy/debian/{postinst,prerm} "$root/DEBIAN"
install -m 644 deploy/debian/copyright -t "$root/usr/share/doc/chord" # replaces the full license text
sed "s/@VERSION@/$debian/; s/@DATE@/$(date -u -R -d "@$SOURCE_DATE_EPOCH")/" deploy/debian/changelog | gzip -9n >"$root/usr/share/doc/chord/changelog.gz"
install -D -m 644 deploy/debian/lintian-overrides "$root/usr/share/lintian/overrides/chord"
echo /etc/chord/chordd.yaml >"$root/DEBIAN/conffiles"
# Level 9, the default, takes several times as long and saves less than 1%.
dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$out/chord_${debian}_$architecture.deb" >/dev/null
echo "$out/chord_${debian}_$architecture.deb"
