package deploy

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/yaml"
)

const kubernetes = "../../deploy/kubernetes"

// decode returns the objects of a file. An unknown field, one that is there twice, or a value of another type is an
// error, except in the objects of the Prometheus Operator.
func decode(t *testing.T, text []byte) (objects []runtime.Object) {
	t.Helper()
	scheme := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{appsv1.AddToScheme, batchv1.AddToScheme, corev1.AddToScheme, networkingv1.AddToScheme, policyv1.AddToScheme, rbacv1.AddToScheme} {
		if err := add(scheme); err != nil {
			t.Fatal(err)
		}
	}
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	documents := yaml.NewDocumentDecoder(io.NopCloser(bytes.NewReader(text)))
	defer documents.Close()
	for document := make([]byte, len(text)); ; {
		n, err := documents.Read(document)
		if errors.Is(err, io.EOF) {
			return objects
		}
		if err != nil {
			t.Fatal(err)
		}
		object, _, err := decoder.Decode(document[:n], nil, nil)
		if runtime.IsNotRegisteredError(err) && bytes.Contains(document[:n], []byte("apiVersion: monitoring.coreos.com/")) {
			custom := new(unstructured.Unstructured)
			object, err = custom, yaml.UnmarshalStrict(document[:n], &custom.Object)
		}
		if err != nil {
			t.Fatal(err)
		}
		objects = append(objects, object)
	}
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// TestManifests: all files for kubectl are objects of Kubernetes whose parts fit together.
func TestManifests(t *testing.T) {
	files, err := filepath.Glob(kubernetes + "/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("%v, %v", files, err)
	}
	for _, name := range append(files, kubernetes+"/chord/chord.yaml") {
		t.Run(filepath.Base(name), func(t *testing.T) {
			checkObjects(t, decode(t, read(t, name)))
		})
	}
}

func checkObjects(t *testing.T, objects []runtime.Object) {
	t.Helper()
	if len(objects) == 0 {
		t.Fatal("no object")
	}
	for _, o := range objects {
		switch o := o.(type) {
		case *appsv1.StatefulSet:
			checkPods(t, &o.Spec.Template.Spec, o.Spec.VolumeClaimTemplates)
			checkSelectors(t, objects, o)
			checkMovable(t, &o.Spec.Template.Spec)
		case *batchv1.CronJob:
			checkPods(t, &o.Spec.JobTemplate.Spec.Template.Spec, nil)
		case *batchv1.Job:
			checkPods(t, &o.Spec.Template.Spec, nil)
		}
	}
}

// checkPods checks what containers say by name: the API server takes a pod that has no such port, or variable.
func checkPods(t *testing.T, pod *corev1.PodSpec, claims []corev1.PersistentVolumeClaim) {
	t.Helper()
	var volumes []string
	for _, v := range pod.Volumes {
		volumes = append(volumes, v.Name)
	}
	for _, c := range claims {
		volumes = append(volumes, c.Name)
	}
	for _, c := range pod.Containers {
		for _, m := range c.VolumeMounts {
			if !slices.Contains(volumes, m.Name) {
				t.Errorf("%s: no volume %s", c.Name, m.Name)
			}
		}
		for _, p := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
			if p != nil && !slices.ContainsFunc(c.Ports, func(port corev1.ContainerPort) bool { return intstr.FromString(port.Name) == p.HTTPGet.Port }) {
				t.Errorf("%s: no port %s", c.Name, p.HTTPGet.Port.String())
			}
		}
		for _, arg := range c.Args {
			for _, used := range regexp.MustCompile(`\$\((\w+)\)`).FindAllStringSubmatch(arg, -1) {
				if !slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == used[1] }) {
					t.Errorf("%s: no variable %s", c.Name, used[1])
				}
			}
		}
	}
}

// checkMovable checks that a server's node can be drained, and that the server can return to the node with its volume.
func checkMovable(t *testing.T, pod *corev1.PodSpec) {
	t.Helper()
	for _, v := range pod.Volumes {
		if v.EmptyDir != nil {
			t.Errorf("the emptyDir %s blocks kubectl drain", v.Name)
		}
	}
	for _, spread := range pod.TopologySpreadConstraints {
		if spread.WhenUnsatisfiable != corev1.ScheduleAnyway {
			t.Errorf("the spread over %s can leave a pod pending", spread.TopologyKey)
		}
	}
}

// checkSelectors checks that whatever is about pods is about those of the set.
func checkSelectors(t *testing.T, objects []runtime.Object, set *appsv1.StatefulSet) {
	t.Helper()
	selectors := map[string]*metav1.LabelSelector{"the set itself": set.Spec.Selector}
	for _, spread := range set.Spec.Template.Spec.TopologySpreadConstraints {
		selectors["the spread over "+spread.TopologyKey] = spread.LabelSelector
	}
	for _, o := range objects {
		switch o := o.(type) {
		case *corev1.Service:
			selectors["service "+o.Name] = metav1.SetAsLabelSelector(o.Spec.Selector)
			if headless := o.Spec.ClusterIP == corev1.ClusterIPNone; headless != (o.Name == set.Spec.ServiceName) {
				t.Errorf("service %s: headless is %v, but the set's service is %s", o.Name, headless, set.Spec.ServiceName)
			}
		case *networkingv1.NetworkPolicy:
			selectors["network policy "+o.Name] = &o.Spec.PodSelector
		case *policyv1.PodDisruptionBudget:
			selectors["budget "+o.Name] = o.Spec.Selector
		}
	}
	if len(selectors) < 4 {
		t.Errorf("got %d selectors", len(selectors))
	}
	for name, s := range selectors {
		selector, err := metav1.LabelSelectorAsSelector(s)
		if err != nil || selector.Empty() || !selector.Matches(labels.Set(set.Spec.Template.Labels)) {
			t.Errorf("%s does not select the pods: %v, %v", name, selector, err)
		}
	}
}

// Argo CD reports an object that deletes itself as missing, unless it is a hook.
func TestManifestJobIsHook(t *testing.T) {
	job := only[*batchv1.Job](t, decode(t, read(t, kubernetes+"/chord/chord.yaml")))
	if job.Spec.TTLSecondsAfterFinished == nil || job.Annotations["argocd.argoproj.io/hook"] != "Sync" {
		t.Errorf("got the TTL %v and the annotations %v", job.Spec.TTLSecondsAfterFinished, job.Annotations)
	}
}

// only returns the one object of type T.
func only[T runtime.Object](t *testing.T, objects []runtime.Object) T {
	t.Helper()
	var found []T
	for _, o := range objects {
		if o, ok := o.(T); ok {
			found = append(found, o)
		}
	}
	if len(found) != 1 {
		t.Fatalf("got %d objects in %T, want 1", len(found), found)
	}
	return found[0]
}

// TestKustomize: "kubectl apply -k" gets the same objects.
func TestKustomize(t *testing.T) {
	kubectl, err := exec.LookPath("kubectl")
	if err != nil {
		t.Skip("kubectl is not installed")
	}
	out, err := exec.Command(kubectl, "kustomize", kubernetes+"/chord").Output()
	if err != nil {
		t.Fatal(err)
	}
	got, want := decode(t, out), decode(t, read(t, kubernetes+"/chord/chord.yaml"))
	for _, o := range want {
		if !slices.ContainsFunc(got, func(other runtime.Object) bool { return reflect.DeepEqual(o, other) }) {
			t.Errorf("missing, or changed: %v", o)
		}
	}
	if len(got) != len(want) {
		t.Errorf("got %d objects, want %d", len(got), len(want))
	}
}
