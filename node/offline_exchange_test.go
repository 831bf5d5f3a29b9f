package node_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// morning is a ring of four in which the first two peers can meet, but then have no quorum.
type morning struct {
	*cluster
	procs        []*process
	early, relay *laptop
}

// inMorning calls evening after the first peer has left, while the others have their quorum. Then the second peer loses it.
func inMorning(t *testing.T, evening, test func(m morning)) {
	inCluster(t, 7, workingOffline(5), func(c *cluster) {
		procs := c.bootstrap(4, 1)
		c.converge(time.Minute)
		m := morning{c, procs, c.laptopOn(procs[0], nil), c.laptopOn(procs[1], nil)}
		for _, key := range []string{"changed", "deleted"} {
			m.relay.must(plainPut(key, "old"))
		}
		c.setLinks(procs[:1], procs[1:], errLinkDown)
		time.Sleep(2 * silentTime)
		evening(m)
		time.Sleep(time.Second)
		c.setLinks(procs[1:2], procs[2:], errLinkDown)
		time.Sleep(2 * giveUpTime)
		test(m)
	})
}

// meet connects the first two peers for one exchange in each direction.
func (m morning) meet() {
	m.setLinks(m.procs[:1], m.procs[1:2], nil)
	time.Sleep(2 * giveUpTime)
	m.early.replay()
	m.relay.replay()
	m.setLinks(m.procs[:1], m.procs[1:2], errLinkDown)
	time.Sleep(2 * giveUpTime)
}

// rejoin connects one of the first two peers to the ring.
func (m morning) rejoin(i int) {
	m.setLinks(m.procs[i:i+1], m.procs[2:], nil)
	time.Sleep(3 * giveUpTime)
}

func plainDelete(key string) node.Op { return node.Op{Kind: node.OpDelete, Key: []byte(key)} }

func TestPeersExchangeWithoutQuorum(t *testing.T) {
	const many = 300 // with one hash tag, and so deep in the tree
	inMorning(t, func(m morning) {
		m.relay.must(plainPut("changed", "evening"))
		m.relay.must(plainDelete("deleted"))
		puts := make([]node.Op, many)
		for i := range puts {
			puts[i] = plainPut(fmt.Sprint("{many}", i), "x")
		}
		m.procs[1].DoBatch(m.t.Context(), puts)
	}, func(m morning) {
		m.early.must(plainPut("both", "first"))
		m.relay.must(plainPut("both", "second"))
		m.early.must(plainPut("busy", "0"))
		m.relay.must(plainPut("removed", "x"))
		m.meet()
		m.early.must(plainDelete("removed"))
		for i := range 40 { // more than a History holds
			m.early.must(plainPut("busy", fmt.Sprint(1+i)))
		}
		m.meet()
		want := map[string]string{"changed": "evening", "deleted": "", "both": "second", "busy": "40", "removed": ""}
		for key, value := range want {
			m.early.want(key, value, true)
			m.relay.want(key, value, true)
		}
		if got := len(m.early.list()); got != many+3 {
			t.Errorf("the peer lists %d keys, want %d", got, many+3)
		}

		// The writes reach the ring through a peer that has only copied them.
		m.rejoin(1)
		m.relay.wantReplayed()
		for key, value := range want {
			m.relay.want(key, value, false)
		}
		m.setLinks(m.procs[:1], m.procs[1:2], nil)
		m.rejoin(0)
		m.early.wantReplayed("both=first")
		m.wantUnforced(m.procs)
	})
}

// Peers that are in sync need one RPC to find that out, although their replicas still differ.
func TestIdleExchangeIsCheap(t *testing.T) {
	inMorning(t, func(m morning) { m.relay.must(plainPut("changed", "evening")) }, func(m morning) {
		m.setLinks(m.procs[:1], m.procs[1:2], nil)
		time.Sleep(2 * giveUpTime)
		began, late := time.Now(), 0
		m.early.beforeBorrow = func(q *forced.BorrowRequest) bool {
			if time.Since(began) > 10*time.Second && (q.List || len(q.Keys) > 0) {
				late++
			}
			return true
		}
		m.early.runFor(time.Minute)
		if m.early.want("changed", "evening", true); late > 0 {
			t.Errorf("the peer has asked for keys or records %d times in vain", late)
		}
	})
}

// fail stores a record in the second peer's replica alone, as a write without a quorum can.
func (m morning) fail(key, value string) {
	version := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 1}
	record := node.Record{Place: m.procs[1].Placement().Of([]byte(key)), Key: []byte(key), Value: []byte(value), Version: version}
	old, _, _ := m.procs[1].store.GetAt(record.Place, record.Key)
	record.History = kv.HistoryOf(kv.Outcome{Version: old.Version}).With(kv.Outcome{Version: version})
	if _, err := m.procs[1].store.Apply([]node.Record{record}); err != nil {
		m.t.Fatal(err)
	}
}

