package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

const (
	auditAttempts = 4
	// clockSlack allows for the differences between the servers' clocks.
	clockSlack = 2 * time.Second
	// auditPerRecord is a first estimate of the time that an audit takes.
	auditPerRecord = 2 * time.Microsecond
)

// audit compares the keys and versions that the owners have with those of the file. The acknowledgments of the batches
// prove too little, because a forced election or a restart without a durable store can have lost records since.
func (s *session) audit(ctx context.Context) error {
	if s.tooOld != "" {
		if s.Unaudited != nil {
			s.Unaudited(s.tooOld)
		}
		return nil
	}
	_, all := s.ledger.outlasting(s.ledger.began)
	estimate := time.Duration(all.Count) * auditPerRecord
	for range auditAttempts {
		before, err := s.observe(ctx)
		if err != nil {
			return err
		}
		cutoff, want := s.ledger.outlasting(before.time.Add(estimate + 2*clockSlack))
		got, err := s.sumRing(ctx, cutoff)
		if err != nil {
			return fmt.Errorf("compare the ring with the snapshot: %w", err)
		}
		after, err := s.observe(ctx)
		switch {
		case err != nil:
			return err
		case !slices.Equal(before.nodes, after.nodes): // a server may have been lost after it was read
		case got == want:
			return nil
		case after.time.Add(clockSlack).UnixMilli() >= cutoff: // the missing records may have expired
			estimate = 2 * after.time.Sub(before.time)
		case got.Count < want.Count:
			return fmt.Errorf("the ring has lost %d of %d records during the restore, probably because a server failed; run the restore again", want.Count-got.Count, want.Count)
		default:
			return errors.New("the ring has records that are not in the snapshot; restore into a new ring")
		}
	}
	return errors.New("the ring kept changing while it was compared with the snapshot; run the restore again")
}

// observation is the ring's time and its virtual nodes.
type observation struct {
	time  time.Time
	nodes []ring.ID // sorted
}

func (s *session) observe(ctx context.Context) (o observation, _ error) {
	var latest int64
	err := s.onAll(ctx, func(addr string) error {
		m, err := call(ctx, &s.servers, addr, callTimeout, stub.CheckRestore, new(chordv1.CheckRestoreRequest))
		latest = max(latest, m.GetTime())
		return err
	})
	if err != nil {
		return o, err
	}
	err = retry(ctx, func() error {
		members, err := s.Client.Ring(ctx, nil)
		o = observation{time: time.UnixMilli(latest)}
		for _, m := range members {
			o.nodes, err = append(o.nodes, m.Node.ID), cmp.Or(err, m.Err)
		}
		return err
	})
	slices.SortFunc(o.nodes, ring.ID.Compare)
	return o, err
}

// sumRing sums the records of all owners that do not expire before cutoff.
func (s *session) sumRing(ctx context.Context, cutoff int64) (sum node.Summary, _ error) {
	// Bound: each page must end after the previous one.
	for from := (node.Cursor{}); ; {
		request := &chordv1.AuditRecordsRequest{State: s.state.String(), Position: from.Place[:], AfterKey: from.Key, Cutoff: cutoff}
		var page *chordv1.AuditRecordsResponse
		err := retry(ctx, func() error {
			trace, err := s.Client.Lookup(ctx, from.Place, nil)
			if err == nil {
				page, err = callOwner(ctx, &s.servers, trace.Owner.Self.Addr, stub.AuditRecords, request)
			}
			return err
		})
		if err != nil {
			return sum, err
		}
		sum.Count += page.GetCount()
		sum.Hash += page.GetHash()
		if page.GetDone() {
			return sum, nil
		}
		next := node.Cursor{Key: page.GetAfterKey()}
		copy(next.Place[:], page.GetPosition())
		if cmp.Or(next.Place.Compare(from.Place), bytes.Compare(next.Key, from.Key)) <= 0 {
			return sum, fmt.Errorf("the owner of %v has returned a page that does not advance", from.Place)
		}
		from = next
	}
}
