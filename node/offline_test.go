package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

func workingOffline(replicas int) node.Config {
	cfg := givingUp(replicas, true)
	cfg.WorkOffline = true
	return cfg
}

// laptop is a peer together with the layer through which its clients reach it.
type laptop struct {
	*setaside.Offline
	c       *cluster
	archive *setaside.Archive
	freed   []string // the manifests that Peer.Overwritten has received

	refuseBlocks atomic.Bool
	frozenCopy   atomic.Pointer[node.Record] // what the copy returns instead of its own record
	lateProbes   atomic.Bool                 // the probes for a quorum time out
	partlyClosed atomic.Bool                 // the peer works offline, as if some other keys had no quorum

	inspections int    // calls of forced.Ring.Inspect
	fetches     int    // those of them that ask for values
	offers      int    // records that it has offered to the ring
	beforeRing  func() // if set, it runs before the ring executes a client's operation

	beforeBorrow func(*forced.BorrowRequest) (passes bool) // may be nil
}

// blockRefuser is a ring that may have no quorum for blocks.
type blockRefuser struct {
	forced.Ring
	l *laptop
}

func (r blockRefuser) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	if r.l.refuseBlocks.Load() && len(ops) > 0 && keyspace.KindOf(ops[0].Key) == keyspace.Block {
		return slices.Repeat([]node.Answer{{Err: node.ErrConsistency}}, len(ops))
	}
	if r.l.lateProbes.Load() && len(ops) > 0 && ops[0].Peek {
		return slices.Repeat([]node.Answer{{Err: context.DeadlineExceeded}}, len(ops))
	}
	return r.Ring.DoBatch(ctx, ops)
}

// slowCopy is a replica that may lag behind the ring.
type slowCopy struct {
	forced.Copy
	l *laptop
}

func (c slowCopy) Offline() bool { return c.l.partlyClosed.Load() || c.Copy.Offline() }

func (c slowCopy) Read(at ring.ID, key []byte) (node.Record, error) {
	if frozen := c.l.frozenCopy.Load(); frozen != nil {
		return *frozen, nil
	}
	return c.Copy.Read(at, key)
}

// laptopOn returns the offline layer of a peer. A restarted peer passes the archive of its last run.
func (c *cluster) laptopOn(p *process, archive *setaside.Archive) *laptop {
	if archive == nil {
		m := setaside.InMemory(func() node.Store { return store.NewMemory() })
		archive, _ = setaside.Open(setaside.Media{Unmerged: m, Pending: m, Conflicts: m, Offline: m, Replaced: m})
	}
	l := &laptop{c: c, archive: archive}
	replayer := setaside.NewReplayer(archive, setaside.Server{Ring: blockRefuser{replaysOf(p), l}, Runtime: p.clock, Ready: p.Ready, Placement: p.Placement})
	l.Offline = setaside.NewOffline(replayer, setaside.Peer{
		Copy: slowCopy{p.Internal(contract.InModule{}).Copy(), l}, Report: func(setaside.Report) {},
		Do: func(ctx context.Context, op node.Op) (node.Result, error) {
			if l.beforeRing != nil {
				l.beforeRing()
			}
			return p.Do(ctx, op)
		},
		Overwritten: func(_, manifest []byte) { l.freed = append(l.freed, string(manifest)) },
		Borrow: func(_ context.Context, addr string, q *forced.BorrowRequest) (forced.BorrowResponse, error) {
			lender, found := c.laptops.Load(addr)
			if !found || !c.reaches(p.addr, addr) || l.beforeBorrow != nil && !l.beforeBorrow(q) {
				return forced.BorrowResponse{}, errLinkDown
			}
			return lender.(*laptop).Lend(q)
		},
	})
	c.laptops.Store(p.addr, l)
	return l
}

func (l *laptop) must(op node.Op) node.Result {
	l.c.t.Helper()
	r, err := l.Do(l.c.t.Context(), op)
	if err != nil {
		l.c.t.Fatalf("%v %q: %v", op.Kind, op.Key, err)
	}
	time.Sleep(time.Millisecond)
	return r
}

func plainPut(key, value string) node.Op {
	return node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(value)}
}

func plainGet(key string) node.Op { return node.Op{Kind: node.OpGet, Key: []byte(key)} }

