package servers

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// busOffset is the distance from a Redis Cluster node's client port to its cluster bus port.
const busOffset = 10_000

// RedisCluster starts an in-memory Redis Cluster of three masters with one replica each, and returns the masters'
// addresses.
func RedisCluster(dir string) (all []*Process, masters []string, err error) {
	defer func() {
		if err != nil {
			for _, p := range all {
				p.Kill()
			}
		}
	}()
	var addrs []string
	for range 6 {
		port := strconv.Itoa(clusterPort())
		own := filepath.Join(dir, port)
		if err := os.Mkdir(own, 0o755); err != nil {
			return all, nil, err
		}
		p, err := start(own, "redis-server", "--bind", "127.0.0.1", "--port", port, "--cluster-enabled", "yes", "--save", "",
			"--repl-diskless-sync-delay", "0", "--dir", own)
		if err != nil {
			return all, nil, err
		}
		all, addrs = append(all, p), append(addrs, "127.0.0.1:"+port)
		if err := p.until(func() error { return connects(addrs[len(addrs)-1]) }); err != nil {
			return all, nil, err
		}
	}
	create := exec.Command("redis-cli", append([]string{"--cluster", "create", "--cluster-yes", "--cluster-replicas", "1"}, addrs...)...)
	if out, err := create.CombinedOutput(); err != nil {
		return all, nil, fmt.Errorf("redis-cli --cluster create: %w\n%s", err, out)
	}
	for i, address := range addrs[:3] {
		if err := all[i].until(func() error { return replicated(address) }); err != nil {
			return all, nil, err
		}
	}
	return all, addrs[:3], nil
}

func connects(address string) error {
	c, err := net.Dial("tcp", address)
	if err == nil {
		c.Close()
	}
	return err
}

// replicated returns nil once a master's replica has caught up.
func replicated(master string) error {
	_, port, _ := net.SplitHostPort(master)
	out, err := exec.Command("redis-cli", "-p", port, "info", "replication").Output()
	if err == nil && !strings.Contains(string(out), "state=online") {
		err = fmt.Errorf("%s has no replica yet", master)
	}
	return err
}

// clusterPort returns a free port whose cluster bus port is also free. Both are outside the ephemeral range, so that an
// outgoing connection cannot take them before the server does.
func clusterPort() int {
	for {
		port := 12_000 + rand.IntN(10_000)
		if free(port) && free(port+busOffset) {
			return port
		}
	}
}

func free(port int) bool {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err == nil {
		l.Close()
	}
	return err == nil
}
