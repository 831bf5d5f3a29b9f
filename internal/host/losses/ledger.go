package losses

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/internal/base/pace"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// The record keeps only the newest entries. Neither limit can hide a loss: an open entry is displaced only by other
	// open entries, and a forgotten acknowledgement at worst reports its loss again.
	maxOpen         = 256
	maxAcknowledged = 4 * maxOpen

	shareEvery   = 5 * time.Second
	shareTimeout = 2 * time.Second
	sharePeers   = 4
)

// Server is what a Ledger needs from its server.
type Server interface {
	// Save stores the record durably. It must not modify the record.
	Save(*chordv1.LossRecord) error
	// Peers returns the addresses of some other servers of the ring.
	Peers() []string
	// Share calls LossService.ShareLosses.
	Share(ctx context.Context, addr string, r *chordv1.LossRecord) (*chordv1.LossRecord, error)
}

// Ledger is one server's copy of the record. It implements LossService, and is safe for concurrent use.
type Ledger struct {
	chordv1.UnimplementedLossServiceServer
	server  Server
	changed chan struct{}

	mu     sync.Mutex
	record *chordv1.LossRecord // replaced, never modified

	saving sync.Mutex
	saved  *chordv1.LossRecord
}

// New returns a Ledger that continues a saved record, which may be nil.
func New(server Server, saved *chordv1.LossRecord) *Ledger {
	record := &chordv1.LossRecord{
		Open: saved.GetOpen(), Acknowledged: saved.GetAcknowledged(), Confirmations: saved.GetConfirmations(), Partners: saved.GetPartners(),
	}
	return &Ledger{server: server, changed: make(chan struct{}, 1), record: record, saved: record}
}

func (l *Ledger) current() *chordv1.LossRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.record
}

// shared returns the part of the record that concerns other servers.
func (l *Ledger) shared() *chordv1.LossRecord {
	r := l.current()
	return &chordv1.LossRecord{Open: r.GetOpen(), Acknowledged: r.GetAcknowledged(), Confirmations: r.GetConfirmations()}
}

// Open returns the entries that have not been acknowledged, the oldest first. The caller must not modify them.
func (l *Ledger) Open() []*chordv1.ForcedElection { return l.current().GetOpen() }

// Add gives e an ID and records it. It does not wait for the disk.
func (l *Ledger) Add(e *chordv1.ForcedElection) {
	e.Id = rand.Uint64() | 1
	l.merge(&chordv1.LossRecord{Open: []*chordv1.ForcedElection{e}})
}

func (l *Ledger) merge(other *chordv1.LossRecord) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, seen := &chordv1.LossRecord{Partners: l.record.GetPartners()}, map[uint64]bool{0: true}
	for _, id := range slices.Concat(l.record.GetAcknowledged(), other.GetAcknowledged()) {
		if !seen[id] {
			next.Acknowledged, seen[id] = append(next.Acknowledged, id), true
		}
	}
	// An earlier release loses the field Replay when it restarts, so an entry that has the field goes first.
	open := slices.Concat(l.record.GetOpen(), other.GetOpen())
	replayable := slices.DeleteFunc(slices.Clone(open), func(e *chordv1.ForcedElection) bool { return e.GetReplay() == nil })
	confirmations := slices.Concat(l.record.GetConfirmations(), other.GetConfirmations())
	for _, e := range slices.Concat(replayable, open) {
		switch {
		case seen[e.GetId()]:
		case undone(e, confirmations):
			next.Acknowledged = append(next.Acknowledged, e.GetId())
		default:
			next.Open = append(next.Open, e)
		}
		seen[e.GetId()] = true
	}
	slices.SortFunc(next.Open, func(a, b *chordv1.ForcedElection) int {
		return cmp.Or(cmp.Compare(a.GetAtMs(), b.GetAtMs()), cmp.Compare(a.GetId(), b.GetId()))
	})
	next.Open = next.Open[max(0, len(next.Open)-maxOpen):]
	next.Acknowledged = next.Acknowledged[max(0, len(next.Acknowledged)-maxAcknowledged):]
	next.Confirmations = stillNeeded(confirmations, next.Open)
	if proto.Equal(next, l.record) {
		return
	}
	// Only the open entries converge. Full lists of acknowledgements can keep displacing each other's IDs, which must not
	// start another exchange.
	news := !slices.Equal(next.Open, l.record.GetOpen()) || len(next.Confirmations) != len(l.record.GetConfirmations())
	l.record = next
	if news {
		pace.Wake(l.changed)
	}
}

// Flush saves the record if it has changed.
func (l *Ledger) Flush() error {
	l.saving.Lock()
	defer l.saving.Unlock()
	record := l.current()
	if record == l.saved {
		return nil
	}
	if err := l.server.Save(record); err != nil {
		return fmt.Errorf("save the record of lost writes: %w", err)
	}
	l.saved = record
	return nil
}

// ShareLosses implements LossService.
func (l *Ledger) ShareLosses(_ context.Context, theirs *chordv1.LossRecord) (*chordv1.LossRecord, error) {
	l.merge(theirs)
	return l.shared(), nil
}

// AcknowledgeLosses implements LossService.
func (l *Ledger) AcknowledgeLosses(_ context.Context, r *chordv1.AcknowledgeLossesRequest) (*chordv1.AcknowledgeLossesResponse, error) {
	l.merge(&chordv1.LossRecord{Acknowledged: r.GetIds()})
	return &chordv1.AcknowledgeLossesResponse{}, l.Flush()
}

// Run saves and shares the record until ctx ends. It reports each failure to save, and tries again.
func (l *Ledger) Run(ctx context.Context, failed func(error)) {
	// Bound: the loop ends when ctx does.
	for {
		err := l.Flush()
		if err != nil {
			failed(err)
		}
		if ctx.Err() != nil {
			return
		}
		var again <-chan time.Time
		if err != nil || len(l.Open()) > 0 {
			l.share(ctx)
			again = time.After(shareEvery)
		}
		select {
		case <-again:
		case <-l.changed:
		case <-ctx.Done():
		}
	}
}

func (l *Ledger) share(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	peers := l.server.Peers()
	var calls sync.WaitGroup
	for _, i := range rand.Perm(len(peers))[:min(len(peers), sharePeers)] {
		calls.Go(func() {
			theirs, err := l.server.Share(ctx, peers[i], l.shared())
			if err == nil { // a later round reaches a peer that is down or not upgraded yet
				l.merge(theirs)
			}
		})
	}
	calls.Wait()
}
