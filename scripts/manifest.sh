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
# Without Helm, the Job must delete itself. Argo CD would then report it as missing, unless it is a hook. The chart cannot
# have that annotation, because Argo CD ignores Helm's hooks in an application that has hooks of its own.
helm template chord deploy/chart --set hardAntiAffinity=false | awk '
  /helm.sh\/hook-weight/ { print "  annotations: {argocd.argoproj.io/hook: Sync}" }
  /^  podFailurePolicy:/ { print "  ttlSecondsAfterFinished: 30 # a Job cannot be changed, so it must be gone before another image is applied" }
  NR > 1 && NF > 0 && !/^# Source: |^ *helm.sh\/|^  annotations:$/'
