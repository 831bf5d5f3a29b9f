#!/usr/bin/env bash
# Prints the Kubernetes manifest, which is generated from the Helm chart. It needs helm. To update the manifest:
#
#   scripts/manifest.sh >deploy/kubernetes/chord/chord.yaml
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cat <<'HEADER'
# An encrypted ring of three servers; see docs/kubernetes.md. Run in the root of the repository:
#
#   docker build -f deploy/Dockerfile -t chord:latest .    # then push it to your cluster's registry
#   kubectl apply -k deploy/kubernetes/chord
#
# To customize the ring, write a kustomization that lists this directory in its resources, or use the Helm chart.
# Generated from deploy/chart by scripts/manifest.sh.
HEADER
# A ring that was installed from the manifest may run on fewer than three nodes, so it gets no hard anti-affinity.
helm template chord deploy/chart --set hardAntiAffinity=false |
  grep -vE '^(# Source: .*| *helm\.sh/.*|  annotations:|)$' | tail -n +2
