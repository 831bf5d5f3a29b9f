package wire

import (
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// twoParts returns a part with two records and a part with one.
func twoParts() []node.Part {
	record := func(key string, time uint64) node.Record {
		return node.Record{Key: []byte(key), Value: []byte("value"), Version: node.Version{Time: time, Origin: 9}}
	}
	return []node.Part{
		{By: node.Ballot{Epoch: 1, Owner: ring.ID{1}}, Records: []node.Record{record("a", 1), record("b", 2)}},
		{By: node.Ballot{Epoch: 2, Owner: ring.ID{2}}, Records: []node.Record{record("c", 3)}},
	}
}

// Malformed parts fail their own call, but not the next call of the message.
func TestMalformedParts(t *testing.T) {
	parts := twoParts()
	entry := func(by node.Ballot, records uint16) []byte {
		return binary.BigEndian.AppendUint16(appendBallot(nil, by), records)
	}
	by := parts[0].By
	call := func(records int, entries ...[]byte) []byte {
		b := appendBytes(nil, 8, slices.Concat(entries...))
		for range records {
			b = appendRecord(b, 9, &parts[0].Records[0])
		}
		return b
	}
	valid := (&ReplicaCall{Parts: parts}).appendTo(nil)
	for _, c := range []struct {
		name string
		call []byte
		want string
	}{
		{"truncated entry", call(1, entry(by, 1)[1:]), "not a valid length"},
		{"no records", call(0, entry(by, 1)), "not a valid length"},
		{"more parts than records", call(1, entry(by, 1), entry(by, 1)), "not a valid length"},
		{"empty part", call(2, entry(by, 0), entry(by, 2)), "part 0 has 0 records"},
		{"too few records", call(3, entry(by, 2), entry(by, 2)), "part 1 has 2 records"},
		{"records left over", call(3, entry(by, 2)), "1 records belong to no part"},
		{"no parts", call(2), "2 records belong to no part"},
		{"too many records", call(MaxItems+1, entry(by, MaxItems+1)), "part_records"},
		{"invalid ballot", call(1, entry(node.Ballot{Owner: ring.ID{1}}, 1)), "parts.epoch"},
		{"parts and records", (&ReplicaCall{Parts: parts, Records: parts[0].Records}).appendTo(nil), "no other list"},
		{"parts and wants", (&ReplicaCall{Parts: parts, Wants: []node.Want{{Key: []byte("a")}}}).appendTo(nil), "no other list"},
	} {
		var m ReplicaCalls
		if err := m.Decode(appendBytes(appendBytes(nil, 1, c.call), 1, valid)); err != nil || len(m.Items) != 2 {
			t.Fatalf("%s: got %d calls and the error %v", c.name, len(m.Items), err)
		}
		if err := m.Items[0].Err; !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got the error %v, want one with %q", c.name, err, c.want)
		}
		if next := m.Items[1]; next.Err != nil || !reflect.DeepEqual(next.Parts, parts) {
			t.Errorf("%s: the next call has the parts %v and the error %v", c.name, next.Parts, next.Err)
		}
		m.Release() // the next case gets this memory
	}
}

// Each part gets its own versions or its own error, and a reply that does not cover all parts is rejected.
func TestPartAnswers(t *testing.T) {
	parts := twoParts()
	stored := []node.Version{parts[1].Records[0].Version}
	sent, _ := ReplyToParts(parts, []node.PartAnswer{{Err: node.ErrStoreFull}, {Versions: stored}})
	var reply ReplicaReply
	if err := reply.read(sent.appendTo(nil)); err != nil {
		t.Fatal(err)
	}
	answers := make([]node.PartAnswer, len(parts))
	if err := PartAnswers("peer", parts, &reply, answers); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(answers[0].Err, node.ErrStoreFull) || answers[1].Err != nil || !slices.Equal(answers[1].Versions, stored) {
		t.Errorf("got the answers %v", answers)
	}

	versions, failure := make([]node.Version, 3), []*chordv1.ItemError{ErrorToItem(node.ErrStoreFull)}
	for name, reply := range map[string]ReplicaReply{
		"empty":            {},
		"too few versions": {Versions: versions[:2]},
		"too few flags":    {Versions: versions, Refused: []bool{true}, PartErrors: failure},
		"too few errors":   {Versions: versions, Refused: []bool{true, true}, PartErrors: failure},
	} {
		if err := PartAnswers("peer", parts, &reply, make([]node.PartAnswer, len(parts))); err == nil {
			t.Errorf("%s: the reply was accepted", name)
		}
	}
}
