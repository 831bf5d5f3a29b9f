package resp

import (
	"bytes"
	"context"
	"time"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/rpc/door"
)

// streamProbe says what a read of one stream would find. The zero value means that only the read can tell.
type streamProbe struct {
	valid   bool   // the read would not fail because of the key's type, the group or the ID
	drained bool   // the stream has no entry after the read's position
	after   []byte // that position, as an ID
}

// probeStreams returns a probe for each stream of a command. If there are many streams and each needs a program of its
// own, it asks their owners in batches, so that the caller can save a round trip for each stream without new entries.
func (s *session) probeStreams(c *blockedCommand, names []string, together bool) []streamProbe {
	probes := make([]streamProbe, len(names))
	if together || len(names) <= fewKeys || !s.door.atOwner() {
		return probes
	}
	groups := make([]*group, len(names))
	for i, name := range names {
		position := c.streamStep(program.Check, i, i+1)
		last := position
		last.Args = [][]byte{[]byte("xread"), []byte("streams"), c.Keys[i], []byte("$")}
		groups[i] = &group{keys: [][]byte{[]byte(name)}, program: program.Program{Steps: []program.Step{position, last}}}
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(door.Own(context.Background()), skipTimeout)
	defer cancel()
	x := s.newDispatch(ctx, true)
	x.rights = nil // see checkBlocking
	x.runAll(nil, groups)
	c.busy += time.Since(began)
	for i, g := range groups {
		if replies := g.result.Replies; g.err == nil && bytes.HasPrefix(replies[0], []byte("+")) {
			probes[i] = streamProbe{valid: true, drained: bytes.Equal(replies[0], replies[1]), after: bytes.TrimSpace(replies[0][1:])}
		}
	}
	return probes
}