// want checks the value of a key. The empty value stands for a missing key.
func (l *laptop) want(key, value string, offline bool) {
	l.c.t.Helper()
	if r := l.must(plainGet(key)); string(r.Value) != value || r.Found != (value != "") || r.Offline != offline {
		l.c.t.Errorf("%q is %q (found: %v, offline: %v), want %q (offline: %v)", key, r.Value, r.Found, r.Offline, value, offline)
	}
}

// replay runs the background replay for a while, and returns the number of writes that still wait.
func (l *laptop) replay() int64 {
	l.runFor(5 * time.Second)
	return l.Status().Waiting
}

func (l *laptop) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(l.c.t.Context(), d)
	defer cancel()
	l.Run(ctx)
}

func (l *laptop) wantReplayed(conflicts ...string) {
	l.c.t.Helper()
	if waiting := l.replay(); waiting > 0 {
		l.c.t.Fatalf("%d writes still wait: %v", waiting, l.Status().Err)
	}
	var got []string
	for page, _ := l.archive.Page(node.Record{}); len(page) > 0; page, _ = l.archive.Page(page[len(page)-1]) {
		for _, r := range page {
			got = append(got, fmt.Sprintf("%s=%s", r.Key, r.Value))
		}
	}
	if slices.Sort(got); !slices.Equal(got, conflicts) {
		l.c.t.Errorf("the conflicts are %q, want %q", got, conflicts)
	}
}

// list returns the keys that an offline listing shows as existing, or nil if the scan must ask the ring.
func (l *laptop) list() (keys []string) {
	l.c.t.Helper()
	const limit = 3
	for from := (node.Cursor{}); ; {
		page, ok, err := l.List(l.c.t.Context(), ring.FullArc(), from, limit)
		if err != nil {
			l.c.t.Fatal(err)
		}
		for _, e := range page {
			if from = e.Cursor(); !e.Tombstone {
				keys = append(keys, string(e.Key))
			}
		}
		if !ok || len(page) < limit {
			return slices.Sorted(slices.Values(keys))
		}
	}
}

// split is a small ring whose first peer can lose its network.
type split struct {
	*cluster
	*laptop
	procs []*process
}

func inSplit(t *testing.T, peers int, test func(s split)) {
	inCluster(t, 7, workingOffline(5), func(c *cluster) {
		procs := c.bootstrap(peers, 1)
		c.converge(time.Minute)
		test(split{c, c.laptopOn(procs[0], nil), procs})
	})
}

func (s split) disconnect() {
	s.setLinks(s.procs[:1], s.procs[1:], errLinkDown)
	time.Sleep(2 * giveUpTime)
}

func (s split) reconnect() {
	s.setLinks(s.procs[:1], s.procs[1:], nil)
	s.converge(time.Minute)
	time.Sleep(giveUpTime)
}

func (r blockRefuser) Inspect(ctx context.Context, keys [][]byte, bare bool) []forced.Inspected {
	r.l.inspections++
	if !bare {
		r.l.fetches++
	}
	return r.Ring.Inspect(ctx, keys, bare)
}

func (r blockRefuser) Replay(ctx context.Context, offers []forced.Offer) []error {
	r.l.offers += len(offers)
	return r.Ring.Replay(ctx, offers)
}

// A round trip for each conflict would keep a laptop replaying for minutes.
func TestConflictsAreFetchedTogether(t *testing.T) {
	inSplit(t, 3, func(s split) {
		s.disconnect()
		var conflicts []string
		for i := range 3 * 16 {
			key := fmt.Sprintf("key%02d", i)
			s.put(s.procs[1], key, "ring")
			time.Sleep(time.Millisecond)
			s.must(plainPut(key, "offline"))
			conflicts = append(conflicts, key+"=ring")
		}
		s.reconnect()
		s.wantReplayed(conflicts...)
		// A second pass asks for the versions again if the other two replicas were faster than the peer's own.
		if s.fetches != 3 || s.inspections > 2+3 {
			s.t.Errorf("the replay has taken %d inspections, %d of them for values; want up to 5, and 3", s.inspections, s.fetches)
		}
	})
}

