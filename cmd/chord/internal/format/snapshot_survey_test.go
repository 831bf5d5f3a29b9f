package format

import (
	"bufio"
	"strings"
	"testing"
)

// The keys of a snapshot that a later SORT reads through its patterns must stay in memory.
func TestSurveyCoversSortPatterns(t *testing.T) {
	const file = "REDIS0011\xff\x00\x00\x00\x00\x00\x00\x00\x00" +
		"*6\r\n$4\r\nSORT\r\n$1\r\nl\r\n$2\r\nBY\r\n$6\r\nw:*->f\r\n$5\r\nSTORE\r\n$2\r\nto\r\n"
	r := Reader{in: bufio.NewReader(strings.NewReader(file))}
	r.o = readOptions{maxBytes: 4096, pairBytes: 4096, collection: 4096}
	s, err := r.Survey()
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]bool{"l": true, "w:1": true, "w": false, "other": false} {
		if got := s.mentions([]byte(key)); got != want {
			t.Errorf("%s: got %v, want %v", key, got, want)
		}
	}
}
