#!/usr/bin/env bash
# Installs the programs with the README's command, then runs the documentation's first Go example in a separate module.
# Both use HEAD in place of the published repository.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
module=github.com/chordkv/chord
commit=$(git rev-parse HEAD)

# This commit is the clone's only branch, so @latest resolves to it.
git init -q --bare --initial-branch=main "$work/chord.git"
git push -q "$work/chord.git" HEAD:refs/heads/main
export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$work/chord.git.insteadOf" GIT_CONFIG_VALUE_0="https://$module"
export GOPRIVATE=$module GOBIN=$work/bin

# A user has no GOFLAGS. Keep only those that are part of every key in Go's build cache: dropping them would recompile
# the standard library and all dependencies.
GOFLAGS=$(tr ' ' '\n' <<<"${GOFLAGS-}" | awk '/^-(trimpath|gcflags=)/' | xargs)
export GOFLAGS

install=$(grep -m 1 "^go install $module" README.md)
(cd "$work" && $install)
for program in chord chordd chordsim; do
  version=$("$work/bin/$program" --version)
  echo "$version"
  case $version in *"${commit:0:12}"*) ;; *) echo "$program --version does not report commit $commit" >&2; exit 1 ;; esac
done

mkdir "$work/hello"
awk '/^```/ { if (inside) exit; inside = $0 == "```go"; next } inside' docs/go.md >"$work/hello/main.go"
cd "$work/hello"
go mod init example.com/hello
go get "$module@main"
printed=$(go run .)
echo "$printed"
[ "$printed" = world ]
