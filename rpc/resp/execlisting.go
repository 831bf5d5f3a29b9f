package resp

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// KEYS and its relatives visit the whole ring in an ordinary database, so they cannot be part of a transaction's
// program. They run after the commit, but must not see the commands that follow them in the transaction. In place of
// the listing, the program therefore asks for the type of each key that those commands may write, and these probes
// override what the listing finds.

// listsKeys reports whether a command lists or counts keys.
func (c *command) listsKeys() bool {
	return c.mode&walksKeys != 0 || c.Name == "cluster|countkeysinslot" || c.Name == "cluster|getkeysinslot"
}

// addRingListing adds a listing and its probes to the pipeline of EXEC.
func (s *session) addRingListing(ctx context.Context, cmd *command, args [][]byte) {
	p := s.pipeline
	if door.Expired(ctx) { // many listings in a long transaction take quadratic time
		p.addError(errSlow)
		return
	}
	var keys [][]byte
	if s.visitor.Lists(s.db) { // otherwise the listing fails, and a probe could make the whole program fail
		keys = s.writtenLater()
	}
	if err := admitKeys(ctx, len(keys)); err != nil {
		p.addError(err)
		return
	}
	for i := range keys {
		_ = p.step(s, s.door.commands["type"], keys[i:i+1]) // writtenLater has checked the key
	}
	p.calls = append(p.calls, call{late: cmd, args: args, steps: len(keys)})
}

// writtenLater returns the keys that the remaining writes of EXEC name, up to the next switch of the database.
func (s *session) writtenLater() (keys [][]byte) {
	for _, args := range s.pipeline.execution.rest {
		cmd, _ := s.door.commands.resolve(args) // it was resolved when it was queued
		if cmd.Name == "select" && !s.keepsTransactionWhole(cmd, args) {
			break
		}
		if cmd.usesKeys() && cmd.Flags&redis.ReadOnly == 0 {
			keys = append(keys, cmd.keysIn(args)...)
		}
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return s.checkKey(key) != nil })
	slices.SortFunc(keys, bytes.Compare)
	return slices.CompactFunc(keys, bytes.Equal)
}

// probedTypes returns the replies to n probes, by key in the ring. A key outside a committed program has not changed
// since its probe, and is left out.
func (p *pipeline) probedTypes(first, n int) map[string]string {
	types := make(map[string]string, n)
	for i := first; i < first+n; i++ {
		if st := &p.steps[i]; st.group != nil && st.group.err == nil {
			types[string(p.ops[i].Key)] = string(bytes.TrimSpace(st.group.result.Replies[st.index][1:]))
		}
	}
	return types
}

// probed reports whether the current listing must ignore the stored state of a key.
func (s *session) probed(key []byte) bool {
	_, ok := s.pipeline.execution.earlier[string(key)]
	return ok
}

// probedNames returns the names of the wanted keys that existed when the current listing's probes ran.
func (s *session) probedNames(wanted func(key []byte) bool) (names [][]byte) {
	earlier := s.pipeline.execution.earlier
	for _, key := range slices.Sorted(maps.Keys(earlier)) {
		if earlier[key] != "none" && wanted([]byte(key)) {
			names = append(names, []byte(key[len(s.prefix()):]))
		}
	}
	return names
}

// probedPage is probedNames for the page of SCAN from cursor to next.
func (s *session) probedPage(ctx context.Context, cursor, next uint64, like func([]byte) bool, form string) [][]byte {
	return s.probedNames(func(key []byte) bool {
		placement := s.door.cfg.Ring.Placement()
		if placement != ring.BySlot && s.supportsTxn(ctx, key) { // without Config.Ring, only a request can tell
			placement = ring.BySlot
		}
		at := cursorOf(placement.Of(key))
		inPage := at >= cursor && (next == 0 || at < next)
		return inPage && s.inScope(key) && like(key) && (form == "" || form == s.pipeline.execution.earlier[string(key)])
	})
}
