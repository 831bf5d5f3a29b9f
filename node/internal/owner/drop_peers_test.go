package owner

import (
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/node/kv"
)

// The second of three replicas fails between a repair and the choice of the next set, while the third is silent.
func TestShrinkageNeedsAQuorum(t *testing.T) {
	group := []kv.Member{{Birth: 1}, {Birth: 2}, {Birth: 3}}
	for _, silence := range []time.Duration{time.Second, time.Hour} {
		rule := shrinkage{config: &kv.Config{ForgetDead: 10 * time.Second, SettleDelay: time.Second}}
		rule.silence = func(m kv.Member) time.Duration {
			if m == group[2] {
				return silence
			}
			return 0
		}
		if next, wait := rule.next(group, []kv.Member{group[0], group[2]}); !slices.Equal(next, group) || wait == 0 {
			t.Errorf("after %v of silence: got the set %v and a wait of %v, want the old set and a retry", silence, next, wait)
		}
	}
}

// One of five peers reaches two others. It is on the larger side, but if it has slept, it is not the side that has stayed.
func TestWokenPeerHasNotStayed(t *testing.T) {
	for _, slept := range []bool{false, true} {
		h := &neighborhood{config: &kv.Config{PeerToPeer: true, HealInterval: 10 * time.Second}, established: true}
		addrs, now := []string{"a", "b", "c", "d"}, time.Unix(1, 0)
		h.begin(addrs, false)
		reach := func(count int) {
			now = now.Add(time.Second)
			p := &poll{began: now, current: addrs[:count], repairing: count < len(addrs)}
			for i, addr := range addrs {
				p.responses = append(p.responses, response{addr: addr, reached: i < count, inSync: !p.repairing})
			}
			h.judge(p)
		}
		reach(4)
		if slept {
			now = now.Add(time.Minute)
			h.resumed(now)
		}
		for range 2 {
			reach(2)
			if v := h.verdict(); !v.holds || v.stayed == slept {
				t.Errorf("the peer has slept: %v; the guard holds: %v; it has stayed: %v", slept, v.holds, v.stayed)
			}
		}
	}
}
