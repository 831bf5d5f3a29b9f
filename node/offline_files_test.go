package node_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// file is a chunked value with two data blocks, as package chunk stores it.
type file struct {
	manifest node.Op
	upload   node.Op
	blocks   []node.Op // the index block is last
}

func fileOf(key string, id byte) (f file) {
	hash := ring.Hash([]byte(key))
	manifest := append([]byte{1, 16: id}, make([]byte, 8+4)...)
	block := func(data []byte) []byte {
		sum := sha256.Sum256(data)
		f.blocks = append(f.blocks, plainPut(keyspace.BlocksOf(hash, manifest)+string(sum[:]), string(data)))
		return sum[:]
	}
	index := slices.Concat(block([]byte{id, 1}), block([]byte{id, 2}))
	f.manifest = node.Op{Kind: node.OpManifest, Key: []byte(key), Value: append(manifest, block(index)...)}
	f.upload = plainPut(string(keyspace.UploadOf(hash)), fmt.Sprintf(`{"key":%q}`, base64.StdEncoding.EncodeToString([]byte(key))))
	return f
}

func (f file) puts() []node.Op {
	return slices.Concat([]node.Op{f.upload}, f.blocks, []node.Op{f.manifest})
}

func (f file) frees() (ops []node.Op) {
	for _, put := range f.blocks {
		ops = append(ops, node.Op{Kind: node.OpDelete, Key: put.Key})
	}
	return ops
}

// countedMedium tells whether its store exists.
type countedMedium struct {
	setaside.InMemory
	exists *atomic.Bool
	refuse error // the result of Open, which leaves half a store
}

func (m countedMedium) Exists() bool { return m.exists.Load() }

func (m countedMedium) Open() (node.Store, error) {
	m.exists.Store(true)
	if m.refuse != nil {
		return nil, m.refuse
	}
	return store.NewMemory(), nil
}

func (m countedMedium) Remove() error {
	m.exists.Store(false)
	return nil
}

// withMedia is inSplit for two peers, of which the first has the given stores, and saves replaced values.
func withMedia(t *testing.T, offline, replaced countedMedium, test func(s split)) {
	inCluster(t, 7, workingOffline(5), func(c *cluster) {
		procs := c.bootstrap(2, 1)
		c.converge(time.Minute)
		m := setaside.InMemory(func() node.Store { return store.NewMemory() })
		archive, _ := setaside.Open(setaside.Media{Unmerged: m, Pending: m, Conflicts: m, Offline: offline, Replaced: replaced})
		l := c.laptopOn(procs[0], archive)
		procs[0].Internal(contract.InModule{}).SetForcedHooks(forced.Hooks{Replacing: l.Replacing})
		ctx, stop := context.WithCancel(c.t.Context())
		var tasks sync.WaitGroup
		tasks.Go(func() { l.DropReplaced(ctx) })
		defer tasks.Wait()
		defer stop()
		test(split{c, l, procs})
	})
}

func newMedium() countedMedium { return countedMedium{exists: new(atomic.Bool)} }

// The replica receives the records of a new version in any order. After each of them, the peer serves a whole version.
func TestPeerKeepsAReadableFile(t *testing.T) {
	for seed := range uint64(testtier.Pick(4, 100)) {
		replaced := newMedium()
		withMedia(t, newMedium(), replaced, func(s split) {
			old, next := fileOf("file", 1), fileOf("file", 2)
			for _, op := range old.puts() {
				s.must(op)
			}
			// The peer serves its own copy, which the other peer's writes still reach.
			s.partlyClosed.Store(true)
			s.lateProbes.Store(true)
			steps := slices.Concat(next.blocks, old.frees(), []node.Op{next.manifest})
			rand.New(rand.NewPCG(seed, 0)).Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
			served := old
			for i, op := range steps {
				if _, err := s.procs[1].Do(s.t.Context(), op); err != nil {
					s.t.Fatal(err)
				}
				time.Sleep(time.Duration(seed%2) * 3 * time.Second)
				if bytes.Equal(s.must(plainGet("file")).Value, next.manifest.Value) {
					served = next
				}
				for _, put := range append(served.blocks, served.manifest) {
					s.want(string(put.Key), string(put.Value), true)
				}
				if s.t.Failed() {
					s.t.Fatalf("seed %d, step %d", seed, i)
				}
			}
			time.Sleep(5 * time.Second)
			s.want("file", string(next.manifest.Value), true)
			if replaced.Exists() {
				s.t.Errorf("seed %d: the old version still takes space", seed)
			}
		})
	}
}

