package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/leaktest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// startDevForTest starts the ring of --dev on ports that are free.
func startDevForTest(t *testing.T, flags ...string) host.Ring {
	t.Helper()
	s := newSettings()
	if err := s.flags.Parse(append([]string{"--dev", "--listen", "127.0.0.1:0"}, flags...)); err != nil {
		t.Fatal(err)
	}
	if err := s.load(nil); err != nil {
		t.Fatal(err)
	}
	stop, end := context.WithCancel(context.Background())
	d, err := startDev(stop, s.cfg, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- d.Run(stop, context.Background()) }()
	t.Cleanup(func() {
		end()
		if err := <-done; err != nil {
			t.Errorf("stop: %v", err)
		}
	})
	return d.Ring
}

func TestDev(t *testing.T) {
	checkLeaks := leaktest.Start(t)
	t.Run("ring", func(t *testing.T) {
		d := startDevForTest(t)
		if len(d) != 5 {
			t.Fatalf("got %d processes, want 5", len(d))
		}
		put(t, d[0].Addr(), "hello", "world")
		for _, p := range d {
			wantValue(t, p.Addr(), "hello", "world")
			if status, body := get(t, "http://"+p.AdminAddr()+"/readyz"); status != http.StatusOK {
				t.Errorf("%s: not ready at once: %s", p.Addr(), body)
			}
		}
		for _, path := range []string{"/healthz", "/metrics", "/"} {
			resp, err := http.Get("http://" + d[4].AdminAddr() + path)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %s", path, resp.Status)
			}
		}
		http.DefaultClient.CloseIdleConnections()
	})
	checkLeaks()
}

// What --dev prints can be typed.
func TestDevWelcome(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	d := startDevForTest(t, "--resp", other.Addr().String())
	var b bytes.Buffer
	printBanner(&b, d, DefaultConfig(), false)
	server := " --server " + d[0].Addr()
	for _, want := range []string{
		"5 servers with 8 virtual nodes each.", "memcached      " + d[0].Doors()[2].Addr, "already in use, so skipped: " + other.Addr().String(), d[4].Addr(), "http://" + d[4].AdminAddr() + "/", "Ctrl-C",
		"Single Redis   " + d[0].Doors()[3].Addr, "Sentinel       " + d[0].Doors()[4].Addr,
		clientCommand("") + server + " put hello world\n", server + " get hello\n", server + " lookup hello --trace\n", server + " ring\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in:\n%s", want, b.String())
		}
	}
}

func TestBannerOfOneServer(t *testing.T) {
	var b bytes.Buffer
	printBanner(&b, startDevForTest(t, "--dev-servers", "1", "--vnodes", "1"), Config{Config: host.Config{VNodes: 1}}, false)
	if want := "Started a Chord ring of 1 server with 1 virtual node.\n"; !strings.HasPrefix(b.String(), want) {
		t.Errorf("got %q, want it to begin with %q", b.String(), want)
	}
}

func TestClientCommand(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "bin", "chordd")
	t.Chdir(dir)
	t.Setenv("PATH", "")
	if got := clientCommand(program); got != "go run ./cmd/chord" {
		t.Errorf("by go run: got %s", got)
	}
	if err := os.MkdirAll(filepath.Join(dir, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "bin", "chord"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if got := clientCommand(program); got != "./bin/chord" {
		t.Errorf("beside chordd: got %s", got)
	}
	t.Setenv("PATH", filepath.Join(dir, "bin"))
	if got := clientCommand(program); got != "chord" {
		t.Errorf("installed: got %s", got)
	}
}

// startDevChild starts a ring of --dev in a process of its own, and returns the address of its first member.
func startDevChild(t *testing.T) (d *daemon, addr string) {
	t.Helper()
	d = startChild(t, "--dev", "--listen", "127.0.0.1:0", "--dev-servers", "3", "--log-level", "info")
	for {
		lines, more := d.stdout.since(0)
		for _, line := range lines {
			if fields := strings.Fields(line); len(fields) > 2 && fields[0] == "server" && fields[1] == "1" {
				addr = fields[2]
			}
			if strings.Contains(line, "Ctrl-C") {
				return d, addr
			}
		}
		select {
		case <-more:
		case <-d.done:
			t.Fatalf("ended: %s", d.log.text())
		}
	}
}

// stopQuietly sends the signal of Ctrl-C. Nobody wants to read then that the others stop, too.
func stopQuietly(t *testing.T, d *daemon) {
	t.Helper()
	d.signal(syscall.SIGINT)
	if code := d.exit(t); code != cli.ExitOK {
		t.Errorf("exit code %d, want %d", code, cli.ExitOK)
	}
	// Before the signal, a busy machine may cause timeouts that are worth a warning.
	_, log, stopped := strings.Cut(d.log.text(), "INF stopping")
	if !stopped || strings.Contains(log, " WRN ") || strings.Contains(log, " ERR ") {
		t.Errorf("want a stop without warnings, got:\n%s", d.log.text())
	}
}

func TestDevStopsOnSignal(t *testing.T) {
	d, _ := startDevChild(t)
	stopQuietly(t, d)
}

// With requests under way, some processes take longer to stop than others, and notice that those are gone.
func TestDevStopsUnderLoad(t *testing.T) {
	testtier.FullOnly(t)
	if raced.Enabled {
		t.Skip("so slow, the processes warn of one another before they stop")
	}
	d, addr := startDevChild(t)
	client, err := rpc.NewClient(rpc.DefaultClientConfig(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, end := context.WithCancel(t.Context())
	var warm, load sync.WaitGroup
	defer load.Wait()
	defer end()
	const writers, batches = 4, 10
	warm.Add(writers)
	for i := range writers {
		load.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if n == batches {
					warm.Done()
				}
				pairs := make([]rpc.Pair, 50)
				for j := range pairs {
					pairs[j] = rpc.Pair{Key: fmt.Append(nil, i, n, j), Value: make([]byte, 100)}
				}
				client.PutMany(ctx, pairs, node.LevelQuorum)
			}
		})
	}
	warm.Wait()
	stopQuietly(t, d)
}

// The addresses of --dev are those of the defaults, ten ports apart.
func TestDevAddresses(t *testing.T) {
	for i, want := range []struct{ listen, gossip, admin string }{
		{"127.0.0.1:7400", "127.0.0.1:7401", "127.0.0.1:7402"},
		{"127.0.0.1:7410", "127.0.0.1:7411", "127.0.0.1:7412"},
		{"127.0.0.1:7420", "127.0.0.1:7421", "127.0.0.1:7422"},
	} {
		if got := DefaultConfig().forDev(i); got.Listen != want.listen || got.GossipAddr() != want.gossip || got.Admin != want.admin {
			t.Errorf("process %d: got %s, %s and %s, want %+v", i, got.Listen, got.GossipAddr(), got.Admin, want)
		}
	}
}

// The commands of the banner must name the development ring if chord would otherwise write to the machine's real one.
func TestBannerNoticesAnInstalledServer(t *testing.T) {
	config := filepath.Join(t.TempDir(), "chordd.yaml")
	installed, named := environment{installed: config}, environment{environ: []string{"CHORDD_CONFIG=" + config}}
	if installed.hasServerConfig() || named.hasServerConfig() {
		t.Error("a missing file counts as a configuration")
	}
	if err := os.WriteFile(config, []byte("listen: 10.0.0.1:7400\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !installed.hasServerConfig() || !named.hasServerConfig() {
		t.Error("the configuration was not noticed")
	}
}
