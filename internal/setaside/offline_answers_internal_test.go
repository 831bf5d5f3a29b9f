package setaside

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/node"
)

func TestAnswersAreBounded(t *testing.T) {
	const count, size = 100, answerBytes / 10
	var s answers
	key := func(i int) []byte { return fmt.Append(nil, i) }
	for i := range count {
		s.put(answer{Record: node.Record{Key: key(i), Value: make([]byte, size), Version: node.Version{Time: 2}}})
	}
	s.put(answer{Record: node.Record{Key: key(count - 1), Version: node.Version{Time: 1}}})
	s.put(answer{Record: node.Record{Key: key(count), Value: make([]byte, answerBytes), Version: node.Version{Time: 2}}})
	kept := 0
	for i := range count + 1 {
		value := s.get(key(i)).Value
		if kept += len(value); i >= count-9 && i < count && len(value) != size {
			t.Errorf("the recent answer %d has %d bytes, want %d", i, len(value), size)
		}
	}
	if kept > 2*answerBytes || s.get(key(count)).Value != nil {
		t.Errorf("the answers have %d bytes, or include one that exceeds the limit", kept)
	}
}