func TestBorrowedRecordsLeaveTheRingAlone(t *testing.T) {
	inMorning(t, func(m morning) { m.relay.must(plainPut("busy", "evening")) }, func(m morning) {
		m.fail("changed", "failed")
		m.relay.must(plainPut("waiting", "offline"))
		m.meet()
		m.early.want("changed", "failed", true)
		for i := range 40 {
			m.put(m.procs[2], "busy", fmt.Sprint(i))
			m.put(m.procs[2], "waiting", fmt.Sprint(i))
		}
		m.rejoin(0)
		m.early.wantReplayed()
		m.early.want("changed", "old", false)
		m.setLinks(m.procs[:1], m.procs[1:2], nil)
		m.rejoin(1)
		m.relay.wantReplayed("waiting=offline")
	})
}

func TestFailedWriteStandsInForAWaitingOne(t *testing.T) {
	inMorning(t, func(morning) {}, func(m morning) {
		m.early.must(plainPut("changed", "waiting"))
		m.fail("changed", "failed")
		m.meet()
		m.rejoin(0)
		m.early.wantReplayed("changed=waiting")
		m.early.want("changed", "failed", false)
	})
}

// upload stores a chunked value as package chunk does, and returns its blocks by key.
func (l *laptop) upload(key string, id byte, blocks int) map[string]string {
	hash := ring.Hash([]byte(key))
	manifest := binary.BigEndian.AppendUint64(append([]byte{1}, bytes.Repeat([]byte{id}, 16)...), uint64(blocks))
	manifest = binary.BigEndian.AppendUint32(manifest, 1)
	l.must(plainPut(string(keyspace.UploadOf(hash)), "upload"))
	all := make(map[string]string)
	put := func(value []byte) []byte {
		sum := sha256.Sum256(value)
		name := keyspace.BlocksOf(hash, manifest) + string(sum[:])
		all[name] = string(value)
		l.must(plainPut(name, string(value)))
		return sum[:]
	}
	var index []byte
	for i := range blocks {
		index = append(index, put([]byte{id, byte(i)})...)
	}
	l.must(node.Op{Kind: node.OpManifest, Key: []byte(key), Value: slices.Concat(manifest, put(index))})
	return all
}

func (l *laptop) wantChunked(key string, id byte, blocks map[string]string, offline bool) {
	l.c.t.Helper()
	if r := l.must(plainGet(key)); !r.Manifest || r.Value[1] != id || r.Offline != offline {
		l.c.t.Fatalf("%q is %+v, want upload %d", key, r, id)
	}
	for name, value := range blocks {
		l.want(name, value, offline)
	}
}

func TestPeersExchangeChunkedValues(t *testing.T) {
	var evening map[string]string
	inMorning(t, func(m morning) { evening = m.relay.upload("file", 1, 40) }, func(m morning) {
		m.meet()
		m.early.wantChunked("file", 1, evening, true)

		// The link fails in the middle of the next version.
		next, fetches := m.relay.upload("file", 2, 40), 0
		m.early.beforeBorrow = func(q *forced.BorrowRequest) bool {
			fetches += min(len(q.Keys), 1)
			return fetches < 4
		}
		m.meet()
		m.early.wantChunked("file", 1, evening, true)
		m.early.beforeBorrow = nil
		added := m.relay.upload("added", 3, 2)
		m.meet()
		m.early.wantChunked("file", 2, next, true)

		m.rejoin(0)
		m.early.wantReplayed()
		m.early.wantChunked("file", 2, next, false)
		m.early.wantChunked("added", 3, added, false)
		if r := m.early.must(plainGet(string(keyspace.UploadOf(ring.Hash([]byte("added")))))); !r.Found {
			t.Error("the ring has no upload record for the blocks")
		}
	})
}

// The lender has lost its quorum after the manifest of the next version and the deletes of the old blocks had arrived.
func TestPeerLendsTheVersionThatItCanRead(t *testing.T) {
	var blocks map[string]string
	inMorning(t, func(m morning) {
		blocks = m.relay.upload("file", 1, 3)
		key, manifest := []byte("file"), m.relay.must(plainGet("file")).Value
		m.relay.must(plainPut(string(keyspace.UploadOf(ring.Hash(key))), string(keyspace.SealedUpload(key, manifest))))
	}, func(m morning) {
		next := bytes.Clone(m.relay.must(plainGet("file")).Value)
		next[1] = 2
		arrivals := []node.Record{{Key: []byte("file"), Value: next, Manifest: true}}
		for name := range blocks {
			arrivals = append(arrivals, node.Record{Key: []byte(name), Tombstone: true})
		}
		for _, r := range arrivals {
			r.Place, r.Version = m.procs[1].Placement().Of(r.Key), node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 1}
			m.relay.Replacing([]node.Record{r})
			if _, err := m.procs[1].store.Apply([]node.Record{r}); err != nil {
				t.Fatal(err)
			}
		}
		m.relay.wantChunked("file", 1, blocks, true)
		m.meet()
		m.early.wantChunked("file", 1, blocks, true)
	})
}

