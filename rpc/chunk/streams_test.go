package chunk

import (
	"bytes"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

// A stream is read in pieces if no version of it lasts long enough to be read whole.
func TestWholeOfBusyStream(t *testing.T) {
	s := stream.Snapshot{Last: stream.ID{Ms: 5000}, Added: 5000}
	for i := range uint64(5000) {
		s.Entries = append(s.Entries, stream.Entry{ID: stream.ID{Ms: i + 1}, Fields: [][]byte{[]byte("f"), []byte("v")}})
	}
	want, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	key, pages := []byte("k"), make(map[string][]byte)
	head := node.Result{Found: true, Form: node.Stream}
	newer := []byte{100, 0, 0} // an empty leaf of generation 100
	ask := func(ops []node.Op) []node.Answer {
		answers := make([]node.Answer, len(ops))
		for i, op := range ops {
			switch {
			case !op.Reads():
				pages[string(op.Key)] = op.Value
			case bytes.Equal(op.Key, key):
				head.Version.Time++
				answers[i].Result = head
			case i >= 8: // the stream changes after eight pages
				answers[i].Result = node.Result{Found: true, Value: newer}
			default:
				answers[i].Result = node.Result{Found: true, Value: pages[string(op.Key)]}
			}
		}
		return answers
	}
	op, err := collection.Spread(ask, node.Op{Kind: node.OpPut, Key: key, Form: node.Stream, Value: want}, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	head.Value = op.Value
	if got, err := wholeOf(ask, key, head); err != nil || !bytes.Equal(got.Value, want) {
		t.Errorf("got %d bytes, %v, want %d", len(got.Value), err, len(want))
	}
}
