package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// zoned returns a ring with one server for each letter, which names its zone. A server with a capital letter is down
// and has been replaced, and a server with "-" has no zone.
func zoned(letters string, replicas int) View {
	v := View{At: now, Gossip: true}
	for i, letter := range strings.Split(letters, "") {
		p := five().Processes[0]
		p.ID, p.Addr, p.Zone = fmt.Sprint("id", i), fmt.Sprint("s", i), strings.Trim(strings.ToLower(letter), "-")
		p.Replicas, p.Group, p.WriteQuorum, p.ReadQuorum = replicas, replicas, replicas/2+1, replicas/2+1
		if letter != strings.ToLower(letter) {
			p.State, p.Since = Dead, ago(time.Minute)
		}
		v.Processes = append(v.Processes, p)
	}
	return v
}

func TestZones(t *testing.T) {
	for _, c := range []struct {
		ring     string
		replicas int
		findings string
		says     string
	}{
		{"aabbcc", 3, "", "The ring is healthy. 6 servers in 3 zones, 3 replicas"},
		{"-----", 3, "", "5 servers, 3 replicas"},
		{"aaaa", 3, "", "4 servers, 3 replicas"},
		{"aabb", 1, "", "healthy"},
		{"aaabbbcccc", 3, "", "healthy"},
		{"aaBBcc", 3, "lost-zone soon, gone note, gone note", "Zone b is down. None of its servers responds, and losing zone a or c would"},
		{"aaBc", 3, "lost-zone soon, gone note", "losing zone a would make keys unavailable (running servers: 2 in a, 1 in c)"},
		{"aaaB", 3, "lost-zone soon, gone note", "losing zone a would"},
		{"abcD", 3, "lost-zone note, gone note", "healthy"},
		{"aacc", 3, "few-zones soon", "The ring would not survive the loss of a zone. Losing zone a or c would"},
		{"aab", 3, "few-zones soon", "Losing zone a would"},
		{"aabbcc", 5, "", "healthy"},
		{"aaabc", 5, "few-zones soon", "Losing zone a would"},
		{"abc-", 3, "no-zone soon", "Some servers have no zone. --zone is not set on s3"},
		{"aaabbc", 3, "uneven-zones note", "each server in zone c stores more data than one in zone a"},
		{"aabbcC", 3, "uneven-zones note, gone note", "2 in a, 2 in b, 1 in c"},
	} {
		r := Examine(zoned(c.ring, c.replicas))
		var findings []string
		text := r.Sentence + " " + r.Detail
		for _, f := range r.Findings {
			findings, text = append(findings, fmt.Sprint(f.ID, " ", f.Severity)), text+"\n"+f.Why
		}
		if got := strings.Join(findings, ", "); got != c.findings || !strings.Contains(text, c.says) {
			t.Errorf("%s with %d replicas: got %q and\n%s\nwant %q and %q", c.ring, c.replicas, got, text, c.findings, c.says)
		}
	}
}

// Without gossip, the zone of a server that has not responded is unknown, which differs from having none.
func TestUnknownZone(t *testing.T) {
	v := zoned("ab-", 3)
	v.Gossip, v.Processes[2].Seen = false, 0
	if r := Examine(v); len(r.Findings) > 0 {
		t.Errorf("got %+v", r.Findings)
	}
}
