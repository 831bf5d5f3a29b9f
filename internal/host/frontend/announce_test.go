package frontend

import (
	"strings"
	"testing"
)

// What others are told of a door leads to it.
func TestAnnounced(t *testing.T) {
	for _, c := range []struct{ door, addr, advertise, want string }{
		{"10.0.0.1:6380", "10.0.0.1:7400", "", ":6380"},
		{"[::]:6380", "one.example:7400", "", ":6380"},
		{"10.1.0.1:6380", "10.0.0.1:7400", "", "10.1.0.1:6380"},
		{"127.0.0.1:6380", "10.0.0.1:7400", "", ""}, // nobody else reaches it
		{"127.0.0.1:6380", "127.0.0.2:7400", "", "127.0.0.1:6380"},
		{"[::]:6380", "one:7400", "one.example", "one.example:6380"},
		{"127.0.0.1:6380", "one:7400", "one.example:7001", "one.example:7001"},
		{"[::]:6380", "one:7400", "fd00::1", "[fd00::1]:6380"},
	} {
		if got := announced(c.door, c.addr, c.advertise); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestCheckAdvertised(t *testing.T) {
	for advertise, good := range map[string]bool{
		"a b": false,
		"":    true, "one.example": true, "one.example:7001": true, "fd00::1": true, "[fd00::1]:7001": true,
		":7001": false, "one.example:0": false, "one.example:x": false, "0.0.0.0": false, strings.Repeat("a", 100): false,
	} {
		if err := CheckAdvertised(advertise); (err == nil) != good {
			t.Errorf("%q: %v", advertise, err)
		}
	}
}
