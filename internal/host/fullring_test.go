package host

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/node"
)

// fillReplicas writes strings until no owner accepts any.
func (s *limited) fillReplicas() {
	value := strings.Repeat("f", 8<<10)
	for refused := 0; refused < 100; s.fillers++ {
		refused++
		if got := s.client.do("SET", fmt.Sprint("filler", s.fillers), value); got == "+OK" {
			refused = 0
		}
	}
}

// The ordinary writes of a large server leave the reserve of its small replicas to stream workers and locks.
func TestUnequalRingCanBeDrained(t *testing.T) {
	t.Parallel()
	s := startUnequal(t, "", 8<<20, 2<<20, 2<<20)[0]
	const streams = 20 // enough for every server to own some
	for i := range streams {
		s.client.must("XADD", i, "1-1", "job", "payload")
		s.client.must("XGROUP", "CREATE", i, "workers", 0)
	}
	s.fillReplicas()
	for i := range streams {
		lock := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "lock", i), Value: make([]byte, 1000), Shrinks: true}
		if _, err := s.core.Do(t.Context(), lock); err != nil {
			t.Errorf("%s: %v", lock.Key, err)
		}
		s.client.want("payload", "XREADGROUP", "GROUP", "workers", "w", "STREAMS", i, ">")
		s.client.want(":1", "XACK", i, "workers", "1-1")
	}
}
