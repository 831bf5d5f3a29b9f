package sentinel

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/door"
)

func serverAt(id, host string) Server {
	return Server{ID: id, Addr: host + ":7400", Single: host + ":6479"}
}

func TestRoster(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		ring := new(fakeRing)
		s := New(Config{Ring: ring})
		for _, step := range []struct {
			name    string
			servers []Server
			lasts   time.Duration
			want    string // IDs; those of servers that are down have a minus sign
		}{
			{"all are up", []Server{a, b, c, old}, 0, "1 2 3"},
			{"one is drained", []Server{a, {ID: b.ID, Addr: b.Addr}, c}, 0, "1 3 -2"},
			{"it stays away, and has no replacement", []Server{a, c}, 2 * forgetAfter, "1 3 -2"},
			{"it returns at another address", []Server{a, serverAt("2", "d"), c}, 0, "1 2 3"},
			{"it loses its disk", []Server{a, serverAt("4", "d"), c}, 0, "1 4 3"},
			{"it is replaced", []Server{a, serverAt("6", "f"), c}, 0, "1 6 3"},
			{"another replaces that one", []Server{a, serverAt("4", "d"), c}, 0, "1 4 3"},
			{"a fourth joins", []Server{a, serverAt("4", "d"), serverAt("5", "e"), c}, 0, "1 4 5 3"},
			{"one of four fails", []Server{a, serverAt("5", "e"), c}, forgetAfter - time.Second, "1 5 3 -4"},
			{"it never returns", []Server{a, serverAt("5", "e"), c}, time.Second, "1 5 3"},
		} {
			ring.set(view{servers: step.servers})
			s.members()
			time.Sleep(step.lasts)
			var ids []string
			for _, m := range s.members() {
				if m.down() {
					m.ID = "-" + m.ID
				}
				ids = append(ids, m.ID)
			}
			if got := strings.Join(ids, " "); got != step.want {
				t.Errorf("%s: got %q, want %q", step.name, got, step.want)
			}
		}
		for i := range 100 {
			ring.set(view{servers: []Server{a, serverAt(fmt.Sprint("pod", i), fmt.Sprint("host", i))}})
			s.members()
		}
		if got := s.members(); len(got) != 3 || got[2].ID != "pod98" {
			t.Errorf("after many replacements: got %v", got)
		}
		many := []Server{a}
		for i := range 100 {
			many = append(many, serverAt(fmt.Sprint("pod", i), fmt.Sprint("host", i)))
		}
		ring.set(view{servers: many})
		s.members()
		ring.set(view{servers: many[:3]})
		if got := s.members(); len(got) != 3+maxDown {
			t.Errorf("after many failures: got %v", got)
		}
	})
}

// A Sentinel that starts during another server's outage counts that server, but not a live one without a Sentinel port.
func TestCountsServerThatFailedEarlier(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		_, dial := start(t, view{servers: []Server{a, b, old}, owners: []Server{a}, replicas: []string{b.Addr, old.Addr, "down:7400"}}, new(door.Keys))
		c := dial()
		fmt.Fprint(c, "sentinel master jobs\r\n")
		if got := c.receive(time.Second); !strings.Contains(got, "num-other-sentinels $1 2") {
			t.Errorf("got %q, want two other Sentinels", got)
		}
	})
}
