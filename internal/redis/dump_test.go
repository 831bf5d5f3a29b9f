package redis

import (
	"testing"

	"github.com/chordkv/chord/internal/redis/rdb"
)

// Even without a quota, a small payload cannot expand without limit. Each pending entry repeats its group's name.
func TestRestoreLimitsDecodedSize(t *testing.T) {
	g := rdb.Group{Name: make([]byte, maxRestored/2000), Consumers: make([]rdb.Consumer, 1)}
	for ms := range uint64(1000) {
		g.Pending = append(g.Pending, rdb.Pending{ID: rdb.ID{Ms: ms}})
	}
	payload, err := rdb.EncodePayload(rdb.Stream, 0, func(enc *rdb.Encoder) error {
		enc.Stream(&rdb.StreamState{Groups: []rdb.Group{g}})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	newDB(t).want("-"+string(errLargePayload), "restore", "k", "0", string(payload))
}

func TestRestoreSyntax(t *testing.T) {
	for _, options := range []string{"idletime 1 freq 1", "freq 1 idletime 1", "freq", "replace idletime", "nx"} {
		newDB(t).steps([2]string{"restore k 0 x " + options, "-" + string(ErrSyntax)})
	}
}
