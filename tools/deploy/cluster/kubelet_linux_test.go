package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	nodeCount      = 6
	zoneCount      = 3
	volumesPerNode = 6 // enough for all scenarios
)

// kubelet plays the kubelets of all nodes. Volumes are local to their nodes.
type kubelet struct {
	t     *testing.T
	api   *controlPlane
	tasks sync.WaitGroup

	mu       sync.Mutex
	pods     map[types.UID]*pod
	lost     map[string]bool // by node name
	onSignal func(*pod)      // called before a pod gets SIGTERM
}

func startKubelet(t *testing.T, api *controlPlane) *kubelet {
	k := &kubelet{t: t, api: api, pods: map[types.UID]*pod{}, lost: map[string]bool{}}
	must(t, api.request(http.MethodPost, "/apis/storage.k8s.io/v1/storageclasses", object{
		"metadata":    object{"name": "local", "annotations": object{"storageclass.kubernetes.io/is-default-class": "true"}},
		"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
	}, nil))
	for i := range nodeCount {
		k.addNode(nodeName(i), fmt.Sprint("zone-", i%zoneCount))
	}
	t.Cleanup(k.tasks.Wait)
	every(t, 3*time.Second, k.heartbeat)
	every(t, 500*time.Millisecond, k.sync)
	eventually(t, "the nodes to accept pods", k.checkUntainted)
	return k
}

// checkUntainted returns an error while a node has the taint with which every node starts. The scheduler avoids tainted
// nodes, so the first pods would all get their volumes on the same node.
func (k *kubelet) checkUntainted() error {
	var list corev1.NodeList
	if err := k.api.get("/api/v1/nodes", &list); err != nil {
		return err
	}
	for _, node := range list.Items {
		if len(node.Spec.Taints) > 0 {
			return fmt.Errorf("%s has the taint %s", node.Name, node.Spec.Taints[0].Key)
		}
	}
	return nil
}

func nodeName(i int) string { return fmt.Sprint("node-", i) }

func (k *kubelet) addNode(name, zone string) {
	room := object{"cpu": "8", "memory": "32Gi", "pods": "110"}
	must(k.t, k.api.request(http.MethodPost, "/api/v1/nodes", object{
		"metadata": object{"name": name, "labels": object{corev1.LabelHostname: name, corev1.LabelTopologyZone: zone}},
		"status":   object{"capacity": room, "allocatable": room},
	}, nil))
	for i := range volumesPerNode {
		volume := fmt.Sprint(name, "-", i)
		dir := k.api.path("volumes", volume)
		must(k.t, os.MkdirAll(dir, 0o755))
		onNode := object{"matchExpressions": []object{{"key": corev1.LabelHostname, "operator": "In", "values": []string{name}}}}
		must(k.t, k.api.request(http.MethodPost, "/api/v1/persistentvolumes", object{
			"metadata": object{"name": volume},
			"spec": object{
				"storageClassName": "local", "capacity": object{"storage": "10Gi"}, "accessModes": []string{"ReadWriteOnce"},
				"local": object{"path": dir}, "nodeAffinity": object{"required": object{"nodeSelectorTerms": []object{onNode}}},
			},
		}, nil))
	}
}

func (k *kubelet) heartbeat() error {
	var errs []error
	for i := range nodeCount {
		k.mu.Lock()
		lost := k.lost[nodeName(i)]
		k.mu.Unlock()
		if !lost {
			ready := object{"type": "Ready", "status": "True", "lastHeartbeatTime": time.Now().UTC().Format(time.RFC3339)}
			errs = append(errs, k.api.request(http.MethodPatch, "/api/v1/nodes/"+nodeName(i)+"/status", object{"status": object{"conditions": []object{ready}}}, nil))
		}
	}
	return errors.Join(errs...)
}

// sync starts the pods that have been scheduled, and tells those that are being deleted.
func (k *kubelet) sync() error {
	var list corev1.PodList
	if err := k.api.get("/api/v1/pods?resourceVersion=0", &list); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, spec := range list.Items {
		if spec.Spec.NodeName == "" || k.lost[spec.Spec.NodeName] {
			continue
		}
		p := k.pods[spec.UID]
		if p == nil {
			p = &pod{Pod: spec, kubelet: k, number: len(k.pods) + 2, deleted: make(chan time.Duration, 1)}
			p.power, p.powerOff = context.WithCancel(k.t.Context())
			k.pods[spec.UID] = p
			k.tasks.Go(p.live)
		}
		if grace := spec.DeletionGracePeriodSeconds; grace != nil && !p.terminating.Swap(true) {
			p.deleted <- time.Duration(*grace) * time.Second
		}
	}
	return nil
}

// loseNode cuts a node off and kills its pods, without telling the control plane.
func (k *kubelet) loseNode(name string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.lost[name] = true
	var errs []error
	for _, p := range k.pods {
		if p.Spec.NodeName == name && p.running.Load() {
			errs = append(errs, ip("", "link set "+p.network()+" down"))
			p.powerOff()
		}
	}
	return errors.Join(errs...)
}

// servers returns the running pods of the StatefulSet in a namespace, by name.
func (k *kubelet) servers(namespace string) map[string]*pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	servers := map[string]*pod{}
	for _, p := range k.pods {
		if p.Namespace == namespace && p.Spec.Subdomain != "" && p.running.Load() {
			servers[p.Name] = p
		}
	}
	return servers
}

// beforeSignal sets the function that is called before a pod gets SIGTERM. It may be nil.
func (k *kubelet) beforeSignal(f func(*pod)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.onSignal = f
}

func (k *kubelet) signaling(p *pod) {
	k.mu.Lock()
	f := k.onSignal
	k.mu.Unlock()
	if f != nil {
		f(p)
	}
}
