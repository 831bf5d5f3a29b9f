package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	replicas   = 3 // chordd's default, and the initial number of servers
	maxServers = 5
)

// These are the offsets of a server's ports.
const (
	peerPort = iota
	_        // gossip
	adminPort
	redisPort
	singlePort
	portsPerServer
)

// A cluster is a ring of servers with default settings, and its clients. Servers are identified by their index.
type cluster struct {
	options *options
	data    dataset
	dir     string // contains the data directories
	name    string // for the log files
	servers []*process
	clients *clients
	cancel  context.CancelCauseFunc
}

// newCluster returns a cluster without servers, and a context that ends if one of them dies. The caller must close it.
func newCluster(ctx context.Context, o *options, d dataset, name string) (context.Context, *cluster, error) {
	if err := checkPorts(o.port, maxServers*portsPerServer); err != nil {
		return nil, nil, err
	}
	dir, err := os.MkdirTemp(o.dir, "running-")
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &cluster{options: o, data: d, dir: dir, name: name, clients: newClients(o, d), cancel: cancel}, nil
}

func (c *cluster) close() {
	c.cancel(nil)
	c.killAll()
	c.clients.running.Wait()
	os.RemoveAll(c.dir)
}

func (c *cluster) killAll() {
	for _, p := range c.servers {
		p.kill()
	}
}

func (c *cluster) port(server, offset int) int {
	return c.options.port + server*portsPerServer + offset
}

func (c *cluster) addr(server, offset int) string { return loopback(c.port(server, offset)) }

func (c *cluster) dataDir(server int) string { return filepath.Join(c.dir, strconv.Itoa(server)) }

// run starts a program as the next server, or in place of a stopped one.
func (c *cluster) run(server int, program string, args ...string) error {
	log := filepath.Join(c.options.dir, "logs", fmt.Sprintf("%v-%s-%d.log", c.data, c.name, server))
	p, err := start(log, c.cancel, program, args...)
	if err != nil {
		return err
	}
	if server == len(c.servers) {
		c.servers = append(c.servers, nil)
	}
	c.servers[server] = p
	return nil
}

func (c *cluster) start(server int) error {
	founders := []string{c.addr(0, peerPort), c.addr(1, peerPort), c.addr(2, peerPort)}
	args := []string{
		"--data", c.dataDir(server), "--listen", c.addr(server, peerPort), "--admin", c.addr(server, adminPort),
		"--resp", c.addr(server, redisPort), "--resp-single", c.addr(server, singlePort), "--join", strings.Join(founders, ","),
	}
	if server < replicas {
		args = append(args, "--bootstrap-expect", strconv.Itoa(replicas))
	}
	return c.run(server, c.options.chordd, args...)
}

// startReady starts a server, and waits until it reports that it is ready.
func (c *cluster) startReady(ctx context.Context, server int) error {
	if err := c.start(server); err != nil {
		return err
	}
	return c.options.await(ctx, "readiness", func(ctx context.Context) error { return c.probe(ctx, server, "/readyz") })
}

// startInSync starts servers, and waits until all replicas are in sync.
func (c *cluster) startInSync(ctx context.Context, servers ...int) error {
	for _, i := range servers {
		if err := c.start(i); err != nil {
			return err
		}
	}
	return c.awaitSync(ctx)
}

// avoid connects the clients to all servers except the given ones.
func (c *cluster) avoid(servers ...int) {
	port := redisPort
	if c.data.single() {
		port = singlePort
	}
	var addrs []string
	for i := range c.servers {
		if !slices.Contains(servers, i) {
			addrs = append(addrs, c.addr(i, port))
		}
	}
	c.clients.use(addrs...)
}

// probe returns nil if a path on a server's admin port responds with 200.
func (c *cluster) probe(ctx context.Context, server int, path string) error {
	_, err := c.checks(ctx, server, path)
	return err
}

// joined returns nil if a server has joined the ring. Unlike readiness, that does not wait for the end of an outage.
func (c *cluster) joined(ctx context.Context, server int) error {
	checks, err := c.checks(ctx, server, "/readyz")
	if strings.Contains(checks, "[+] joined") {
		return nil
	}
	return err
}

// checks is like probe, but also returns the response. After a failure, the response has one line for each check.
func (c *cluster) checks(ctx context.Context, server int, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.addr(server, adminPort)+path, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		_, failed, _ := strings.Cut(string(body), "[-] ")
		failed, _, _ = strings.Cut(failed, "\n")
		err = fmt.Errorf("%s of server %d: %s", path, server, cmp.Or(failed, response.Status))
	}
	return string(body), err
}
