package channels

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	maxListed = 32 << 20 // bytes of names in a listing, which is also the size limit of a Redis reply
	maxNames  = 1 << 20  // bytes of names in one response
	// partBytes is the mean size of a part of a longer list. The sizes vary, because a name's hash selects its part. With
	// a cursor instead, the server would have to sort all its names for each response.
	partBytes = maxNames / 2
	maxParts  = maxListed/partBytes + 1
)

var (
	errTooManyNames = errors.New("the channel names exceed 32 MiB; use a pattern to select fewer")
	partSeed        = maphash.MakeSeed()
)

// Names returns the sorted names of the active topics of the given kind. A topic is active if it has a subscriber on
// any reachable server. If pattern is not nil, only names that match this glob pattern are returned. Names fails if the
// names exceed 32 MiB in total.
func (b *Bus) Names(kind Kind, pattern []byte) ([]string, error) {
	all := nameSet{names: make(map[string]struct{})}
	addrs, answers := b.askOthers(&chordv1.SubscriptionsRequest{Kind: uint32(kind), Pattern: pattern})
	if slices.ContainsFunc(answers, (*chordv1.SubscriptionsResponse).GetMore) {
		b.listing.Lock()
		defer b.listing.Unlock()
	}
	for i, answer := range answers {
		err := addNames(&all, answer.GetNames())
		if err == nil && answer.GetMore() {
			err = b.fetchParts(&all, addrs[i], kind, pattern, answer.GetParts())
		}
		if err != nil {
			return nil, err
		}
	}
	local, _ := b.here.names(kind, matching(pattern))
	if err := addNames(&all, local); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(all.names)), nil
}

// LocalNames is like [Bus.Names], but covers only this server's subscribers.
func (b *Bus) LocalNames(kind Kind, pattern []byte) ([]string, error) {
	names, size := b.here.names(kind, matching(pattern))
	if size > maxListed {
		return nil, errTooManyNames
	}
	slices.Sort(names)
	return names, nil
}

// fetchParts adds the names of a server whose list does not fit in one response.
func (b *Bus) fetchParts(all *nameSet, addr string, kind Kind, pattern []byte, parts uint32) error {
	if parts == 0 {
		return fmt.Errorf("the channel names on %s exceed 1 MiB; upgrade that server, or use a pattern to select fewer", addr)
	}
	if parts > maxParts {
		return errTooManyNames
	}
	for part := range parts {
		ctx, cancel := b.promptly()
		answer, err := b.setup.Peers.Subscriptions(ctx, addr, &chordv1.SubscriptionsRequest{Kind: uint32(kind), Pattern: pattern, Parts: parts, Part: part})
		cancel()
		if err != nil {
			return fmt.Errorf("list the channels on %s: %w", addr, err)
		}
		if answer.GetMore() {
			return fmt.Errorf("the channels on %s have grown too much during the listing; try again", addr)
		}
		if err := addNames(all, answer.GetNames()); err != nil {
			return err
		}
	}
	return nil
}

// listNames answers another server's request for names.
func (b *Bus) listNames(q *chordv1.SubscriptionsRequest) *chordv1.SubscriptionsResponse {
	matches, parts := matching(q.GetPattern()), uint64(max(q.GetParts(), 1))
	names, size := b.here.names(Kind(q.GetKind()), func(name string) bool {
		return maphash.String(partSeed, name)%parts == uint64(q.GetPart()) && matches(name)
	})
	if size > maxNames {
		return &chordv1.SubscriptionsResponse{More: true, Parts: uint32(size/partBytes + 1)}
	}
	answer := new(chordv1.SubscriptionsResponse)
	for _, name := range names {
		answer.Names = append(answer.Names, []byte(name))
	}
	return answer
}

func matching(pattern []byte) func(name string) bool {
	return func(name string) bool { return pattern == nil || Match(pattern, []byte(name)) }
}

// nameSet is the union of the names of several servers.
type nameSet struct {
	names map[string]struct{}
	size  int // in bytes
}

func addNames[T string | []byte](s *nameSet, names []T) error {
	for _, name := range names {
		if _, found := s.names[string(name)]; found {
			continue
		}
		if s.size += len(name); s.size > maxListed {
			return errTooManyNames
		}
		s.names[string(name)] = struct{}{}
	}
	return nil
}
