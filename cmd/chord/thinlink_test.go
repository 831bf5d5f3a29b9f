package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc"
)

func thinLink(mbit float64, limited bool) memnet.Link {
	if !limited {
		mbit = 0
	}
	return memnet.Link{Delay: 20 * time.Millisecond, Rate: mbit * memnet.Mbit, Queue: 300 * time.Millisecond}
}

// linkedRing is a ring whose servers have hosts of their own.
type linkedRing struct {
	t       *testing.T
	servers []memnet.Host
	addr    string
	steady  atomic.Bool // no server has a reason to log a warning
}

func startLinkedRing(t *testing.T, servers int, links placement) *linkedRing {
	r := &linkedRing{t: t}
	cfgs := make([]host.Config, servers)
	for i := range cfgs {
		c := host.DefaultConfig()
		c.Listen, c.Admin, c.Store = memnet.Server(i).Addr(), host.Off, host.StoreMemory
		c.Replicas, c.FixedValueLimit = servers, true
		cfgs[i], r.servers = c, append(r.servers, memnet.Server(i))
	}
	links(r, false)
	ring, err := host.StartRing(t.Context(), cfgs, host.Options{Log: zerolog.New(r).Level(zerolog.WarnLevel)})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- ring.Run(t.Context(), context.Background()) }()
	t.Cleanup(func() { <-done })
	r.addr = ring[0].Addr()
	time.Sleep(10 * time.Second)
	return r
}

// Write receives the servers' logs, in which a false failover would appear.
func (r *linkedRing) Write(line []byte) (int, error) {
	if r.steady.Load() {
		r.t.Errorf("a server has logged at %s: %s", time.Now().Format("04:05.000"), line)
	}
	return len(line), nil
}

// chord runs a command, and returns its output and duration.
func (r *linkedRing) chord(command, file string) (out []byte, took time.Duration) {
	w, began := newWorld(), time.Now()
	w.dial = func(cfg rpc.ClientConfig) (client, error) { return rpc.NewClient(cfg) }
	args := strings.Fields(command + " --server " + r.addr)
	for i := range args {
		args[i] = strings.Replace(args[i], "FILE", file, 1)
	}
	if exit := w.run(r.t.Context(), args); exit != cli.ExitOK {
		r.t.Errorf("chord %s: exit code %d: %.500s", command, exit, &w.err)
	}
	took = time.Since(began)
	time.Sleep(5 * time.Second) // for the slowest replica, and for the bytes of abandoned attempts
	return w.out.Bytes(), took
}

// placement sets the links of a ring and its client, with or without limits on their rates.
type placement func(r *linkedRing, limited bool)

// homeLinks gives each server a thin uplink.
func homeLinks(mbit float64) placement {
	return func(r *linkedRing, limited bool) {
		for _, h := range r.servers {
			h.SetUplink(thinLink(mbit, limited))
		}
	}
}

// remoteClient puts the client behind a thin link.
func remoteClient(mbit float64) placement {
	return func(_ *linkedRing, limited bool) {
		memnet.Clients.SetUplink(thinLink(mbit, limited))
		memnet.Clients.SetDownlink(thinLink(mbit, limited))
	}
}

// transferInput returns one random value, or an import file of several.
func transferInput(values, size int) (data []byte) {
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, size)
	for i := range values {
		random.Read(value)
		if values == 1 {
			return value
		}
		data = fmt.Appendf(data, "{\"key\":\"k%d\",\"value\":\"%x\"}\n", i, value[:size/2])
	}
	return data
}

