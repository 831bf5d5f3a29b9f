package resp

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// DBSIZE and INFO add up the counts that the owners keep. While an owner has none, they list the keys instead, and
// estimate the size of a large database (count.go).

const (
	maxCounted = 20_000 // keys that DBSIZE lists before it estimates
	maxSampled = 1000   // the same for INFO, which some clients send on every new connection

	sizesLast   = time.Second            // how long INFO reuses a count
	sizesWait   = 200 * time.Millisecond // how long INFO waits for a new count
	currentWait = 2 * time.Second        // the same for INFO keyspace; covers a failover
)

func dbSize(ctx context.Context, s *session, _ [][]byte) {
	ctx, cancel := s.withScanTimeout(ctx)
	defer cancel()
	n, err := s.countAtOwners(ctx)
	if errors.Is(err, census.ErrUncounted) {
		n, err = s.countByListing(ctx)
	}
	if err != nil {
		s.Fail(failureOf(err))
		return
	}
	s.Integer(n + int64(len(s.probedNames(s.inScope))))
}

// countAtOwners returns the number of keys for which session.mine is true.
func (s *session) countAtOwners(ctx context.Context) (int64, error) {
	arcs, contiguous := s.scope()
	if !contiguous || !s.visitor.Lists(s.db) { // the listing explains which permission is missing
		return 0, census.ErrUncounted
	}
	leave, err := s.door.scans.enter(ctx)
	if err != nil {
		return 0, err
	}
	defer leave()
	all, err := s.door.keys.Internal(contract.InModule{}).CountKeys(ctx, arcs, census.Database(s.db))
	n := all[s.db].Keys
	var probed []node.Op
	for key := range s.pipeline.execution.earlier {
		if s.inScope([]byte(key)) {
			probed = append(probed, node.Op{Kind: node.OpGet, Key: []byte(key), Bare: true, Peek: true})
		}
	}
	if err != nil || len(probed) == 0 {
		return n, err
	}
	for _, a := range s.door.keys.DoAll(ctx, probed) {
		if a.Err != nil {
			return 0, a.Err
		}
		if a.Result.Found {
			n--
		}
	}
	return max(n, 0), nil // another client may have created a key since the count
}

// scope returns the key ranges in which the keys of the selected database are in scope; see inScope. It reports false
// if the ring's placement scatters the keys of a slot.
func (s *session) scope() (arcs []ring.Arc, contiguous bool) {
	if !s.cluster {
		return []ring.Arc{door.DatabaseArc(s.db)}, true
	}
	for slot, owner := range &s.slots.owners {
		if owner != 0 {
			continue
		}
		if slot == 0 || s.slots.owners[slot-1] != 0 {
			arcs = append(arcs, ring.Arc{After: beginOf(slot).Prev()})
		}
		arcs[len(arcs)-1].Through = beginOf(slot + 1).Prev()
	}
	return arcs, s.slots.ordered
}

// countByListing is like countAtOwners, but returns an estimate above maxCounted keys.
func (s *session) countByListing(ctx context.Context) (int64, error) {
	if s.singleShard() {
		n, err := s.door.countShard(ctx, s.db, maxCounted)
		return n.Keys, err
	}
	all, err := s.door.count(ctx, maxCounted, s.mine)
	return all[s.db].Keys, err
}

// sizes caches the sizes of the databases. Only one count runs at a time, however many clients send INFO.
type sizes struct {
	mu        sync.Mutex
	began, at time.Time // when the last count began and ended; zero before the first
	last      census.Sizes
	counting  chan struct{} // closed when the current count ends; nil if none is running
	next      chan struct{} // the same for the count after that one; nil if no client waits for it
}

// recent returns the cached sizes, and when their count began. If they are stale, it starts a new count and waits
// briefly for it.
func (z *sizes) recent(d *Door) (last census.Sizes, began time.Time) {
	z.mu.Lock()
	var counting chan struct{}
	if time.Since(z.at) > sizesLast {
		if z.counting == nil {
			z.counting = make(chan struct{})
			go z.count(d)
		}
		counting = z.counting
	}
	z.mu.Unlock()
	if counting != nil {
		select {
		case <-counting:
		case <-time.After(sizesWait):
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.last, z.began
}

// refresh waits for a count that begins after the call, and therefore reflects the client's earlier writes.
func (z *sizes) refresh(ctx context.Context, d *Door) {
	z.mu.Lock()
	if z.next == nil {
		z.next = make(chan struct{})
	}
	counted := z.next
	if z.counting == nil {
		z.startNext(d)
	}
	z.mu.Unlock()
	select {
	case <-counted:
	case <-ctx.Done():
	case <-time.After(currentWait):
	}
}

// startNext starts the next count if a client waits for it. The caller holds mu.
func (z *sizes) startNext(d *Door) {
	if z.counting, z.next = z.next, nil; z.counting != nil {
		go z.count(d)
	}
}

// infoKeyspace describes the databases that the client's port covers. Only an old or missing count adds a field that
// Redis lacks, so that clients normally find nothing but databases in the section.
func infoKeyspace(_ context.Context, s *session) (lines [][2]any) {
	if !s.seesKeyspace() {
		return nil
	}
	all, began := s.door.sizes.recent(s.door)
	for db, n := range all[s.firstDB():][:s.databases()] {
		if n.Keys > 0 && s.visitor.Lists(s.firstDB()+db) {
			lines = append(lines, [2]any{fmt.Sprintf("db%d", db), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=0", n.Keys, n.Expiring)})
		}
	}
	const field = "stale_count_ms"
	if began.IsZero() {
		return append(lines, [2]any{field, -1})
	}
	if age := time.Since(began); age >= currentWait {
		return append(lines, [2]any{field, age.Milliseconds()})
	}
	return lines
}

func (z *sizes) count(d *Door) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(door.Own(context.Background()), scanTimeout)
	defer cancel()
	all, err := d.keys.Internal(contract.InModule{}).CountKeys(ctx, []ring.Arc{ring.FullArc()}, census.AllDatabases)
	if errors.Is(err, census.ErrUncounted) {
		all, err = d.count(ctx, maxSampled, census.AllDatabases.HasKey)
		if err == nil {
			err = d.recountShards(ctx, &all, maxSampled)
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if err == nil {
		z.began, z.at, z.last = began, time.Now(), all
	}
	close(z.counting)
	z.startNext(d)
}
