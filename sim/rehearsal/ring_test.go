package rehearsal

import (
	"strings"
	"testing"
)

func TestUnprintableTextsAreRefused(t *testing.T) {
	for _, spoil := range []func(r *Ring){
		func(r *Ring) { r.Servers[0].Addr += "\x1b[2J" },
		func(r *Ring) { r.Servers[0].Zone = "\u009b2J" },
		func(r *Ring) { r.Servers[0].Version = "\u202e" },
		func(r *Ring) { r.Assumed = []string{"\x1b[2J"} },
	} {
		r := defaultRing()
		r.Servers = []Server{{Addr: "a:1"}}
		spoil(r)
		if err := r.Validate(); err == nil || !strings.Contains(err.Error(), "printable") {
			t.Errorf("%+q: got %v", r.Servers[0].Addr+r.Servers[0].Zone, err)
		}
	}
}
