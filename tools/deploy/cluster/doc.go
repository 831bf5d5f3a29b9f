// Package cluster tests the Helm chart and the manifest against a real Kubernetes control plane: etcd, the API server,
// the controller manager and the scheduler. Run it with scripts/kubernetes-test.sh.
//
// No container engine takes part. The test plays the kubelet: each pod is a process with its own network namespace and
// root directory, and with the arguments, environment, volumes, probes, hook and grace period of its specification. The
// test also plays the cluster's DNS and kube-proxy, both from the real EndpointSlices. It does not enforce resource
// limits or network policies.
package cluster
