package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// settingsAt returns a running server's --peer-to-peer and --replicas.
func settingsAt(t *testing.T, d *daemon) string {
	t.Helper()
	h := helloAt(t, d.ready(t)["advertise"])
	return fmt.Sprint(h.GetPeerToPeer(), h.GetReplicas())
}

func helloAt(t *testing.T, addr string) *chordv1.HelloResponse {
	t.Helper()
	conn, err := rpc.NewConn(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	h, err := chordv1.NewRingServiceClient(conn).Hello(t.Context(), &chordv1.HelloRequest{Protocol: 1})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestJoinerAdoptsPeerToPeer(t *testing.T) {
	const on, off = "--peer-to-peer", "--peer-to-peer=false"
	type start struct{ flags, want string }
	for name, test := range map[string]struct {
		ring   []string // a flag for each server; the first one is the seed
		starts []start  // of the joiner, with one data directory
	}{
		"until it is turned off":    {[]string{on}, []start{{"", "true 5"}, {"", "true 5"}, {off, "false 3"}, {"", "false 3"}}},
		"explicit values stay":      {[]string{on}, []start{{"--replicas 4", "true 4"}}},
		"only with a new directory": {[]string{on}, []start{{off, "false 3"}, {"", "false 3"}}},
		"not from a mixed ring":     {[]string{on, off}, []start{{"", "false 3"}}},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			var join []string
			for _, flag := range test.ring {
				addr := startHere(t, inMemory(append(join, flag)...)...).ready(t)["advertise"]
				if join == nil {
					join = []string{"--join", addr}
				}
			}
			args := alone(t, join...)
			for i, s := range test.starts {
				d := startHere(t, slices.Concat(args, strings.Fields(s.flags))...)
				if got := settingsAt(t, d); got != s.want {
					t.Errorf("start %d: got %s, want %s", i, got, s.want)
				}
				adopts := i == 0 && strings.HasPrefix(s.want, "true")
				if logged := strings.Contains(d.log.text(), "adopted --peer-to-peer"); logged != adopts {
					t.Errorf("start %d: logged an adoption: %v, want %v", i, logged, adopts)
				}
				d.stop(t)
			}
		})
	}
}

// peerSettingsAt returns a running server's --replicas and --forget-dead, or "none" if it is not a peer.
func peerSettingsAt(t *testing.T, addr string) string {
	t.Helper()
	s := helloAt(t, addr).GetPeerSettings()
	if s == nil {
		return "none"
	}
	return fmt.Sprint(s.GetReplicas(), time.Duration(s.GetForgetDeadNs()))
}

func TestPeerAdoptsSettings(t *testing.T) {
	const tuned = "--peer-to-peer --replicas 2 --forget-dead 1m"
	for name, test := range map[string]struct {
		ring           []string // the flags of each server; the first one is the seed
		flags, environ string   // of the joiner
		want           string
	}{
		"with the setting":        {[]string{tuned}, "--peer-to-peer", "", "2 1m0s"},
		"a flag names a default":  {[]string{tuned}, "--replicas 5", "", "5 1m0s"},
		"a variable names one":    {[]string{tuned}, "", "CHORDD_FORGET_DEAD=0", "2 0s"},
		"turned off":              {[]string{tuned}, "--peer-to-peer=false", "", "none"},
		"they conflict":           {[]string{tuned}, "--write-quorum 3", "", "5 1m0s"},
		"not from a usual ring":   {[]string{"--replicas 2 --forget-dead 1m"}, "--peer-to-peer", "", "5 10s"},
		"the safest of the peers": {[]string{tuned, "--replicas 4 --forget-dead 0"}, "", "", "4 0s"},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			var join []string
			for _, flags := range test.ring {
				addr := startHere(t, inMemory(slices.Concat(join, strings.Fields(flags))...)...).ready(t)["advertise"]
				if join == nil {
					join = []string{"--join", addr}
				}
			}
			d := startHereIn(t, []string{test.environ}, inMemory(slices.Concat(join, strings.Fields(test.flags))...)...)
			if got := peerSettingsAt(t, d.ready(t)["advertise"]); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func TestPeerAdoptsWorkOffline(t *testing.T) {
	type start struct {
		flags string
		want  bool
		row   string // of chordd config, if the server has a data directory
	}
	for name, starts := range map[string][]start{
		"kept, unless it is overridden": {
			{"", true, "true adopted from the ring"}, {"--work-offline=false", false, "false flag --work-offline"}, {"", true, "true adopted from the ring"},
		},
		"not in memory":            {{"--store memory", false, ""}},
		"not with --forget-dead 0": {{"--forget-dead 0", false, "false default"}},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			args := alone(t, "--join", startHere(t, alone(t, "--peer-to-peer", "--work-offline")...).ready(t)["advertise"])
			for i, s := range starts {
				args := slices.Concat(args, strings.Fields(s.flags))
				if s.row == "" {
					args = inMemory(args[len(args)-4:]...)
				}
				d := startHere(t, args...)
				if got := helloAt(t, d.ready(t)["advertise"]).GetPeerSettings().GetWorkOffline(); got != s.want {
					t.Errorf("start %d: got %v, want %v", i, got, s.want)
				}
				d.stop(t)
				_, table, _ := runForTest(t, nil, append([]string{"config"}, args...)...)
				if got := onlyRows(table, []string{flagOffline}); s.row != "" && got != flagOffline+" = "+s.row+"\n" {
					t.Errorf("start %d: chordd config shows %q, want %q", i, got, s.row)
				}
			}
		})
	}
}

// A peer keeps the adopted settings when it restarts with nobody in reach. It takes neither --store nor --sync from a ring.
func TestAdoptedSettingsLast(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		first := startHere(t, inMemory("--peer-to-peer", "--replicas", "2", "--forget-dead", "0", "--sync", "never")...)
		addr := freeport.Take(t)
		args := alone(t, "--join", first.ready(t)["advertise"], "--listen", addr)
		d := startHere(t, args...)
		d.ready(t)
		got := peerSettingsAt(t, addr)
		d.stop(t)
		first.stop(t)
		d = startHere(t, args...)
		time.Sleep(time.Second) // until it listens
		if again := peerSettingsAt(t, addr); got != "2 0s" || again != got {
			t.Errorf("got %s at the first start and %s at the second, want 2 0s", got, again)
		}
		d.stop(t)

		_, table, _ := runForTest(t, nil, slices.Concat([]string{"config"}, args, []string{"--forget-dead", "1h"})...)
		for name, want := range map[string]string{
			flagReplicas: "2 adopted from the ring", flagForgetDead: "1h0m0s flag --forget-dead", flagStore: "pebble default", "sync": "always default",
		} {
			if got := onlyRows(table, []string{name}); got != name+" = "+want+"\n" {
				t.Errorf("chordd config shows %q, want %q", got, want)
			}
		}
	})
}
