package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"golang.org/x/net/dns/dnsmessage"

	"github.com/chordkv/chord/internal/base/platform"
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
	startContainers(t, pods, names, "search default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n",
		"openssl rand -hex 32 >secret; chmod 400 secret; chown 65532 secret")
}

// TestDeployCompose does so with those of deploy/compose, and then follows the file's instructions for a Redis client.
func TestDeployCompose(t *testing.T) {
	fullTier(t)
	text, err := os.ReadFile(composeFile)
	if err != nil {
		t.Fatal(err)
	}
	var createSecret string
	for _, m := range regexp.MustCompile(`(?m)^#   (?:sudo )?(.*secret\n)`).FindAllStringSubmatch(string(text), -1) {
		createSecret += m[1]
	}
	h, servers := startContainers(t, servicesOfCompose(t), make(dnstest.Records), "options ndots:0\n", createSecret)
	printed := make(map[string]string) // by subcommand
	for _, m := range regexp.MustCompile(`(?m)^#   docker compose exec (?:-T )?one (\S+) ([^>\n]+)`).FindAllStringSubmatch(string(text), -1) {
		args := strings.Fields(m[2])
		command := slices.Concat(servers[0].within, []string{filepath.Join(binDir, m[1])}, args)
		cmd, stderr := exec.CommandContext(t.Context(), command[0], command[1:]...), new(strings.Builder)
		cmd.Env, cmd.Dir, cmd.Stderr = environment(), t.TempDir(), stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", m[0], err, stderr)
		}
		printed[args[0]] = strings.TrimSpace(string(out))
	}
	config := &tls.Config{ServerName: "one", RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(printed["authority"]))
	plain, err := h.dialFrom(1)(t.Context(), h.addr(0)+":6479")
	if err != nil {
		t.Fatal(err)
	}
	conn := tls.Client(plain, config)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "AUTH web %s\r\nSET k v\r\nQUIT\r\n", printed["token"])
	err = errors.Join(err, conn.SetDeadline(time.Now().Add(patience(time.Minute))))
	if got, failed := io.ReadAll(conn); string(got) != "+OK\r\n+OK\r\n+OK\r\n" {
		t.Errorf("the Redis client got %q (%v)", got, errors.Join(err, failed))
	}
}

// startContainers starts a process on a host for each container, with the DNS as cluster or engine would have it, and
// volumes in folders of the test. Then it uses the ring as somebody does who is in a container. The processes run
// as the image's user, and the script createSecret writes their file "secret".
func startContainers(t *testing.T, containers []container, names dnstest.Records, resolver, createSecret string) (*hosts, []*chordd) {
	t.Helper()
	h := newHosts(t, len(containers)+1) // the last one has the DNS
	for i, c := range containers {
		names[c.host] = []dnsmessage.ResourceBody{&dnsmessage.AResource{A: netip.MustParseAddr(h.addr(i)).As4()}}
	}
	h.serveDNS(len(containers), names)
	dir := t.TempDir()
	resolvConf, secret := filepath.Join(dir, "resolv.conf"), filepath.Join(dir, "secret")
	if err := os.WriteFile(resolvConf, []byte("nameserver "+h.addr(len(containers))+"\n"+resolver), 0o644); err != nil {
		t.Fatal(err)
	}
	shell := func(script string, args ...string) {
		t.Helper()
		cmd := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	shell(createSecret)
	shell(`chmod a+rx . .. "$1"`, binDir)

	processes := make([]*chordd, len(containers))
	for i, c := range containers {
		d := h.newChordd(i)
		volumes := strings.NewReplacer("/data/", filepath.Dir(d.data)+"/", "/secret/secret", secret, "/run/secrets/chord", secret)
		shell(`chown 65532 "$1"`, filepath.Dir(d.data))
		d.args = nil
		for _, arg := range c.args {
			d.args = append(d.args, volumes.Replace(arg))
		}
		// The programs in the image have Go's own resolver only.
		d.within = append(d.within, "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, resolvConf,
			"setpriv", "--reuid=65532", "--regid=65532", "--clear-groups", "--pdeathsig=keep", "env", "GODEBUG=netdns=go")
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
	if log := processes[0].printed(); strings.Contains(log, platform.RestrictCommand) {
		t.Errorf("the server warns of its secret's permissions:\n%s", log)
	}
	if out := chordWithin(t, processes[0].within, "put", "hello", "world"); out.code != 0 {
		t.Fatalf("chord put: exit code %d, %s", out.code, out.stderr)
	}
	if out := chordWithin(t, processes[1].within, "get", "hello"); strings.TrimSpace(out.stdout) != "world" {
		t.Errorf("chord get: %q, exit code %d, %s", out.stdout, out.code, out.stderr)
	}
	return h, processes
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

const composeFile = "../../deploy/compose/compose.yaml"

// servicesOfCompose returns the services in the order of their names.
func servicesOfCompose(t *testing.T) (services []container) {
	t.Helper()
	text, err := os.ReadFile(composeFile)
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
	slices.SortFunc(services, func(a, b container) int { return strings.Compare(a.host, b.host) })
	if len(services) != 3 {
		t.Fatalf("got %d services", len(services))
	}
	return services
}