// One of three peers is cut off, and both sides write. Only the keys that both have written leave a conflict.
func TestPeerWorksOffline(t *testing.T) {
	inSplit(t, 3, func(s split) {
		for _, key := range []string{"busy", "deleted", "lost", "same", "theirs", "won"} {
			s.must(plainPut(key, "old"))
		}
		s.setLinks(s.procs[:1], s.procs[1:], errLinkDown)
		time.Sleep(giveUpTime - time.Second)
		if _, err := s.Do(s.t.Context(), plainPut("early", "x")); err == nil {
			s.t.Fatal("a write is acknowledged before ForgetDead has passed")
		}
		time.Sleep(giveUpTime)
		s.put(s.procs[1], "theirs", "ring")
		s.put(s.procs[1], "won", "ring")
		for i := range 40 { // more than a History holds
			s.must(plainPut("busy", fmt.Sprint(i)))
		}
		for _, key := range []string{"lost", "new", "won"} {
			s.must(plainPut(key, "offline"))
		}
		s.must(node.Op{Kind: node.OpPut, Key: []byte("brief"), Value: []byte("x"), TTL: time.Second})
		if r := s.must(node.Op{Kind: node.OpDelete, Key: []byte("deleted")}); !r.Found || !r.Offline {
			s.t.Errorf("the delete returns %+v", r)
		}
		time.Sleep(2 * time.Second)
		s.put(s.procs[1], "lost", "ring")
		offline := map[string]string{"busy": "39", "deleted": "", "lost": "offline", "new": "offline", "same": "old", "theirs": "old", "won": "offline", "brief": "", "never": ""}
		for key, value := range offline {
			s.want(key, value, true)
		}
		if got, want := s.list(), []string{"brief", "busy", "lost", "new", "same", "theirs", "won"}; !slices.Equal(got, want) {
			s.t.Errorf("the listing is %q, want %q", got, want)
		}
		if got := s.Status(); !got.Active || got.Waiting != 6 || !slices.Equal(got.Missing, []string{s.procs[1].addr, s.procs[2].addr}) {
			s.t.Errorf("the status is %+v", got)
		}

		time.Sleep(2 * silentTime) // The others drop the peer.
		s.reconnect()
		s.wantReplayed("lost=offline", "won=ring")
		offline["lost"], offline["theirs"] = "ring", "ring"
		for key, value := range offline {
			s.want(key, value, false)
		}
		s.wantUnforced(s.procs)
	})
}

// A peer that restarts with nobody in reach serves its copy and its earlier offline writes.
func TestRestartedPeerWorksOffline(t *testing.T) {
	inSplit(t, 2, func(s split) {
		s.must(plainPut("copied", "old"))
		s.disconnect()
		s.must(plainPut("first", "offline"))
		s.kill(s.procs[0])
		s.procs[0] = s.restart(s.procs[0].id, s.procs[0].addr, s.procs[0].store)
		s.laptop = s.laptopOn(s.procs[0], s.archive)
		s.want("first", "offline", true)
		time.Sleep(giveUpTime)
		s.want("copied", "old", true)
		s.must(plainPut("second", "offline"))
		if got := s.Status().Missing; !slices.Equal(got, []string{s.procs[1].addr}) {
			s.t.Errorf("the peer waits for %v", got)
		}
		s.setLinks(s.procs[:1], s.procs[1:], nil)
		if err := s.procs[0].Join(s.t.Context(), []string{s.procs[1].addr}); err != nil {
			s.t.Fatal(err)
		}
		s.reconnect()
		s.wantReplayed()
		s.wantValue(s.procs[1], "first", "offline")
		s.wantValue(s.procs[1], "second", "offline")
	})
}

// The background replay has not run yet when the first operations arrive.
func TestOperationsSeeOfflineWrites(t *testing.T) {
	inSplit(t, 2, func(s split) {
		s.disconnect()
		for _, key := range []string{"counter", "listed", "read", "written"} {
			s.must(plainPut(key, "10"))
		}
		s.reconnect()
		s.want("read", "10", false)
		if r := s.must(node.Op{Kind: node.OpIncrement, Key: []byte("counter"), Add: 1}); r.Number != 11 {
			s.t.Errorf("the increment returns %d", r.Number)
		}
		s.must(plainPut("written", "online"))
		if keys := s.list(); keys != nil {
			s.t.Errorf("a peer with a quorum lists %q from its copy", keys)
		}
		s.wantValue(s.procs[1], "listed", "10")
		s.wantReplayed()
		s.want("written", "online", false)
	})
}

