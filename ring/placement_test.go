package ring_test

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/ring"
)

// The expected slots are the results of CLUSTER KEYSLOT in Redis 7.0.15. The positions must never change, because
// records are stored by position.
func TestPlaces(t *testing.T) {
	for _, test := range []struct {
		key, tag string
		slot     int
		bySlot   string
		bySHA256 string
	}{
		{"{user:1}:name", "user:1", 10778, "a86aaf0e91eeb0a5427e3b6ad06aaf5180a2e6eb", ""},
		{"{user:1}:mail", "user:1", 10778, "a86aaf0e91eee9d1539530e3e8bb8f7d57901f15", ""},
		{"foo{}{bar}", "foo{}{bar}", 8363, "82ae37a69251f21e437a313f0162a856789c0b44", ""},
		{"foo{{bar}}zap", "{bar", 4015, "3ebc66461e58c4888a0806d27348656d273842c9", ""},
		{"foo", "foo", 12182, "", "2c26b46b68ffc68ff99b453c1d30413413422d70"},
		{"123456789", "123456789", 12739, "", "15e2b0d3c33891ebb0f1ef609ec419420c20e320"},
	} {
		key := []byte(test.key)
		if got := string(ring.Tag(key)); got != test.tag {
			t.Errorf("%s: tag %s, want %s", key, got, test.tag)
		}
		if got := ring.Slot(key); got != test.slot {
			t.Errorf("%s: slot %d, want %d", key, got, test.slot)
		}
		if got := ring.BySlot.Of(key).String(); test.bySlot != "" && got != test.bySlot {
			t.Errorf("%s: by slot at %s, want %s", key, got, test.bySlot)
		}
		if got := ring.BySHA256.Of(key).String(); test.bySHA256 != "" && got != test.bySHA256 {
			t.Errorf("%s: by SHA-256 at %s, want %s", key, got, test.bySHA256)
		}
		if id, hash := ring.BySlot.Of(key), ring.Hash(key); string(id[6:]) != string(hash[6:]) || int(id[0])<<6|int(id[1])>>2 != test.slot {
			t.Errorf("%s: by slot at %s, which does not begin with the slot and end as %s", key, id, hash)
		}
	}
}

func TestTags(t *testing.T) {
	for key, want := range map[string]string{
		"": "", "{": "{", "}{": "}{", "{}": "{}", "a{b": "a{b", "a}b{c}": "c", "{a}{b}": "a", "x{a}y}": "a", "{{}}": "{",
		"\x00chord.block\x00{a}": "\x00chord.block\x00{a}", "\x00chord.upload\x00": "\x00chord.upload\x00",
	} {
		if got := string(ring.Tag([]byte(key))); got != want {
			t.Errorf("tag of %q: %q, want %q", key, got, want)
		}
	}
	sameTag := func(a, b string) bool {
		x, y := ring.BySlot.Of([]byte(a)), ring.BySlot.Of([]byte(b))
		return [6]byte(x[:6]) == [6]byte(y[:6])
	}
	if !sameTag("a{t}", "{t}b") || !sameTag("t", "{t}b") || sameTag("{t}b", "{u}b") {
		t.Error("places do not show which keys have one tag")
	}
}

func TestPlacementNames(t *testing.T) {
	for _, p := range []ring.Placement{ring.BySHA256, ring.BySlot} {
		if got, err := ring.ParsePlacement(p.String()); got != p || err != nil {
			t.Errorf("%v: got %v, %v", p, got, err)
		}
	}
	for _, bad := range []string{"", "Slot", "unplaced"} {
		if got, err := ring.ParsePlacement(bad); err == nil || !strings.Contains(err.Error(), `"slot" or "sha256"`) {
			t.Errorf("%q: got %v, %v", bad, got, err)
		}
	}
	defer func() {
		if recover() == nil {
			t.Error("a key has a place before there is a ring")
		}
	}()
	ring.Unplaced.Of([]byte("key"))
}