// The ring has a newer file than the peer's own, and the replica has only its manifest. The saved file is older than both.
func TestOwnWriteOutranksTheSavedFile(t *testing.T) {
	old, ours, theirs := fileOf("file", 1), fileOf("file", 2), fileOf("file", 3)
	for name, own := range map[string][]node.Op{"file": ours.puts(), "plain": {plainPut("file", "plain")}} {
		t.Run(name, func(t *testing.T) {
			withMedia(t, newMedium(), newMedium(), func(s split) {
				throughOther := func(ops ...node.Op) {
					for _, op := range ops {
						if _, err := s.procs[1].Do(s.t.Context(), op); err != nil {
							s.t.Fatal(err)
						}
					}
				}
				wantOwn := func() {
					s.t.Helper()
					for _, put := range own {
						if keyspace.KindOf(put.Key) != keyspace.Upload {
							s.want(string(put.Key), string(put.Value), true)
						}
					}
				}
				throughOther(old.puts()...)
				s.disconnect()
				for _, op := range own {
					s.must(op)
				}
				s.reconnect()
				throughOther(theirs.manifest)
				s.disconnect()
				wantOwn()

				s.reconnect()
				conflict := "file=" + string(own[len(own)-1].Value)
				s.wantReplayed(conflict)
				s.want("file", string(theirs.manifest.Value), false)
				throughOther(ours.frees()...)
				s.replay()
				s.want(string(ours.blocks[0].Key), "", false)
				s.disconnect()
				wantOwn()

				s.reconnect()
				throughOther(theirs.blocks...)
				time.Sleep(5 * time.Second)
				s.wantReplayed(conflict)
				s.disconnect()
				s.want("file", string(theirs.manifest.Value), true)
			})
		})
	}
}

// In a ring with more peers than replicas, the copy never has all blocks of a file. The replay must end nevertheless.
func TestReplayedFileWithBlocksOutsideTheCopy(t *testing.T) {
	inCluster(t, 7, workingOffline(3), func(c *cluster) {
		procs := c.bootstrap(8, 1)
		ours := fileOf("file", 1)
		c.put(procs[0], "file", "old")
		c.converge(time.Minute)
		replicas, rest := c.replicasAndRest([]byte("file"))
		l := c.laptopOn(replicas[0], nil)
		replicas[0].Internal(contract.InModule{}).SetForcedHooks(forced.Hooks{Replacing: l.Replacing})
		s := split{c, l, slices.Concat(replicas, rest)}
		s.disconnect()
		for _, op := range ours.puts() {
			s.must(op)
		}
		s.reconnect()
		s.wantReplayed()
		if !slices.ContainsFunc(ours.blocks, func(put node.Op) bool { return !c.storedOn(replicas[:1], put.Key) }) {
			c.t.Fatal("all blocks lie in the copy")
		}
		s.disconnect()
		s.want("file", string(ours.manifest.Value), true)
		s.reconnect()
		theirs := fileOf("file", 2)
		for _, op := range theirs.puts() {
			if _, err := rest[0].Do(c.t.Context(), op); err != nil {
				c.t.Fatal(err)
			}
		}
		s.want("file", string(theirs.manifest.Value), false)

		// A file that loses against an incomplete one stays readable.
		s.must(plainPut("file", "old"))
		s.disconnect()
		ours = fileOf("file", 3)
		for _, op := range ours.puts() {
			s.must(op)
		}
		s.reconnect()
		if _, err := rest[0].Do(c.t.Context(), fileOf("file", 4).manifest); err != nil {
			c.t.Fatal(err)
		}
		s.wantReplayed("file=" + string(ours.manifest.Value))
		s.disconnect()
		for _, put := range append(ours.blocks, ours.manifest) {
			s.want(string(put.Key), string(put.Value), true)
		}
	})
}

// The peer has never been able to read the ring's version, so its own does not overwrite that one.
func TestWriteOverAnOldFileIsAConflict(t *testing.T) {
	withMedia(t, newMedium(), newMedium(), func(s split) {
		s.must(plainPut("file", "old"))
		theirs, ours := fileOf("file", 1), fileOf("file", 2)
		s.must(theirs.manifest)
		s.disconnect()
		s.want("file", "old", true)
		ours.manifest.If, ours.manifest.Version = node.IfVersion, s.must(plainGet("file")).Version
		for _, op := range ours.puts() {
			s.must(op)
		}
		s.want("file", string(ours.manifest.Value), true)
		s.reconnect()
		s.wantReplayed("file=" + string(theirs.manifest.Value))
	})
}

func TestWaitingFileIsListed(t *testing.T) {
	inSplit(t, 2, func(s split) {
		s.disconnect()
		for _, op := range append(fileOf("file", 1).puts(), plainPut("note", "x")) {
			s.must(op)
		}
		s.refuseBlocks.Store(true)
		s.reconnect()
		entries, ok, err := s.List(s.t.Context(), ring.FullArc(), node.Cursor{}, 100)
		if ok || err != nil || !slices.ContainsFunc(entries, func(e node.Entry) bool { return string(e.Key) == "file" }) {
			s.t.Errorf("got %d entries, %v, %v; want the file as an addition to the ring's keys", len(entries), ok, err)
		}
		s.must(node.Op{Kind: node.OpDelete, Key: []byte("file")})
		s.refuseBlocks.Store(false)
		s.wantReplayed()
		s.want("file", "", false)
	})
}

func TestRefusedPutKeepsOfflineGets(t *testing.T) {
	full := newMedium()
	full.refuse = node.ErrStoreFull
	withMedia(t, full, newMedium(), func(s split) {
		s.must(plainPut("key", "old"))
		s.disconnect()
		if _, err := s.Do(s.t.Context(), plainPut("key", "new")); !errors.Is(err, node.ErrStoreFull) {
			s.t.Errorf("the put returns %v", err)
		}
		s.want("key", "old", true)
		if waiting := s.Status().Waiting; waiting != 0 {
			s.t.Errorf("%d writes wait", waiting)
		}
	})
}
