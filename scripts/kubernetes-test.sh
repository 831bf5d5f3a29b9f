#!/usr/bin/env bash
# Tests the Helm chart and the manifest against a real Kubernetes control plane; see tools/deploy/cluster. It needs
# Linux and root. If helm or a program of Kubernetes is missing and micromamba is installed, the script installs them
# from conda-forge into a temporary directory. Arguments go to go test, as in: -run TestKubernetes/Upgrade
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

released=ec927ce1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

missing() {
  for program in "$@"; do command -v "$program" >/dev/null || printf ' %s' "$program"; done
}

if [ "$(id -u)" -ne 0 ]; then
  echo "this test needs root, because it creates network namespaces" >&2
  exit 1
fi
programs=(etcd kube-apiserver kube-controller-manager kube-scheduler kubectl helm)
if [ -n "$(missing "${programs[@]}")" ] && command -v micromamba >/dev/null; then
  micromamba create -y -q -p "$work/env" -c conda-forge etcd kubernetes-server kubernetes-client kubernetes-helm
  PATH=$work/env/bin:$PATH
fi
absent=$(missing "${programs[@]}" ip unshare)
if [ -n "$absent" ]; then
  echo "this test needs these programs:$absent" >&2
  exit 1
fi

export CGO_ENABLED=0 # the pods have no C library
umask 022            # the pods do not run as root
mkdir "$work/source"
git archive "$released" | tar -x -C "$work/source"
go -C "$work/source" build -trimpath -o "$work/images/released/" ./cmd/chord ./cmd/chordd
go build -trimpath -o "$work/images/latest/" ./cmd/chord ./cmd/chordd
CHORD_KUBERNETES_IMAGES=$work/images go -C tools/deploy test -count=1 -timeout=30m -v ./... "$@"
