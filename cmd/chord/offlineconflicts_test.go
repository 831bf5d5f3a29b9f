package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// The conflict of an offline write comes with no forced election, whose possible loss would protect its blocks.
func TestChunkedConflictOfAbsentPeer(t *testing.T) {
	testtier.FullOnly(t)
	for _, end := range []string{"discarded", "acknowledged"} {
		t.Run(end, func(t *testing.T) {
			memnet.Bubble(t, func(t *testing.T) {
				r := startPeers(t, 3)
				const collect = "gc-chunks --yes --older-than 1m"
				holder, there := r.peers[2], " --server "+r.peers[2].cfg.Listen
				connect := func(link memnet.Link) {
					memnet.Connect(link, holder.Host, r.peers[0].Host)
					memnet.Connect(link, holder.Host, r.peers[1].Host)
				}
				connect(memnet.Link{Down: true})
				time.Sleep(20 * time.Second)
				r.offline(0, blocks("a"), "put --chunked k -"+there)
				time.Sleep(time.Second)
				r.run(0, time.Second, "", "put k newer")
				connect(memnet.Link{})
				time.Sleep(time.Minute)
				r.run(cli.ExitPrecondition, time.Second, "", "recover --acknowledge-loss --yes") // nothing is lost

				holder.crash()
				time.Sleep(time.Minute)
				if _, stderr := r.run(cli.ExitPrecondition, time.Minute, "", collect); !strings.Contains(stderr, holder.cfg.Listen) {
					t.Errorf("the refusal does not name the peer: %s", stderr)
				}
				if end == "discarded" {
					<-holder.start(t)
					time.Sleep(20 * time.Second)
					r.run(0, time.Second, "", "recover --discard-set-aside --yes"+there)
				} else {
					r.run(0, time.Minute, "", "recover --acknowledge-loss --yes")
				}
				time.Sleep(10 * time.Second)
				got, _ := r.run(0, time.Minute, "", collect+" -o json")
				if !strings.Contains(got, `{"freed_blocks":3}`) {
					t.Errorf("the value's two blocks and its index were not freed: %s", got)
				}
			})
		})
	}
}

// A chunked conflict does not keep a possible loss reported after the replay, and its blocks stay protected.
func TestChunkedConflictAfterForcedElection(t *testing.T) {
	testtier.FullOnly(t)
	for _, workOffline := range []bool{true, false} {
		t.Run(fmt.Sprint("work-offline=", workOffline), func(t *testing.T) {
			memnet.Bubble(t, func(t *testing.T) {
				r := startPeers(t, 3, func(c *host.Config) { c.WorkOffline = workOffline })
				connect := func(link memnet.Link) {
					memnet.Connect(link, r.peers[0].Host, r.peers[1].Host)
					memnet.Connect(link, r.peers[0].Host, r.peers[2].Host)
				}
				holder := r.peers[2]
				connect(memnet.Link{Down: true})
				time.Sleep(20 * time.Second)
				r.run(0, time.Minute, blocks("a"), "put --chunked k - --server "+holder.cfg.Listen)
				r.peers[1].crash()
				holder.crash()
				connect(memnet.Link{})
				time.Sleep(5 * time.Second)
				r.run(0, time.Minute, "", "recover --yes --server "+r.peers[0].cfg.Listen)
				time.Sleep(5 * time.Second)
				r.run(0, time.Minute, "", "put k newer")
				<-r.peers[1].start(t)
				<-holder.start(t)
				time.Sleep(time.Minute)
				r.run(cli.ExitPrecondition, time.Second, "", "recover --acknowledge-loss --yes") // nothing is lost

				holder.crash()
				time.Sleep(time.Minute)
				if _, stderr := r.run(cli.ExitPrecondition, time.Minute, "", "gc-chunks --yes --older-than 1m"); !strings.Contains(stderr, holder.cfg.Listen) {
					t.Errorf("the refusal does not name the peer: %s", stderr)
				}
			})
		})
	}
}

// Two of three peers are cut off in turn, and the first one's return allows a forced election. Both have values that their
// keys' histories no longer list, but only the offline write is a conflict.
func TestOldCopiesAreNoConflicts(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 3)
		overwrite := func(times int) {
			for i := range times {
				r.run(0, time.Minute, "", fmt.Sprint("put busy ", i))
			}
		}
		connect := func(link memnet.Link, peer int, others ...int) {
			for _, other := range others {
				memnet.Connect(link, r.peers[peer].Host, r.peers[other].Host)
			}
		}
		overwrite(1)
		connect(memnet.Link{Down: true}, 2, 0, 1)
		time.Sleep(time.Minute)
		overwrite(20)
		connect(memnet.Link{Down: true}, 1, 0)
		time.Sleep(20 * time.Second)
		r.offline(0, "", "put busy rival --server "+r.peers[1].cfg.Listen)
		time.Sleep(time.Second)
		overwrite(3)
		connect(memnet.Link{}, 2, 0)
		time.Sleep(time.Minute)
		overwrite(20)
		connect(memnet.Link{}, 1, 0, 2)
		time.Sleep(time.Minute)
		var conflicts string
		for _, p := range r.peers {
			export, _ := r.run(0, time.Minute, "", "export --set-aside --server "+p.cfg.Listen)
			conflicts += export
		}
		if strings.Count(conflicts, "\n") != 1 || !strings.Contains(conflicts, "rival") {
			t.Errorf("want only the offline write as a conflict, got:\n%s", conflicts)
		}
	})
}
