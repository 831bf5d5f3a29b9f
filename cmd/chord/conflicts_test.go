package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// apart runs f while the last peer has no network, and then waits for its replay. It returns the flag for that peer.
func (r *peerRing) apart(f func(there string)) (there string) {
	last := r.peers[len(r.peers)-1]
	connect := func(link memnet.Link) {
		for _, p := range r.peers[:len(r.peers)-1] {
			memnet.Connect(link, last.Host, p.Host)
		}
	}
	there = " --server " + last.cfg.Listen
	connect(memnet.Link{Down: true})
	time.Sleep(20 * time.Second)
	f(there)
	connect(memnet.Link{})
	time.Sleep(time.Minute)
	return there
}

// conflicts returns the listed conflicts by key.
func (r *peerRing) conflicts(flags string) map[string]conflictJSON {
	r.t.Helper()
	out, _ := r.run(0, time.Minute, "", "conflicts -o json"+flags)
	found := make(map[string]conflictJSON)
	for line := range strings.Lines(out) {
		var c conflictJSON
		if err := json.Unmarshal([]byte(line), &c); err != nil || found[*c.Key].ID != "" {
			r.t.Fatalf("the listing has the line %q: %v", line, err)
		}
		found[*c.Key] = c
	}
	return found
}

func TestConflictsOutliveTheirPeer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 3)
		began, fields := time.Now(), ""
		for i := range 300 {
			fields += fmt.Sprintf(" field%d %0100d", i, i)
		}
		there := r.apart(func(there string) {
			r.offline(0, "", "put lost offline --db 3"+there)
			r.run(0, time.Second, "", "put displaced ring")
			r.run(0, time.Second, blocks("a"), "put --chunked file -")
			r.converse(r.peers[0].cfg.Resp, "HSET hash"+fields, ":300")
			time.Sleep(time.Second)
			r.run(0, time.Second, "", "put lost ring --db 3")
			r.offline(0, "", "mput displaced=offline file=offline hash=offline"+there)
		})
		r.want("the author of an offline write", r.conflicts("")["lost"].Author, r.peers[2].cfg.Listen)
		r.run(0, time.Minute, "", "leave --yes"+there)
		r.peers[2].crash()
		r.converse(r.peers[0].cfg.Resp, "FLUSHALL", "+OK")
		time.Sleep(2 * time.Minute)
		c, err := rpc.NewClient(rpc.DefaultClientConfig(r.peers[0].cfg.Listen))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		garbage, err := chunk.Leftovers(t.Context(), c, chunk.CollectOptions{}) // unlike gc-chunks, it ignores holds
		if err == nil {
			_, err = chunk.Collect(t.Context(), c, garbage, chunk.CollectOptions{})
		}
		if err != nil || len(garbage) != 1 {
			t.Fatalf("collected %d values (%v), want the file's original blocks", len(garbage), err)
		}

		found := r.conflicts(" --server " + r.peers[1].cfg.Listen)
		lost := found["lost"]
		if len(found) != 4 || lost.Database != 3 || lost.Time.Before(began) || lost.Author == found["displaced"].Author {
			t.Fatalf("the conflicts are %+v", found)
		}
		if author := found["displaced"].Author; author != r.peers[0].cfg.Listen && author != r.peers[1].cfg.Listen {
			t.Errorf("the author of the ring's write is %q", author)
		}
		got, _ := r.run(0, time.Second, "", "conflicts get "+lost.ID)
		r.want("get", got, "offline")
		if got, notes := r.run(0, time.Minute, "", "export --set-aside --server "+r.peers[0].cfg.Listen); strings.Count(got, "\n") != 3 || !strings.Contains(notes, found["file"].ID) {
			t.Errorf("the export is %.500q, with the notes %q", got, notes)
		}
		got, _ = r.run(0, time.Second, "", "export --format tsv --prefix nothing")
		r.want("the export of the keys", got, "")
		for _, c := range found {
			r.run(0, time.Second, "", "conflicts restore "+c.ID)
			r.run(0, time.Second, "", "conflicts discard "+c.ID)
			r.run(cli.ExitNotFound, time.Second, "", "conflicts get "+c.ID)
		}
		for command, want := range map[string]string{"get lost --db 3": "offline", "get displaced": "ring", "get file": blocks("a"), "conflicts": ""} {
			got, _ := r.run(0, time.Second, "", command)
			r.want(command, got, want)
		}
		r.converse(r.peers[0].cfg.Resp, "HLEN hash", ":300", "HSTRLEN hash field299", ":100")
	})
}

