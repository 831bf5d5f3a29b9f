package doctor

import (
	"fmt"
	"strings"
	"testing"
)

func TestRelays(t *testing.T) {
	const one, two = "10.0.0.1:7400", "10.0.0.2:7400"
	const a, b = "0a.guest.invalid:7400", "0b.guest.invalid:7400"
	for _, c := range []struct {
		relays  []string
		failure string
		want    string
	}{
		{[]string{one}, "", "sole-relay soon: " + one + " is the only relay of 2 peers: while it is down, nobody can reach " + a + ", " + b},
		{[]string{one, two}, "", "relayed note: 2 peers are reached through relays: " + a + ", " + b + " through " + one + " and " + two},
		{nil, "refused", "no-relay now: " + a + " accepts no connections, and has no relay: refused\nno-relay now: " + b + " accepts no connections, and has no relay: refused"},
		{nil, "", ""}, // the first attempts are still running
	} {
		v := five()
		for i, addr := range []string{a, b} {
			p := &v.Processes[3+i]
			p.Addr, p.Relays, p.RelayError = addr, c.relays, c.failure
		}
		var got []string
		for _, f := range Examine(v).Findings {
			got = append(got, f.ID+" "+string(f.Severity)+": "+f.What+": "+f.Why)
		}
		if got := strings.Join(got, "\n"); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestNobodyIsToldToJoinGuest(t *testing.T) {
	const guest, reachable = "0a.guest.invalid:7400", "10.0.0.2:7400"
	for _, c := range []struct {
		members []*Process
		want    string
	}{
		{[]*Process{{Addr: guest, Relays: []string{reachable}}}, reachable},
		{[]*Process{{Addr: guest}, {Addr: reachable}}, reachable},
		{[]*Process{{Addr: guest}}, "PUBLIC-HOST:7400"},
	} {
		x := &exam{View: View{Encrypted: true}, members: c.members}
		steps := fmt.Sprint(x.more(c.members[0], 1))
		if !strings.Contains(steps, "--join "+c.want) || strings.Contains(steps, "--advertise") == (c.want == reachable) {
			t.Errorf("got %s, want steps that join through %s", steps, c.want)
		}
	}
}
