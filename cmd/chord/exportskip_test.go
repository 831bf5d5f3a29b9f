package main

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// partlyClosed is a ring with one unavailable key range, which its owner reports only after a scan has failed there.
type partlyClosed struct {
	client
	keys    []string // in hash order
	closed  ring.Arc
	noticed bool
}

func (*partlyClosed) Lookup(context.Context, ring.ID, func(rpc.Hop)) (rpc.Trace, error) {
	return rpc.Trace{Owner: ring.View{Self: ring.Ref{ID: ring.ID{0x60}}}}, nil
}

func (c *partlyClosed) Observe(context.Context, string, *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error) {
	status := new(chordv1.StatusResponse)
	if c.noticed {
		status.Closed = []*chordv1.ClosedArc{{Arc: &chordv1.Arc{After: c.closed.After[:], Through: c.closed.Through[:]}}}
	}
	return &chordv1.ObserveResponse{Status: status}, nil
}

func (c *partlyClosed) Scan(_ context.Context, arc ring.Arc, after node.Cursor, _ rpc.ScanOptions, fn func(node.Record) error) error {
	for _, key := range c.keys[slices.Index(c.keys, string(after.Key))+1:] {
		switch at := ring.Hash([]byte(key)); {
		case !arc.Contains(at):
		case c.closed.Contains(at):
			c.noticed = true
			return node.ErrConsistency
		default:
			if err := fn(node.Record{Key: []byte(key)}); err != nil {
				return err
			}
		}
	}
	return nil
}

// An export gets each available key once, even if a range loses its quorum during the export or wraps around zero.
func TestExportSkipsExactlyTheUnavailableKeys(t *testing.T) {
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprint("key", i))
	}
	slices.SortFunc(keys, func(a, b string) int { return ring.Hash([]byte(a)).Compare(ring.Hash([]byte(b))) })
	for _, closed := range []ring.Arc{{After: ring.ID{0x40}, Through: ring.ID{0x80}}, {After: ring.ID{0xe0}, Through: ring.ID{0x20}}, ring.FullArc()} {
		var skipped []ring.Arc
		var got []string
		c := skippingClient{client: &partlyClosed{keys: keys, closed: closed}, placement: ring.BySHA256, timeout: time.Minute, skipped: &skipped}
		err := c.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Progress: func(float64) {}}, func(r node.Record) error {
			got = append(got, string(r.Key))
			return nil
		})
		if want := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return closed.Contains(ring.Hash([]byte(key))) }); err != nil || !slices.Equal(got, want) {
			t.Errorf("without %v: got %q and error %v, want %q", closed, got, err, want)
		}
		for _, key := range keys {
			reported := slices.ContainsFunc(skipped, func(arc ring.Arc) bool { return arc.Contains(ring.Hash([]byte(key))) })
			if reported == slices.Contains(got, key) {
				t.Errorf("without %v: the skipped ranges %v are wrong for %q", closed, skipped, key)
			}
		}
	}
}
