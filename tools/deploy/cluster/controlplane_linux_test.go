package cluster

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	gateway      = "10.77.0.1" // the address of the bridge, the API server and the DNS server
	apiPort      = "6443"
	serviceRange = "10.78.0.0/24"
)

// controlPlane is the real part of the cluster.
type controlPlane struct {
	work   string
	token  string // of the administrator
	client *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	c := &controlPlane{work: os.Getenv(workVariable), token: rand.Text()}
	must(t, os.MkdirAll(c.path("logs"), 0o755))
	must(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, "")) // for the names of network namespaces
	must(t, ip("", "link set lo up", "link add pods address 02:00:00:00:00:01 type bridge", "addr add "+gateway+"/16 dev pods", "link set pods up",
		"route add local "+serviceRange+" dev lo"))

	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	authority := c.path("certs/apiserver.crt")
	for name, text := range map[string]string{
		"accounts.key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
		"tokens.csv":   c.token + ",admin,admin,system:masters\n",
		"kubeconfig": fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
			"clusters": [{"name": "test", "cluster": {"server": "https://%s:%s", "certificate-authority": %q}}],
			"users": [{"name": "admin", "user": {"token": %q}}],
			"contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}`, gateway, apiPort, authority, c.token),
	} {
		must(t, os.WriteFile(c.path(name), []byte(text), 0o600))
	}

	c.daemon(t, "etcd", "--data-dir=/run/etcd", "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379",
		"--listen-peer-urls=http://127.0.0.1:2380")
	c.daemon(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address="+gateway, "--advertise-address="+gateway,
		"--secure-port="+apiPort, "--cert-dir=certs", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
		"--service-cluster-ip-range="+serviceRange, "--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
		"--feature-gates=PodTopologyLabelsAdmission=true") // the default since Kubernetes 1.35
	eventually(t, "the API server", func() error {
		text, err := os.ReadFile(authority)
		if err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(text)
		c.client = &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
		return c.get("/readyz", nil)
	})
	common := []string{"--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"}
	c.daemon(t, "kube-controller-manager", append(common, "--root-ca-file="+authority, "--service-account-private-key-file=accounts.key",
		"--node-monitor-grace-period=20s", "--flex-volume-plugin-dir=plugins")...)
	c.daemon(t, "kube-scheduler", common...)
	return c
}

func (c *controlPlane) path(names ...string) string {
	return filepath.Join(append([]string{c.work}, names...)...)
}

// command returns a command that knows only this cluster.
func (c *controlPlane) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.work, "KUBECONFIG=" + c.path("kubeconfig"), "GOGC=400"}
	return cmd
}

// daemon starts a program that runs until the end of the test.
func (c *controlPlane) daemon(t *testing.T, name string, args ...string) {
	log, err := os.Create(c.path("logs", name))
	must(t, err)
	defer log.Close()
	cmd := c.command(name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.work, log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

// run runs kubectl, helm or a shell, and returns the output.
func (c *controlPlane) run(t *testing.T, input, name string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := c.command(name, args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", name, args, err, out, &stderr)
	}
	return string(out)
}

func (c *controlPlane) get(path string, result any) error {
	return c.request(http.MethodGet, path, nil, result)
}

// request sends body as JSON, and decodes the response into result unless that is nil.
func (c *controlPlane) request(method, path string, body, result any) error {
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequest(method, "https://"+gateway+":"+apiPort+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch text, err = io.ReadAll(resp.Body); {
	case err != nil:
		return err
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("%s %s: %s: %.300s", method, path, resp.Status, text)
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}

// object is a JSON object.
type object = map[string]any
