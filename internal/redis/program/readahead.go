package program

import "github.com/chordkv/chord/internal/contract/readahead"

// readAhead precedes each step of a program. At intervals, it announces the keys of the next steps to the tag.
func (b *batch) readAhead() {
	x := &b.current
	steps := x.Steps[x.index:]
	if x.index%readahead.MaxKeys != 0 || len(steps) < readahead.MinKeys {
		return
	}
	if b.owner != nil {
		b.wait(func() {
			b.owner.ReadAhead(min(len(steps), readahead.MaxKeys), func(i int) []byte { return steps[i].likelyKey() })
		})
	}
}

// maxLikelyKey keeps likelyKey from copying a large argument that is not a key.
const maxLikelyKey = 1 << 10

// likelyKey guesses the first key of a step, with its prefix, or returns nil. A wrong guess only wastes a read.
func (s *Step) likelyKey() []byte {
	var key []byte
	switch {
	case len(s.Keys) > 0:
		key = s.Keys[0]
	case s.Kind == Part:
		key = s.Args[0]
	case s.Kind == Command && len(s.Args) > 1:
		key = s.Args[1]
	}
	if len(key) == 0 || len(key) > maxLikelyKey {
		return nil
	}
	return append([]byte(s.Prefix), key...)
}