// On a thin link, a transfer succeeds with little more than the bytes that it takes on a fast link, and no server
// takes another for dead.
func TestThinLinks(t *testing.T) {
	testtier.FullOnly(t)
	cases := []struct {
		name             string
		servers          int
		links            placement
		values, size     int
		prepare, command string
	}{
		{"put among peers", 5, homeLinks(20), 1, 2 << 20, "", "put k @FILE --timeout 30s"},
		{"import", 3, remoteClient(20), 200, 100e3, "", "import FILE"},
		{"chunked get", 3, remoteClient(5), 1, 8 << 20, "put k FILE --chunked", "get k"},
		{"chunked put among peers", 5, homeLinks(20), 1, 16 << 20, "", "put k FILE --chunked"},
		{"chunked put among slow peers", 5, homeLinks(5), 1, 8 << 20, "", "put k FILE --chunked"},
		{"large put", 3, remoteClient(10), 1, 12 << 20, "", "put k @FILE --timeout 60s"},
		{"large put among peers", 5, homeLinks(20), 1, 12 << 20, "", "put k @FILE --timeout 60s"},
		{"very slow put", 3, remoteClient(1), 1, 3 << 20, "", "put k @FILE --timeout 30s"},
		{"get for over a minute", 3, remoteClient(1), 1, 12 << 20, "put k @FILE", "get k --timeout 3m"},
		{"import among peers", 5, homeLinks(20), 200, 100e3, "", "import FILE"},
		{"export", 3, remoteClient(5), 200, 100e3, "import FILE", "export"},
		{"export among peers", 5, homeLinks(5), 100, 100e3, "import FILE", "export"},
	}
	for _, c := range cases {
		file := filepath.Join(t.TempDir(), "input")
		if err := os.WriteFile(file, transferInput(c.values, c.size), 0o600); err != nil {
			t.Fatal(err)
		}
		measure := func(t *testing.T, limited bool) (out []byte, sent int64) {
			memnet.Bubble(t, func(t *testing.T) {
				r := startLinkedRing(t, c.servers, c.links)
				if c.prepare != "" {
					r.chord(c.prepare, file)
				}
				c.links(r, limited)
				all := append(r.servers, memnet.Clients)
				before := memnet.Between(all...)
				r.steady.Store(true)
				defer r.steady.Store(false)
				var took time.Duration
				out, took = r.chord(c.command, file)
				sent = memnet.Between(all...) - before
				t.Logf("%.1f MB in %v", float64(sent)/1e6, took)
			})
			return out, sent
		}
		t.Run(c.name, func(t *testing.T) {
			want, usual := measure(t, false)
			got, sent := measure(t, true)
			if 2*sent > 3*usual {
				t.Errorf("the transfer took %d bytes, but only %d on fast links", sent, usual)
			}
			if c.prepare != "" && (len(got) < c.values*c.size || !bytes.Equal(got, want)) {
				t.Errorf("the output of %d bytes is wrong", len(got))
			}
		})
	}
}

// Imports and exports of small values are limited by the link's rate, and not by its round trips.
func TestSmallValuesFillALink(t *testing.T) {
	testtier.FullOnly(t)
	const values, mbit = 30000, 20
	file := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(file, transferInput(values, 500), 0o600); err != nil {
		t.Fatal(err)
	}
	memnet.Bubble(t, func(t *testing.T) {
		r := startLinkedRing(t, 3, remoteClient(mbit))
		remoteClient(mbit)(r, true)
		run := func(command string, counter func() int64) []byte {
			before := counter()
			out, took := r.chord(command, file)
			used := float64(counter()-before) * 8 / took.Seconds() / (mbit * memnet.Mbit)
			t.Logf("%s: %.0f%% of the link for %v", command, 100*used, took)
			if used < 0.7 {
				t.Errorf("%s has used less than 70%% of the link", command)
			}
			return out
		}
		run("import FILE", memnet.Clients.Sent)
		lines := slices.Sorted(strings.Lines(string(run("export", memnet.Clients.Received))))
		if all, distinct := len(lines), len(slices.Compact(lines)); all != values || distinct != values {
			t.Errorf("the export has %d lines, of which %d are distinct, want %d", all, distinct, values)
		}
	})
}
