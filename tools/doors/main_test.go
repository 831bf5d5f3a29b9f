package doors_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/chordkv/chord/tools/doors/servers"
)

// dir holds this run's files. Its path is short, because Unix socket paths have a length limit.
var dir string

func TestMain(m *testing.M) {
	var err error
	if dir, err = os.MkdirTemp("", "doors-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	for _, c := range shared {
		c.Kill()
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

// folder returns a new directory for a server.
func folder(t *testing.T) string {
	t.Helper()
	d, err := os.MkdirTemp(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// endpoint is where a server listens.
type endpoint struct{ network, address string }

func (e endpoint) dial() (net.Conn, error) { return net.Dial(e.network, e.address) }

// redisServer starts a real Redis, or skips the test if it is not installed.
func redisServer(t *testing.T) endpoint { return yardstick(t, "redis-server", servers.Redis) }

// memcachedServer starts a real memcached, or skips the test if it is not installed.
func memcachedServer(t *testing.T) endpoint { return yardstick(t, "memcached", servers.Memcached) }

func yardstick(t *testing.T, program string, start func(dir string) (*servers.Process, string, error)) endpoint {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(program + " is not installed")
	}
	p, socket, err := start(folder(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return endpoint{"unix", socket}
}

var programs = sync.OnceValues(func() (servers.Programs, error) { return servers.Build(dir) })

// startRing starts a ring of three servers for a test that kills some of them.
func startRing(t *testing.T, args ...string) []*servers.Chordd {
	t.Helper()
	b, err := programs()
	if err != nil {
		t.Fatal(err)
	}
	ring, err := b.Ring(folder(t), 3, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, c := range ring {
			c.Kill()
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", c.Listen, c.Output())
			}
		}
	})
	return ring
}

var (
	shared      []*servers.Chordd
	startShared = sync.OnceValue(func() error {
		b, err := programs()
		if err == nil {
			shared, err = b.Ring(dir, 3)
		}
		return err
	})
)

// sharedRing returns a ring that is shared by all tests that change only their own keys.
func sharedRing(t *testing.T) []*servers.Chordd {
	t.Helper()
	if err := startShared(); err != nil {
		t.Fatal(err)
	}
	return shared
}
