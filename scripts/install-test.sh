#!/usr/bin/env bash
# Follows the manual in a copy of the source that has no .git, and whose path contains a space. Installs the programs
# with the README's command, runs the first program of docs/go.md in a separate module, and builds the packages.
# In a Git repository, it then checks that HEAD would also work as a published module.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

root=$PWD
work=$(mktemp -d -t 'chord install.XXXXXX')
trap 'rm -rf "$work"' EXIT
mkdir "$work/chord" "$work/hello"
cp -r ./*.go go.mod go.sum LICENSE README.md cmd deploy docs internal node proto ring rpc scripts sim "$work/chord"
cd "$work/chord"

# A user has no GOFLAGS. Keep only those that are part of every key in Go's build cache: dropping them would recompile
# the standard library and all dependencies.
GOFLAGS=$(tr ' ' '\n' <<<"${GOFLAGS-}" | awk '/^-(trimpath|gcflags=)/' | xargs)
export GOFLAGS GOBIN=$work/bin

grep -m 1 '^go install ' README.md | bash -e
for program in chord chordd chordsim; do
  "$GOBIN/$program" --version
done

# blocks prints the code blocks of one language from the section "A first program".
blocks() {
  sed -n '/^## A first program/,/^## /p' "$work/chord/docs/go.md" |
    awk -v language="$1" '/^```/ { inside = $0 == "```" language; next } inside'
}
blocks go >"$work/hello/main.go"
printed=$(cd "$work/hello" && blocks sh | bash -e)
echo "$printed"
[ "$printed" = world ]

scripts/package.sh
ls dist/chord-[0-9]*.tar.gz

if [ ! -e "$root/.git" ]; then
  echo "SKIP: publishing the module requires a Git repository"
  exit
fi
module=github.com/chordkv/chord
commit=$(git -C "$root" rev-parse HEAD)

# This commit is the clone's only branch, so @latest resolves to it.
git init -q --bare --initial-branch=main "$work/chord.git"
git -C "$root" push -q "$work/chord.git" HEAD:refs/heads/main
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$work/chord.git.insteadOf" GIT_CONFIG_VALUE_0="https://$module"
export GOPRIVATE=$module

cd "$work/hello"
rm go.mod go.sum
go install "$module/cmd/...@latest"
for program in chord chordd chordsim; do
  version=$("$GOBIN/$program" --version)
  echo "$version"
  case $version in *"${commit:0:12}"*) ;; *) echo "$program --version does not report commit $commit" >&2; exit 1 ;; esac
done
go mod init example.com/hello
go get "$module@main"
[ "$(go run .)" = world ]
