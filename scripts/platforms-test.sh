#!/usr/bin/env bash
# Runs the programs and some unit tests as 32-bit Linux programs, and as Windows programs under Wine. It also runs the
# programs for arm64 under QEMU. It needs Linux on amd64, Debian's packages wine, wine64 and binutils-mingw-w64-x86-64,
# and either qemu-aarch64-static or apt-get.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

for program in wine wineserver x86_64-w64-mingw32-ld; do
  command -v "$program" >/dev/null || { echo "$program is not installed" >&2; exit 1; }
done

work=$(mktemp -d)
# Without the overrides, Wine would offer to download .NET and a browser, and add entries to the desktop's menu.
export CGO_ENABLED=0 WINEPREFIX=$work/wine WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='
trap 'wineserver --kill || true; wineserver --wait; rm -rf "$work"' EXIT # affects only this WINEPREFIX

# Installing the package would register binfmt handlers for the whole machine, so it is only unpacked.
if ! command -v qemu-aarch64-static >/dev/null; then
  (cd "$work" && apt-get download -q qemu-user-static && dpkg-deb -x qemu-user-static_*.deb qemu)
  PATH=$PATH:$work/qemu/usr/bin
fi

mkdir "$WINEPREFIX"
wineserver --persistent
wine wineboot --init

# Go's runtime needs ProcessPrng, which Wine 8 lacks. This library forwards it to the older RtlGenRandom.
library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
if [ ! -e "$library" ]; then
  printf 'LIBRARY bcryptprimitives\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n' >"$work/forward.def"
  x86_64-w64-mingw32-as -o "$work/empty.o" </dev/null
  x86_64-w64-mingw32-ld --shared -e 0 -o "$library" "$work/empty.o" "$work/forward.def"
fi

for target in linux-amd64 linux-386 windows-amd64 linux-arm64; do
  GOOS=${target%-*} GOARCH=${target#*-} go build -o "$work/$target/" ./cmd/chord ./cmd/chordd ./cmd/chordsim
done
go test ./internal/e2e -count=1 -v -run '^TestPlatforms' -platforms.dir "$work"

GOOS=windows go test -exec wine ./internal/base/platform
# These packages convert lengths and numbers that come from clients, peers and files.
GOARCH=386 go test ./internal/base/platform ./internal/redis/... ./internal/snapshot ./node/store/... \
  ./rpc/internal/frames ./rpc/internal/wire ./rpc/memcache
# Only the full tier has the largest lengths, and corrupts every byte of a length.
CHORD_FULL=1 GOARCH=386 go test -run '^(TestLargeMessagePack|TestEveryCutAndChangeIsDetected)$' \
  ./internal/redis/lua ./internal/redis/rdb