// The peer loses its quorum again before its own replica has the write that it has replayed.
func TestOfflineWriteOutlastsItsReplay(t *testing.T) {
	inSplit(t, 3, func(s split) {
		s.frozenCopy.Store(&node.Record{Key: []byte("key"), Value: []byte("old"), Version: s.must(plainPut("key", "old")).Version})
		s.disconnect()
		s.must(plainPut("key", "offline"))
		s.reconnect()
		s.replay()
		s.wantValue(s.procs[1], "key", "offline")
		s.disconnect()
		s.want("key", "offline", true)
		s.frozenCopy.Store(nil)
		s.reconnect()
		s.wantReplayed()
	})
}

func TestOfflinePeerRefusesConditions(t *testing.T) {
	inSplit(t, 2, func(s split) {
		s.disconnect()
		s.must(plainPut("waiting", "1"))
		for _, key := range [][]byte{[]byte("waiting"), []byte("other")} {
			for _, op := range []node.Op{
				{Kind: node.OpPut, Key: key, If: node.IfAbsent},
				{Kind: node.OpPut, Key: key, Level: node.LevelAll},
				{Kind: node.OpGet, Key: key, Level: node.LevelAll},
				{Kind: node.OpIncrement, Key: key, Add: 1},
			} {
				if _, err := s.Do(s.t.Context(), op); !errors.Is(err, node.ErrKeysClosed) || errors.Is(err, node.ErrUnknown) {
					s.t.Errorf("%+v returns %v", op, err)
				}
			}
		}
	})
}

// A retry gets the result of its first attempt, before and after the replay. If the first attempt went elsewhere, it may
// still take effect, so the peer does not accept the write.
func TestOfflineRetries(t *testing.T) {
	inSplit(t, 2, func(s split) {
		s.disconnect()
		op := plainPut("key", "first")
		op.Request = node.RequestID{1}
		version := s.must(op).Version
		s.must(plainPut("key", "second"))
		op.Again(time.Second)
		if r := s.must(op); r.Version != version {
			s.t.Errorf("the retry has version %v, want %v", r.Version, version)
		}
		stranger := op
		stranger.Request = node.RequestID{2}
		if _, err := s.Do(s.t.Context(), stranger); err == nil {
			s.t.Error("the retry of an unknown attempt is accepted")
		}
		s.want("key", "second", true)
		s.reconnect()
		s.wantReplayed()
		if r := s.must(op); r.Version != version {
			s.t.Errorf("after the replay, the retry has version %v, want %v", r.Version, version)
		}
		s.want("key", "second", false)
	})
}

// The ring keeps its chunked value until it has all blocks of the new one, and only then frees the old blocks.
func TestOfflineManifestFollowsItsBlocks(t *testing.T) {
	hash := ring.Hash([]byte("file"))
	block := func(name string) string { return keyspace.BlockPrefix + string(hash[:]) + name }
	manifest := func(value string) node.Op {
		return node.Op{Kind: node.OpManifest, Key: []byte("file"), Value: []byte(value)}
	}
	remove := func(key string) node.Op { return node.Op{Kind: node.OpDelete, Key: []byte(key)} }
	upload := string(keyspace.UploadOf(hash))
	inSplit(t, 2, func(s split) {
		s.must(plainPut(upload, "old"))
		s.must(plainPut(block("old"), "x"))
		s.must(manifest("old"))
		s.disconnect()
		s.want(upload, "", true)
		for _, step := range []struct{ name, replaces string }{{"draft", ""}, {"new", "draft"}} {
			s.must(plainPut(upload, step.name))
			s.must(plainPut(block(step.name), "x"))
			if r := s.must(manifest(step.name)); string(r.Replaced) != step.replaces {
				s.t.Errorf("the client is told to free %q, want %q", r.Replaced, step.replaces)
			}
		}
		s.must(remove(block("draft")))
		s.must(remove(block("old"))) // as a client of an earlier release would
		s.refuseBlocks.Store(true)
		s.reconnect()
		if waiting := s.replay(); waiting != 3 || s.Status().Err == nil {
			s.t.Errorf("%d records wait (error: %v), want 3", waiting, s.Status().Err)
		}
		s.want("file", "new", true)
		s.wantValue(s.procs[1], "file", "old")
		s.wantValue(s.procs[1], block("old"), "x")
		s.refuseBlocks.Store(false)
		s.wantReplayed()
		s.want("file", "new", false)
		s.want(upload, "new", false)
		s.want(block("new"), "x", false)
		s.want(block("draft"), "", false)
		if !slices.Equal(s.freed, []string{"old"}) {
			s.t.Errorf("the replay frees %q", s.freed)
		}
	})
}

