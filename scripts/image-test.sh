#!/usr/bin/env bash
# Builds the image, and moves data between containers with only the image's programs. It needs Docker.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

name=chord-image-test-$$
trap 'docker rm --force --volumes "$name"-{source,restored,imported}; docker rmi "$name"' EXIT

# chord CONTAINER ARGS...
chord() { docker exec --interactive "$name-$1" chord "${@:2}"; }

docker build --file deploy/Dockerfile --tag "$name" .
for ring in source restored imported; do
  docker run --detach --network none --name "$name-$ring" "$name" --data /data/chord
  for _ in {1..60}; do
    if chord "$ring" status --check --quiet; then break; fi
    sleep 1
  done
done

chord source put hello world
chord source snapshot save - | chord restored snapshot restore -
chord source export - --format rdb | chord imported import - # needs /tmp
for ring in restored imported; do
  [ "$(chord "$ring" get hello)" = world ] || { echo "the $ring ring lacks the key" >&2; exit 1; }
done
