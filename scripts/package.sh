#!/usr/bin/env bash
# Builds a tarball and, if dpkg-deb is installed, a Debian package. Both contain chord, chordd and chordsim with their
# man pages and shell completions, the systemd unit and the default configuration. For Windows, it builds a zip file
# with the three programs. The build is reproducible: the same commit yields the same bytes. In a copy without .git,
# the package's version contains the time of the build, or SOURCE_DATE_EPOCH if that is set.
#
# Usage: [GOOS=windows] [GOARCH=ARCH] scripts/package.sh [DIR]
#
# DIR is the output directory (default: dist). The default platform is this machine's. GOARCH=arm means ARMv7.
set -euo pipefail
out=$(realpath -m "${1:-dist}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022
if [ -e .git ]; then
  vcs=true changed=$(git log -1 --format=%ct)
else
  vcs=false changed=$(date +%s)
fi
export LC_ALL=C SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$changed}

os=$(go env GOOS) arch=$(go env GOARCH)
if [ "$os" != linux ] && [ "$os" != windows ]; then
  echo "there is no package for $os; set GOOS to linux or windows, or run: go install ./cmd/..." >&2
  exit 2
fi

# Without cgo the programs are static and do not depend on the build machine's C toolchain.
build() {
  CGO_ENABLED=0 GOARM=7 go build -trimpath -buildvcs="$vcs" -ldflags=-s -o "$1/" ./cmd/chord ./cmd/chordd ./cmd/chordsim
}
root=$work/root
mkdir -p "$root/usr/bin" "$out"
build "$root/usr/bin"

# The version, the man pages and the completions come from programs that this machine can run.
native=$root/usr/bin
if [ "$os/$arch" != "$(go env GOHOSTOS)/$(go env GOHOSTARCH)" ]; then
  native=$work/native
  GOOS=$(go env GOHOSTOS) GOARCH=$(go env GOHOSTARCH) build "$native"
fi
version=$("$native/chordd" version | cut -d ' ' -f 2)
if [ "$version" = devel ]; then
  # This has the form of a commit's version, so that a package manager orders both kinds by their time.
  version=$(grep -o -m 1 'v[0-9.]*-dev\.' internal/cli/build.go)$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S)
fi
version=${version#v}
name=chord-$version-$os-${arch/%arm/armv7}

if [ "$os" = windows ]; then
  mv "$root/usr/bin" "$work/$name"
  install -m 644 LICENSE "$work/$name/LICENSE.txt"
  install -m 644 deploy/README-windows.txt "$work/$name/README.txt"
  touch -d "@$SOURCE_DATE_EPOCH" "$work/$name"/*
  (cd "$work" && TZ=UTC zip -q -X "$name.zip" "$name"/*)
  mv "$work/$name.zip" "$out"
  echo "$out/$name.zip"
  exit
fi

install -D -m 644 deploy/systemd/chordd.service -t "$root/usr/lib/systemd/system"
install -D -m 644 deploy/systemd/sysusers.conf "$root/usr/lib/sysusers.d/chord.conf"
install -D -m 644 deploy/systemd/chordd.yaml -t "$root/etc/chord"
install -D -m 644 LICENSE "$root/usr/share/doc/chord/copyright"
mkdir -p "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
for program in chord chordd chordsim; do
  "$native/$program" completion bash >"$root/usr/share/bash-completion/completions/$program"
  "$native/$program" completion zsh >"$root/usr/share/zsh/vendor-completions/_$program"
  "$native/$program" completion fish >"$root/usr/share/fish/vendor_completions.d/$program.fish"
done

mkdir -p "$root"/usr/share/man/man{1,8}
"$native/chord" man | gzip -9n >"$root/usr/share/man/man1/chord.1.gz"
"$native/chordsim" man | gzip -9n >"$root/usr/share/man/man1/chordsim.1.gz"
"$native/chordd" man | gzip -9n >"$root/usr/share/man/man8/chordd.8.gz"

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
case $arch in
  386) architecture=i386 ;;
  arm) architecture=armhf ;;
  *) architecture=${arch/%le/el} ;; # Go's ppc64le is Debian's ppc64el
esac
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