// A discard in the ring reaches the peer's disk. The discard of a peer's records leaves those of other peers.
func TestDiscardingConflicts(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 3)
		lose := func(keys ...string) (there string) {
			return r.apart(func(there string) {
				for _, key := range keys {
					r.offline(0, blocks("a"), "put --chunked "+key+" -"+there)
					time.Sleep(time.Second)
					r.run(0, time.Second, "", "put "+key+" newer")
				}
			})
		}
		first := lose("a", "b")
		r.peers[1], r.peers[2] = r.peers[2], r.peers[1]
		second := lose("c")

		memnet.Connect(memnet.Link{Down: true}, r.peers[2].Host, r.peers[0].Host)
		memnet.Connect(memnet.Link{Down: true}, r.peers[2].Host, r.peers[1].Host)
		time.Sleep(20 * time.Second)
		if found := r.conflicts(second); len(found) != 3 {
			t.Errorf("a peer that works offline lists %+v", found)
		}
		if _, refusal := r.run(cli.ExitConsistency, time.Minute, "", "leave --yes"+second); !strings.Contains(refusal, "has conflicts") {
			t.Errorf("the refusal is %s", refusal)
		}
		r.apart(func(string) {})

		r.run(0, time.Second, "", "conflicts discard "+r.conflicts("")["a"].ID)
		time.Sleep(15 * time.Second)
		if got, _ := r.run(0, time.Minute, "", "export --set-aside"+first); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"b"`) {
			t.Errorf("the peer has set aside %.300s", got)
		}
		r.run(0, time.Second, "", "recover --discard-set-aside --yes"+first)
		time.Sleep(time.Minute)
		if found := r.conflicts(""); len(found) != 1 || found["c"].ID == "" {
			t.Errorf("the conflicts are %+v, want that of the other peer", found)
		}
	})
}

// The small deletes of a discard would overtake the value of a conflict on a slow link, and its header would follow them.
func TestDiscardWaitsForTheCopy(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 3)
		keeper, noise := r.peers[2], make([]byte, 128<<10)
		_, _ = rand.Read(noise)
		there := " --server " + keeper.cfg.Listen
		connect := func(link memnet.Link) {
			memnet.Connect(link, keeper.Host, r.peers[0].Host)
			memnet.Connect(link, keeper.Host, r.peers[1].Host)
		}
		connect(memnet.Link{Down: true})
		time.Sleep(20 * time.Second)
		r.offline(0, string(noise), "put key -"+there)
		time.Sleep(time.Second)
		r.run(0, time.Second, "", "put key newer")
		connect(memnet.Link{Rate: 4e5, Queue: 100 * time.Millisecond})
		for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			if got, _ := r.run(0, time.Minute, "", "export --set-aside"+there); got != "" {
				break
			}
			if time.Now().After(end) {
				t.Fatal("the peer has found no conflict")
			}
		}
		time.Sleep(1200 * time.Millisecond) // The copy begins within a second, and takes more than two.
		if found := r.conflicts(""); len(found) > 0 {
			t.Fatal("the copy has ended before the discard")
		}
		r.run(0, time.Minute, "", "recover --discard-set-aside --yes"+there)
		time.Sleep(30 * time.Second)
		if found := r.conflicts(""); len(found) > 0 {
			t.Error("the conflict has outlasted its discard")
		}
	})
}

// A large conflict stays listed after its expiry.
func TestExpiredConflictIsNotRestored(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 3)
		r.apart(func(there string) {
			r.run(0, time.Second, strings.Repeat("x", chunk.BlockBytes+1), "put --ttl 70s key -")
			time.Sleep(time.Second)
			r.offline(0, "", "put key newer"+there)
		})
		time.Sleep(15 * time.Second)
		r.run(cli.ExitPrecondition, time.Second, "", "conflicts restore "+r.conflicts("")["key"].ID)
		got, _ := r.run(0, time.Second, "", "get key")
		r.want("the key", got, "newer")
	})
}

func TestWaitingFileInListings(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 2)
		r.run(0, time.Second, "", "put photos/old x")
		memnet.Connect(memnet.Link{Down: true}, r.peers[0].Host, r.peers[1].Host)
		time.Sleep(20 * time.Second)
		noise := make([]byte, 8<<20)
		_, _ = rand.Read(noise)
		r.offline(0, string(noise), "put --chunked photos/trip -")
		memnet.Connect(memnet.Link{Rate: 1e6}, r.peers[0].Host, r.peers[1].Host)
		time.Sleep(25 * time.Second)
		other := " --server " + r.peers[1].cfg.Listen
		r.run(cli.ExitNotFound, time.Minute, "", "get photos/trip"+other)
		got, _ := r.run(0, time.Minute, "", "keys photos/")
		r.want("keys", fmt.Sprint(slices.Sorted(strings.FieldsSeq(got))), "[photos/old photos/trip]")
		r.run(cli.ExitConsistency, time.Minute, "", "export --strict --prefix photos/")
		r.run(0, time.Minute, "", "del --prefix photos/")
		memnet.Connect(memnet.Link{}, r.peers[0].Host, r.peers[1].Host)
		time.Sleep(time.Minute)
		got, _ = r.run(0, time.Minute, "", "keys photos/"+other)
		r.want("keys after the replay", got, "")
	})
}

// The listing of a departed peer's conflicts may take longer than --timeout, which applies to each request.
func TestExportHasManyConflictsOfDepartedPeer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		const keys = 500
		r := startPeers(t, 3)
		mput := func(value string) (command string) {
			for i := range keys {
				command += fmt.Sprintf(" k%d=%s", i, value)
			}
			return "mput" + command
		}
		there := r.apart(func(there string) {
			r.offline(0, "", mput("offline")+there)
			time.Sleep(time.Second)
			r.run(0, time.Minute, "", mput("ring"))
		})
		r.run(0, time.Minute, "", "leave --yes"+there)
		r.peers[2].crash()
		time.Sleep(time.Minute)
		for _, p := range r.peers[:2] {
			memnet.Connect(memnet.Link{Delay: 100 * time.Millisecond}, memnet.Clients, p.Host)
		}
		began := time.Now()
		got, notes := r.run(0, 5*time.Minute, "", "export --set-aside --timeout 1s --server "+r.peers[0].cfg.Listen)
		// A round trip for each conflict would take 100 s.
		if n, took := strings.Count(got, "\n"), time.Since(began); n != keys || took > 20*time.Second {
			t.Errorf("exported %d of %d conflicts in %v: %s", n, keys, took, notes)
		}
		discard := "conflicts discard"
		for _, c := range r.conflicts("") {
			discard += " " + c.ID
		}
		began = time.Now()
		got, _ = r.run(0, 5*time.Minute, "", discard)
		if took := time.Since(began); !strings.Contains(got, "500 conflicts") || took > 20*time.Second {
			t.Errorf("got %q after %v", got, took)
		}
	})
}

// A peer that still works offline may begin to copy a large file just before it could rejoin the ring. On a thin link,
// that copy must not hold up the RPCs with which it rejoins.
func TestPeerRejoinsWhileItCopiesAFile(t *testing.T) {
	testtier.FullOnly(t)
	for phase := range 5 { // a peer copies every five seconds
		memnet.Bubble(t, func(t *testing.T) {
			r := startPeers(t, 2)
			r.run(0, time.Second, "", "put key x")
			memnet.Connect(memnet.Link{Down: true}, r.peers[0].Host, r.peers[1].Host)
			time.Sleep(time.Duration(20+phase) * time.Second)
			noise := make([]byte, 8<<20)
			_, _ = rand.Read(noise)
			r.offline(0, string(noise), "put --chunked file -")
			memnet.Connect(memnet.Link{Rate: 1e6}, r.peers[0].Host, r.peers[1].Host)
			time.Sleep(15 * time.Second)
			for _, p := range r.peers {
				if _, notes := r.run(0, 10*time.Second, "", "keys key --server "+p.cfg.Listen); strings.Contains(notes, offlineNote) {
					t.Errorf("phase %d: %s still works offline", phase, p.cfg.Listen)
				}
			}
		})
	}
}
