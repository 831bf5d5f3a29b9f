package joinqueue

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestQueue(t *testing.T) {
	var q Queue
	for _, c := range []struct {
		name       string
		second     int64
		id         byte
		addr, want string
	}{
		{"the first server", 0, 1, "a", ""},
		{"the second server", 1, 2, "b", "a"},
		{"a repeated handshake", 2, 1, "a", ""},
		{"a new server at an old address", 20, 3, "a", "b"},
		{"the third address", 21, 4, "c", "b a"},
		{"after an expiry", 40, 5, "d", "a c"},
	} {
		if got := strings.Join(q.Enter([16]byte{c.id}, c.addr, time.Unix(c.second, 0)), " "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	for i := range 2 * Max {
		if got := q.Enter([16]byte{}, fmt.Sprint(i), time.Unix(100, 0)); len(got) != min(i, Max) {
			t.Fatalf("server %d follows %d servers, want %d", i, len(got), min(i, Max))
		}
	}
}
