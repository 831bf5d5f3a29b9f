package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Every system uses these ports and this password, so that the applications have the same settings for all of them.
const (
	dataPort     = "6479"
	sentinelPort = "26379"
	adminPort    = "7402"
	password     = "failover-test-password"
)

// A system is a kind of server, and the way that applications find it.
type system struct {
	name    string
	title   string
	servers software
	proxied bool // applications connect to HAProxy instead of asking Sentinels
	judged  bool // the run fails if the system breaks a limit
}

var systems = []system{
	{name: "chord-sentinel", title: "Chord, Sentinel discovery", servers: chord{}, judged: true},
	{name: "chord-haproxy", title: "Chord, HAProxy", servers: chord{}, proxied: true, judged: true},
	{name: "redis", title: "Redis Sentinel, defaults", servers: redis{}},
	{name: "redis-tuned", title: "Redis Sentinel, tuned", servers: redis{
		server:   "appendonly yes\nmin-replicas-to-write 1\nmin-replicas-max-lag 2\n",
		sentinel: "sentinel down-after-milliseconds mymaster 1000\nsentinel failover-timeout mymaster 5000\n",
	}},
}

// software is what runs on the three servers' machines.
type software interface {
	// configure writes the configuration files of a machine into its directory.
	configure(dir string, machine int) error
	// commands returns the programs that a machine runs in its directory.
	commands(p paths) [][]string
	// settled returns nil if the system is healthy enough to lose any machine.
	settled(t *trial, primary int) error
}

// chord is an encrypted ring with data on disk and default timeouts.
type chord struct{}

func (chord) configure(dir string, machine int) error {
	host := address(machine)
	return writeFiles(dir, map[string]string{
		"secret":   strings.Repeat("0123456789abcdef", 4),
		"password": password,
		"chordd.yaml": strings.Join([]string{
			"data: data",
			"listen: " + host + ":7400",
			"admin: " + host + ":" + adminPort,
			fmt.Sprintf("join: [%s:7400, %s:7400, %s:7400]", address(0), address(1), address(2)),
			"bootstrap-expect: 3",
			"secret-file: secret",
			"resp-single: " + host + ":" + dataPort,
			"resp-sentinel: " + host + ":" + sentinelPort,
			"resp-password-file: password",
		}, "\n"),
	})
}

func (chord) commands(p paths) [][]string {
	return [][]string{{filepath.Join(p.programs, "chordd"), "--config", "chordd.yaml"}}
}

func (chord) settled(t *trial, _ int) error {
	for i := range servers {
		url := "http://" + address(i) + ":" + adminPort + "/readyz?settled"
		if _, err := output(t.net.command(client, "curl", "-fsS", "--noproxy", "*", "--max-time", "5", url)); err != nil {
			return err
		}
	}
	return nil
}

// redis is a primary, two replicas, and a Sentinel on each machine. The fields are additional configuration.
type redis struct{ server, sentinel string }

func (r redis) configure(dir string, machine int) error {
	server := fmt.Sprintf("port %s\nrequirepass %s\nmasterauth %[2]s\n", dataPort, password)
	if machine > 0 {
		server += fmt.Sprintf("replicaof %s %s\n", address(0), dataPort)
	}
	sentinel := fmt.Sprintf("port %s\nprotected-mode no\nsentinel monitor mymaster %s %s 2\nsentinel auth-pass mymaster %s\n",
		sentinelPort, address(0), dataPort, password)
	return writeFiles(dir, map[string]string{"redis.conf": server + r.server, "sentinel.conf": sentinel + r.sentinel})
}

func (redis) commands(paths) [][]string {
	return [][]string{{"redis-server", "./redis.conf"}, {"redis-server", "./sentinel.conf", "--sentinel"}}
}

func (redis) settled(t *trial, primary int) error {
	replication, err := t.ask(primary, dataPort, "info", "replication")
	if err != nil {
		return err
	}
	if strings.Count(replication, "state=online") != servers-1 {
		return fmt.Errorf("the primary lacks a replica: %q", replication)
	}
	for i := range servers {
		info, err := t.ask(i, sentinelPort, "info", "sentinel")
		if err != nil {
			return err
		}
		if !strings.Contains(info, "status=ok") || !strings.Contains(info, "slaves=2,sentinels=3") {
			return fmt.Errorf("the Sentinel on %s has not discovered all servers: %q", address(i), info)
		}
	}
	return nil
}

func writeFiles(dir string, files map[string]string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