// A write has lost against the ring's, and its author never returns.
func TestCopyOfALoserIsKept(t *testing.T) {
	inMorning(t, func(morning) {}, func(m morning) {
		m.relay.must(plainPut("changed", "offline"))
		m.meet()
		m.put(m.procs[2], "changed", "ring")
		m.rejoin(0)
		m.early.wantReplayed("changed=offline")
	})
}

// The only peer that is left has the evening's writes from another's replica.
func TestBorrowedRecordsSurviveRecovery(t *testing.T) {
	var blocks map[string]string
	inMorning(t, func(m morning) {
		m.relay.must(plainPut("changed", "evening"))
		blocks = m.relay.upload("file", 1, 3)
	}, func(m morning) {
		m.meet()
		m.silence(m.procs[1:]...)
		m.recoverOn(m.procs[0])
		time.Sleep(giveUpTime)
		m.early.wantReplayed()
		m.early.want("changed", "evening", false)
		m.early.wantChunked("file", 1, blocks, false)
	})
}

// remember makes a peer enter the roster, as it does after Joiner.Enter.
func (c *cluster) remember(p *process) {
	around := &traveler{process: p, logbook: &logbook{cluster: node.ClusterID{1}}}
	around.joiner = node.Joiner{Process: p.Process, Around: around}
	around.joiner.Remember()
}

// Two of five peers leave, and nobody hears their announcements. A third is dropped meanwhile. When it meets one of the last
// two replicas, both still have the departed peers as neighbors, but must see that they are the larger side.
func TestRosterTellsOfDepartures(t *testing.T) {
	inSmallRing(t, 5, workingOffline(5), func(c *cluster, procs []*process, keys [][]byte) {
		for _, p := range procs {
			c.remember(p)
		}
		time.Sleep(2 * giveUpTime)
		leave := func(p *process) {
			if err := p.Withdraw(c.t.Context()); err != nil {
				c.t.Fatal(err)
			}
			c.silence(p)
		}
		leave(procs[4])
		c.setLinks(procs[2:3], procs[:4], errLinkDown)
		time.Sleep(3 * time.Second)
		leave(procs[3])
		c.wantSetSize(procs[0], 2)
		c.silence(procs[1])
		c.setLinks(procs[2:3], procs[:3], nil)
		time.Sleep(3 * silentTime)
		c.wantAll(keys)
	})
}

// A set of two continues with one replica if that reaches two of the three peers, whatever other addresses it remembers.
func TestMajorityCountsPeers(t *testing.T) {
	for name, change := range map[string]func(c *cluster, procs []*process){
		"departures": func(c *cluster, procs []*process) {
			for range 2 {
				p := c.join(procs[0], 1)
				c.remember(p)
				time.Sleep(2 * giveUpTime)
				if err := p.Withdraw(c.t.Context()); err != nil {
					c.t.Fatal(err)
				}
				c.silence(p)
			}
		},
		"moves": func(c *cluster, procs []*process) {
			for i := range 2 {
				c.silence(procs[2])
				procs[2] = c.restart(procs[2].id, fmt.Sprintf("10.0.1.%d:7400", i), procs[2].store)
				time.Sleep(giveUpTime)
				if err := procs[2].Join(c.t.Context(), []string{procs[0].addr}); err != nil {
					c.t.Fatal(err)
				}
				c.remember(procs[2])
				time.Sleep(2 * giveUpTime)
			}
		},
		"silence": func(c *cluster, procs []*process) {
			p := c.join(procs[0], 1)
			c.remember(p)
			time.Sleep(2 * giveUpTime)
			c.silence(p)
			time.Sleep(2 * silentTime)
		},
	} {
		inSmallRing(t, 3, workingOffline(5), func(c *cluster, procs []*process, _ [][]byte) {
			for _, p := range procs {
				c.remember(p)
			}
			time.Sleep(2 * giveUpTime)
			change(c, procs)
			c.setLinks(procs[2:], procs[:2], errLinkDown)
			time.Sleep(2 * silentTime)
			c.wantSetSize(procs[0], 2)
			c.silence(procs[1])
			c.setLinks(procs[2:], procs[:1], nil)
			time.Sleep(2 * silentTime)
			if got, want := procs[0].forced.Load()+procs[2].forced.Load() > 0, name != "silence"; got != want {
				t.Errorf("after %s, the two peers have forced an election: %v, want %v", name, got, want)
			}
		})
	}
}
