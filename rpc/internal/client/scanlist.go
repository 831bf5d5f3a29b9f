package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// list returns a page of the keys after the cursor from each of a quorum of replicas, all under the same ballot. It
// first asks the servers that the ring suggests as replicas for the start of piece. It also asks any other members of
// the replica sets that their responses name.
func (s *scan) list(ctx context.Context, owner ring.View, piece ring.Arc, after []byte) ([]keyPage, error) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		keyPage
		err error
	}
	answers := make(chan answer)
	var asked []string
	ask := func(addr string) {
		if slices.Contains(asked, addr) {
			return
		}
		asked = append(asked, addr)
		tasks.Go(func() {
			l, err := s.c.askList(ctx, addr, piece, node.Cursor{Key: after}, s.page, s.sparse, s.usesVotes())
			select {
			case answers <- answer{l, err}:
			case <-ctx.Done(): // the other replicas already form a quorum
			}
		})
	}
	for _, r := range owner.Group(s.replicas) {
		ask(r.Addr)
	}
	var responses []keyPage
	var errs []error
	for len(responses)+len(errs) < len(asked) {
		var a answer
		select {
		case a = <-answers:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if a.err == nil && a.server != "" && slices.ContainsFunc(responses, func(l keyPage) bool { return l.server == a.server }) {
			a.err = fmt.Errorf("two addresses lead to the server %s", a.server) // it must not count twice toward the quorum
			s.c.recheck(asked)
		}
		if a.err != nil {
			errs = append(errs, a.err)
			continue
		}
		responses = append(responses, a.keyPage)
		if same := sameBallot(responses); same != nil {
			return same, nil
		}
		for _, m := range a.Deed.Group {
			ask(m.Addr)
		}
	}
	if len(errs) == 0 {
		return nil, fmt.Errorf("%w: the scan needs a quorum of replicas for the keys after ring position %v, but too few are in sync and free of corruption", node.ErrConsistency, piece.After.Short())
	}
	return nil, fmt.Errorf("%w: the scan needs a quorum of replicas for the keys after ring position %v, but only %d of %d servers responded: %w", node.ErrConsistency, piece.After.Short(), len(responses), len(asked), errors.Join(errs...))
}

// sameBallot returns the listings that have the same ballot as the last response. It returns nil unless two conditions
// hold: those listings come from a majority of that ballot's replica set, and one of the replicas knows that the ballot
// won its election. Listings from different ballots need not overlap with the quorum of a write, so they could miss a
// key.
func sameBallot(responses []keyPage) (same []keyPage) {
	last := responses[len(responses)-1].Deed
	owned := false
	for _, l := range responses {
		if l.Deed.Filled == last.Filled {
			same = append(same, l)
			owned = owned || l.Owned
		}
	}
	if last.Filled.IsZero() || !owned || 2*len(same) <= len(last.Group) {
		return nil
	}
	return same
}

// listed is a key in the merged listings.
type listed struct {
	id  ring.ID
	key []byte
	// deleted is true if a majority of the replicas has the same tombstone. A tombstone on fewer replicas proves nothing,
	// because a failover can still discard it.
	deleted bool
	// current is true if a read quorum has voted for the same version under one ballot. The listings then amount to a
	// linearizable read that has found the key; node/internal/replica/listvotes.go has the argument.
	current bool

	version    node.Version // in the first listing that has the key
	tombstones int          // listings that have a tombstone with that version
	votes      int          // listings that vote for that version
}

// usesVotes reports whether votes can make the scan's reads cheaper. The votes of a majority do not satisfy LevelAll.
// A Bare scan keeps its quorum reads, so that the garbage collection of blocks acts on the latest metadata.
func (s *scan) usesVotes() bool {
	if s.opts.KeysOnly {
		return s.opts.Level != node.LevelAll
	}
	return s.opts.Level == node.LevelQuorum && !s.opts.Bare
}

// merge returns the union of the listings, up to the point that all of them have reached. The result is complete if it
// extends to the end of the range that their promises cover.
func (s *scan) merge(pages []keyPage) (keys []listed, through ring.ID, complete bool) {
	through = pages[0].Deed.Arc.Through
	union := make([]listed, 0, len(pages[0].Entries))
	index := make(map[string]int, cap(union))
	quorum := max(len(pages), min(s.readQuorum, len(pages[0].Deed.Group))) // a ring may require more than a majority
	var horizon *listed                                                    // the earliest last key of a truncated page; beyond it, the union may lack keys
	for _, page := range pages {
		if end := page.Deed.Arc.Through; s.offset(end).Less(s.offset(through)) {
			through = end
		}
		for _, e := range page.Entries {
			i, ok := index[string(e.Key)]
			if !ok {
				i = len(union)
				index[string(e.Key)] = i
				union = append(union, listed{id: s.placement.Of(e.Key), key: e.Key, version: e.Version})
			}
			switch k := &union[i]; {
			case e.Version != k.version:
			case e.Tombstone:
				k.tombstones++
				k.deleted = k.tombstones == len(pages)
			case e.Vote:
				k.votes++
				k.current = k.votes == quorum
			}
		}
		if n := len(page.Entries); page.more {
			if last := union[index[string(page.Entries[n-1].Key)]]; horizon == nil || s.compare(last, *horizon) < 0 {
				horizon = &last
			}
		}
	}
	slices.SortFunc(union, s.compare)
	end := s.offset(through)
	for i, e := range union {
		if horizon != nil && s.compare(e, *horizon) > 0 {
			return union[:i], through, false
		}
		if end.Less(s.offset(e.id)) {
			return union[:i], through, true
		}
	}
	return union, through, horizon == nil
}

// compare orders keys as a scan visits them: by ring position, and then bytewise as the store does.
func (s *scan) compare(a, b listed) int {
	return cmp.Or(s.offset(a.id).Compare(s.offset(b.id)), bytes.Compare(a.key, b.key))
}
