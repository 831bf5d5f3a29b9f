package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/chordkv/chord/internal/testutil/dnstest"
)

// container is how a file in deploy starts a chordd.
type container struct {
	host        string // its name in the DNS, with the last dot
	args        []string
	environment []string
}

// TestDeployKubernetes starts a ring with the very arguments of deploy/kubernetes/chord.
func TestDeployKubernetes(t *testing.T) {
	fullTier(t)
	const domain = "chord.default.svc.cluster.local."
	names := make(dnstest.Records)
	pods := podsOfKubernetes(t, domain)
	for _, pod := range pods {
		names["_chord._tcp."+domain] = append(names["_chord._tcp."+domain], dnstest.SRV(pod.host, 7400))
	}
	startContainers(t, pods, names, "search default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n")
}

// TestDeployCompose does so with those of deploy/compose.
func TestDeployCompose(t *testing.T) {
	fullTier(t)
	startContainers(t, servicesOfCompose(t), make(dnstest.Records), "options ndots:0\n")
}

// startContainers starts a process on a host for each container, with the DNS as cluster or engine would have it, and
// volumes in folders of the test. Then it uses the ring as somebody does who is in a container.
func startContainers(t *testing.T, containers []container, names dnstest.Records, resolver string) {
	t.Helper()
	h := newHosts(t, len(containers)+1) // the last one has the DNS
	for i, c := range containers {
		names[c.host] = []dnsmessage.ResourceBody{&dnsmessage.AResource{A: netip.MustParseAddr(h.addr(i)).As4()}}
	}
	h.serveDNS(len(containers), names)
	dir := t.TempDir()
	resolvConf, secret := filepath.Join(dir, "resolv.conf"), filepath.Join(dir, "secret")
	for name, text := range map[string]string{
		resolvConf: "nameserver " + h.addr(len(containers)) + "\n" + resolver,
		secret:     strings.Repeat("0123456789abcdef", 4) + "\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	processes := make([]*chordd, len(containers))
	for i, c := range containers {
		d := h.newChordd(i)
		volumes := strings.NewReplacer("/data/", filepath.Dir(d.data)+"/", "/secret/secret", secret, "/run/secrets/chord", secret)
		d.args = nil
		for _, arg := range c.args {
			d.args = append(d.args, volumes.Replace(arg))
		}
		// The programs in the image have Go's own resolver only.
		d.within = append(d.within, "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, resolvConf, "env", "GODEBUG=netdns=go")
		for _, variable := range c.environment {
			d.within = append(d.within, volumes.Replace(variable))
		}
		d.start()
		processes[i] = d
	}
	waitReady(t, processes...)
	eventually(t, 20*time.Second, "settled", func() error {
		var errs []error
		for _, d := range processes {
			_, err := d.get("/readyz?settled")
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
	if out := chordWithin(t, processes[0].within, "put", "hello", "world"); out.code != 0 {
		t.Fatalf("chord put: exit code %d, %s", out.code, out.stderr)
	}
	if out := chordWithin(t, processes[1].within, "get", "hello"); strings.TrimSpace(out.stdout) != "world" {
		t.Errorf("chord get: %q, exit code %d, %s", out.stdout, out.code, out.stderr)
	}
}

// serveDNS answers queries on a host until the end of the test.
func (h *hosts) serveDNS(i int, names dnstest.Records) {
	h.t.Helper()
	var conn net.PacketConn
	err := h.on(i, func() (err error) {
		conn, err = net.ListenPacket("udp4", h.addr(i)+":53")
		return err
	})
	if err != nil {
		h.t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- names.Serve(conn) }()
	h.t.Cleanup(func() {
		conn.Close()
		if err := <-ended; err != nil {
			h.t.Error(err)
		}
	})
}

// podsOfKubernetes returns the pods of the StatefulSet, as the cluster would make them in the namespace "default".
func podsOfKubernetes(t *testing.T, domain string) (pods []container) {
	t.Helper()
	f, err := os.Open("../../deploy/kubernetes/chord/chord.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var set struct {
		Kind string
		Spec struct {
			Replicas int
			Template struct {
				Spec struct {
					Containers []struct {
						Args []string
						Env  []struct{ Name, Value string }
					}
				}
			}
		}
	}
	for d := yaml.NewDecoder(f); set.Kind != "StatefulSet"; { // Bound: the file ends
		if err := d.Decode(&set); err != nil {
			t.Fatal(err)
		}
	}
	chordd := set.Spec.Template.Spec.Containers[0]
	for i := range set.Spec.Replicas {
		name := fmt.Sprintf("chord-%d", i)
		pod := container{host: name + "." + domain}
		for _, arg := range chordd.Args {
			pod.args = append(pod.args, strings.NewReplacer("$(POD)", name, "$(NAMESPACE)", "default").Replace(arg))
		}
		for _, e := range chordd.Env {
			if e.Value != "" { // otherwise the kubelet provides the value
				pod.environment = append(pod.environment, e.Name+"="+e.Value)
			}
		}
		pods = append(pods, pod)
	}
	return pods
}

func servicesOfCompose(t *testing.T) (services []container) {
	t.Helper()
	text, err := os.ReadFile("../../deploy/compose/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Services map[string]struct {
			Command     []string
			Environment map[string]string
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	for name, service := range file.Services {
		c := container{host: name + ".", args: service.Command}
		for variable, value := range service.Environment {
			c.environment = append(c.environment, variable+"="+value)
		}
		services = append(services, c)
	}
	if len(services) != 3 {
		t.Fatalf("got %d services", len(services))
	}
	return services
}