func TestKeyOutsideTheCopyIsUnavailable(t *testing.T) {
	inCluster(t, 7, workingOffline(3), func(c *cluster) {
		procs := c.bootstrap(6, 1)
		c.put(procs[0], "key", "old")
		c.converge(time.Minute)
		replicas, rest := c.replicasAndRest([]byte("key"))
		s := split{c, c.laptopOn(rest[0], nil), slices.Concat(rest, replicas)}
		s.disconnect()
		if r, err := s.Do(c.t.Context(), plainGet("key")); !errors.Is(err, node.ErrKeysClosed) {
			c.t.Errorf("the get returns %+v, %v", r, err)
		}
		if _, ok, err := s.List(c.t.Context(), ring.FullArc(), node.Cursor{}, 10); ok || err != nil {
			c.t.Errorf("the peer lists keys that it lacks (error: %v)", err)
		}
		s.must(plainPut("key", "offline"))
		s.want("key", "offline", true)
		s.reconnect()
		s.wantReplayed("key=old") // The client never saw that value.
		s.want("key", "offline", false)
	})
}

// The peer has seen the ring's newer value, but has gone offline again before it could replay its own.
func TestOverwriteKeepsAnOfflineLoser(t *testing.T) {
	inSplit(t, 3, func(s split) {
		s.disconnect()
		s.must(plainPut("key", "first"))
		s.put(s.procs[1], "key", "ring")
		s.reconnect()
		s.disconnect()
		s.want("key", "ring", true)
		s.must(plainPut("key", "second"))
		s.reconnect()
		s.wantReplayed("key=first")
	})
}

// An upload that has begun with a quorum cannot go on offline, because its manifest could overtake those blocks. One that
// has begun offline cannot delete the ring's blocks before its replay.
func TestUploadStaysOnOneSide(t *testing.T) {
	hash := ring.Hash([]byte("file"))
	block, upload := keyspace.BlockPrefix+string(hash[:]), string(keyspace.UploadOf(hash))
	inSplit(t, 2, func(s split) {
		s.must(plainPut(upload, "online"))
		s.must(plainPut(block+"old", "x"))
		s.disconnect()
		for _, op := range []node.Op{plainPut(block+"new", "x"), {Kind: node.OpManifest, Key: []byte("file")}} {
			if _, err := s.Do(s.t.Context(), op); err == nil {
				s.t.Errorf("%v is accepted", op.Kind)
			}
		}
		s.must(plainPut(upload, "offline"))
		s.reconnect()
		s.must(node.Op{Kind: node.OpDelete, Key: []byte(block + "old")})
		s.wantValue(s.procs[1], block+"old", "x")
	})
}

// Half of a large ring meets again. The keys that have a quorum there do not wait for the others.
func TestPartialQuorumGetsItsWrites(t *testing.T) {
	inCluster(t, 7, workingOffline(3), func(c *cluster) {
		procs := c.bootstrap(6, 4)
		keys := c.putMany(30)
		c.converge(time.Minute)
		l := c.laptopOn(procs[0], nil)
		c.silence(procs[3:]...)
		c.setLinks(procs[:1], procs[1:3], errLinkDown)
		time.Sleep(2 * giveUpTime)
		for _, key := range keys {
			l.must(plainPut(string(key), "offline"))
		}
		c.setLinks(procs[:1], procs[1:3], nil)
		time.Sleep(3 * giveUpTime)
		l.replay()
		available := 0
		for _, key := range keys {
			if _, err := procs[1].Do(c.t.Context(), plainGet(string(key))); err == nil {
				available++
				c.wantValue(procs[1], string(key), "offline")
			}
		}
		if available == 0 || !l.Status().Active {
			c.t.Errorf("%d keys are available, and the peer's status is %+v", available, l.Status())
		}
	})
}
