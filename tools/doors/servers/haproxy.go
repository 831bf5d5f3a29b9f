package servers

import (
	"fmt"
	"os"
	"path/filepath"
)

const roundRobin = `listen ring
  bind %s
  mode tcp
  balance roundrobin
  option redispatch 1
  timeout connect 1m
  timeout client 1h
  timeout server 1h
`

// RoundRobin starts an HAProxy that passes each connection to the next backend that accepts it. It listens only on a
// Unix socket in dir, and RoundRobin returns the socket's path.
func RoundRobin(dir string, backends ...string) (*Process, string, error) {
	socket, file := filepath.Join(dir, "haproxy.sock"), filepath.Join(dir, "haproxy.cfg")
	config := fmt.Appendf(nil, roundRobin, socket)
	for i, addr := range backends {
		config = fmt.Appendf(config, "  server s%d %s\n", i, addr)
	}
	if err := os.WriteFile(file, config, 0o600); err != nil {
		return nil, "", err
	}
	p, err := start(dir, "haproxy", "-db", "-n", "200", "-f", file)
	return listening(p, socket, err)
}
