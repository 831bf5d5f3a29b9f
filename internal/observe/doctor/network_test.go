package doctor

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// In these tests, servers are the letters A, B, C and so on. Server A has the address "A:1".

func addrOf(server rune) string { return string(server) + ":1" }

// lettered returns a healthy ring of servers with two virtual nodes each.
func lettered(servers string) *View {
	v := &View{At: now, Gossip: true}
	for i, server := range servers {
		p := five().Processes[0]
		p.ID, p.Addr, p.Run, p.Links = string(server), addrOf(server), Run{}, []Link{}
		p.Nodes = []Node{{ID: fmt.Sprintf("%02x", i), Serving: true}, {ID: fmt.Sprintf("%02x", 0x80+i), Serving: true}}
		v.Processes = append(v.Processes, p)
	}
	v.formRing(servers)
	return v
}

func (v *View) get(server rune) *Process { return &v.Processes[server-'A'] }

// formRing makes the servers' virtual nodes form a ring of their own.
func (v *View) formRing(servers string) {
	var nodes []*Node
	var refs []Ref
	for i := range 2 {
		for _, server := range servers {
			n := &v.get(server).Nodes[i]
			nodes, refs = append(nodes, n), append(refs, Ref{n.ID, addrOf(server)})
		}
	}
	for i, n := range nodes {
		n.Successor, n.Share = refs[(i+1)%len(refs)], 1/float64(len(refs))
	}
}

// report makes each server in from report the link l for each server in to.
func (v *View) report(from, to string, l Link) {
	if l.Since == 0 {
		l.Since = ago(time.Minute)
	}
	for _, a := range from {
		for _, b := range to {
			l.Peer = addrOf(b)
			v.get(a).Links = append(v.get(a).Links, l)
		}
	}
}

// loseQuorum makes a server report a share of the keys, starting at position zero, as unavailable.
func (v *View) loseQuorum(server rune, share float64, keep, missed string) {
	c := Closed{Share: share}
	for _, s := range keep {
		c.Keep = append(c.Keep, addrOf(s))
	}
	for _, s := range missed {
		c.Missed = append(c.Missed, addrOf(s))
	}
	v.get(server).Closed = append(v.get(server).Closed, c)
}

// separate takes A out of a ring of five, in the way that any fault that isolates A does.
func (v *View) separate() {
	v.formRing("A")
	v.formRing("BCDE")
	v.loseQuorum('A', 0.6, "ABC", "BC")
	v.loseQuorum('A', 1, "", "")
	v.get('A').Group = 1
	v.get('B').Repair = Repair{Held: 2, HeldMS: 3000}
}

// silence makes the servers' reports unavailable to the collector.
func (v *View) silence(servers string) {
	for _, server := range servers {
		p := v.get(server)
		*p = Process{ID: p.ID, Addr: p.Addr, State: Dead, Since: ago(time.Minute), Error: "timeout"}
	}
}

// kill is like silence, but the servers' machines refuse connections.
func (v *View) kill(servers string) {
	v.silence(servers)
	for _, server := range servers {
		v.get(server).Absent = true
	}
}

func mute(v *View) {
	v.separate()
	v.report("A", "BCDE", Link{State: Down, Calling: true})
	v.report("BCDE", "A", Link{State: Refused})
}

func deaf(v *View) {
	v.separate()
	v.report("A", "BCDE", Link{State: Refused})
	v.report("BCDE", "A", Link{State: Down, Calling: true})
}

func sever(v *View, left, right string) {
	v.report(left, right, Link{State: Down})
	v.report(right, left, Link{State: Down})
}

func bridge(v *View, from, to string, via rune) {
	v.report(from, to, Link{State: Bridged, Via: addrOf(via)})
}

// summary lists a report's findings, one per line, with the servers as letters.
func summary(r Report) string {
	var lines []string
	for _, f := range r.Findings {
		lines = append(lines, fmt.Sprintf("%s %s: %s", f.ID, f.Severity, strings.ReplaceAll(f.What, ":1", "")))
	}
	return strings.Join(lines, "\n")
}

// Each network fault is named, no healthy server is blamed, and chord recover is not suggested. That holds whichever
// servers the collector reaches.
func TestNetworkFaults(t *testing.T) {
	const (
		opensNone   = "isolated now: A cannot open connections to other servers"
		acceptsNone = "isolated now: A does not accept connections from other servers"
		cutOff      = "isolated now: A is cut off from the other servers"
	)
	for _, c := range []struct {
		name   string
		fault  func(v *View)
		silent []string // the sets of servers, besides the empty one, whose reports the collector may lack
		want   string
		why    string // part of the first finding's reason
	}{
		{"none", func(*View) {}, nil, "", ""},
		{"opens no connections", mute, []string{"A", "BCDE"}, opensNone, "it receives calls from B, C, D, E, but cannot call back"},
		{"accepts no connections", deaf, []string{"A", "BCDE"}, acceptsNone, "its calls reach B, C, D, E"},
		{"cut off", func(v *View) { v.separate(); sever(v, "A", "BCDE") }, nil, cutOff, "between this server and B, C, D, E"},
		{"cut off, and the collector with it", func(v *View) {
			v.separate()
			sever(v, "A", "BCDE")
			v.silence("BCDE")
		}, nil, "isolated now: A cannot reach any other server", "either this server is cut off"},
		{"only some peers call the faulty server", func(v *View) {
			v.separate()
			v.report("A", "BC", Link{State: Down, Calling: true})
			v.report("A", "DE", Link{State: Down})
			v.report("BC", "A", Link{State: Refused})
		}, []string{"A", "BCDE"}, opensNone, ""},
		{"two faulty servers", func(v *View) {
			v.formRing("A")
			v.formRing("B")
			v.formRing("CDE")
			v.report("A", "BCDE", Link{State: Down, Calling: true})
			v.report("CDE", "A", Link{State: Refused})
			v.report("B", "ACDE", Link{State: Refused})
			v.report("CDE", "B", Link{State: Down, Calling: true})
		}, []string{"AB"}, opensNone + "\nisolated now: B does not accept connections from other servers", ""},
		{"one direction", func(v *View) { bridge(v, "B", "A", 'C') }, []string{"A"}, "bridged soon: B cannot connect to A", "bridged through C,"},
		{"both directions", func(v *View) {
			bridge(v, "A", "B", 'C')
			bridge(v, "B", "A", 'D')
		}, nil, "bridged soon: A and B cannot connect to each other", "bridged through C, D,"},
		{"two separate links", func(v *View) {
			bridge(v, "A", "B", 'C')
			bridge(v, "E", "D", 'C')
		}, nil, "bridged soon: A cannot connect to B\nbridged soon: E cannot connect to D", ""},
		{"one server's links", func(v *View) { bridge(v, "CDE", "A", 'B') }, []string{"A"}, "bridged soon: C, D, E cannot connect to A", ""},
		{"links without a pattern", func(v *View) {
			bridge(v, "A", "BC", 'E')
			bridge(v, "B", "C", 'E')
		}, nil, "bridged soon: connections fail from A to B, A to C, B to C", ""},
		{"bridge partition", func(v *View) {
			bridge(v, "AB", "DE", 'C')
			bridge(v, "DE", "AB", 'C')
		}, nil, "bridged soon: bridge partition: {A, B} and {D, E} cannot connect to each other", "bridged through C,"},
		{"bridge partition, seen from one side", func(v *View) {
			bridge(v, "AB", "DE", 'C')
			v.silence("DE")
		}, nil, "bridged soon: bridge partition: A, B cannot connect to D, E", ""},
		{"a link without a bridge", func(v *View) { sever(v, "A", "C") }, nil, "partition now: A and C cannot connect to each other", "no other server bridges"},
		{"partition", func(v *View) {
			v.formRing("AB")
			v.formRing("CDE")
			sever(v, "AB", "CDE")
			v.loseQuorum('A', 0.7, "ACD", "CD")
			v.loseQuorum('B', 0.1, "", "")
			v.loseQuorum('C', 0.3, "ABC", "AB")
			v.get('A').Group = 2
		}, nil, "partition now: the network is partitioned into {C, D, E} and {A, B}", "only through a group that contains a majority"},
		{"partition with unused links", func(v *View) {
			v.formRing("AB")
			v.formRing("CDE")
			v.report("A", "E", Link{State: Down})
		}, nil, "partition now: the network is partitioned into {C, D, E} and {A, B}", "no calls get through"},
		{"partition in one direction", func(v *View) {
			v.formRing("AB")
			v.formRing("CDE")
			v.report("AB", "CDE", Link{State: Down, Calling: true})
			v.report("CDE", "AB", Link{State: Refused})
		}, nil, "partition now: the network is partitioned into {C, D, E} and {A, B}", "A, B cannot connect to C, D, E"},
		{"partition without a majority", func(v *View) {
			v.formRing("AB")
			v.formRing("CD")
			v.formRing("E")
			sever(v, "AB", "CDE")
			sever(v, "CD", "E")
			v.loseQuorum('A', 0.2, "ACE", "CE")
			v.loseQuorum('C', 0.2, "ACE", "AE")
		}, nil, "closed now: quorum lost: 20.0% of keys are unavailable\nisolated now: E is cut off from the other servers\n" +
			"partition now: the network is partitioned into {A, B} and {C, D}", "cannot reach A, C, E, which are running"},
		{"one faulty server and one dead server", func(v *View) {
			mute(v)
			v.formRing("CDE")
			v.kill("B")
			v.loseQuorum('C', 0.1, "ABC", "AB")
		}, []string{"A"}, "closed now: quorum lost: 10.0% of keys are unavailable\n" + opensNone, "C cannot reach A, which is running"},
		{"a dead server", func(v *View) {
			v.formRing("BCDE")
			v.report("BCDE", "A", Link{State: Down})
			v.kill("A")
		}, nil, "gone note: A is not responding", ""},
		{"a server that has just stopped", func(v *View) {
			v.formRing("BCDE")
			v.report("B", "A", Link{State: Down, Calling: true, Since: ago(5 * time.Second)})
			v.kill("A")
		}, nil, "gone note: A is not responding", ""},
		{"a paused server that has just resumed", func(v *View) {
			v.formRing("BCDE")
			v.report("BC", "A", Link{State: Down, Calling: true})
			v.silence("A")
			v.get('A').Hangs = true
		}, nil, "gone note: A is not responding", ""},
		{"a firewall that rejects connections", func(v *View) { deaf(v); v.kill("A") }, nil, acceptsNone, ""},
		{"a link that has just failed", func(v *View) {
			v.report("A", "B", Link{State: Down, Since: ago(1500 * time.Millisecond)})
			v.report("C", "D", Link{State: Bridged, Via: "E:1", Since: ago(1500 * time.Millisecond)})
		}, nil, "", ""},
		{"a server that has just been restarted", func(v *View) {
			v.report("BCDE", "A", Link{State: Down, Calling: true})
			v.get('A').Started = ago(2 * time.Second)
		}, nil, "", ""},
		{"reports from before a server's return", func(v *View) {
			v.report("BCDE", "A", Link{State: Down})
			v.get('A').Since = now
		}, nil, "", ""},
		{"a state of a later version", func(v *View) { v.report("A", "B", Link{State: "slow"}) }, nil, "", ""},
		{"split", func(v *View) {
			v.formRing("AB")
			v.formRing("CD")
			v.formRing("E")
		}, nil, "split now: the ring is split into 3 rings", "own 300% of the keys"},
		{"split successors with intact predecessors", func(v *View) {
			v.formRing("AB")
			v.formRing("CDE")
			for _, p := range v.Processes {
				for i := range p.Nodes {
					p.Nodes[i].Share /= 2
				}
			}
		}, nil, "split now: the ring is split into 2 rings", "can reach different servers"},
		{"split beside a faulty server", func(v *View) {
			mute(v)
			v.formRing("BC")
			v.formRing("DE")
		}, nil, opensNone + "\nsplit now: the ring is split into 2 rings", ""},
		{"a double loop", func(v *View) {
			v.formRing("ABC")
			v.formRing("DE")
			c, e := &v.get('C').Nodes[1], &v.get('E').Nodes[1]
			c.Successor, e.Successor = e.Successor, c.Successor
		}, nil, "split now: the ring's successor pointers go around the key space 2 times", "own 200% of the keys"},
		{"a join", func(v *View) { v.formRing("BCDE") }, nil, "", ""}, // nobody points to A yet, and the shares add up to 120%
		{"a server that has not joined yet", func(v *View) {
			v.formRing("A")
			v.formRing("BCDE")
			v.get('A').Ready, v.get('A').Started = false, now
		}, nil, "", ""},
		{"an older version opens no connections", func(v *View) {
			v.formRing("A")
			v.loseQuorum('A', 1, "ABC", "BC")
			v.get('A').Links, v.get('A').Group = nil, 1
			for _, peer := range "BC" {
				v.get('A').Troubles = append(v.get('A').Troubles, Trouble{Kind: "unreachable", Addr: addrOf(peer), Count: 1, Last: ago(time.Minute)})
			}
		}, nil, "closed now: quorum lost: all keys are unavailable", "A cannot reach B, C, which are running"},
	} {
		for _, silent := range append([]string{""}, c.silent...) {
			t.Run(c.name+"/without "+silent, func(t *testing.T) {
				v := lettered("ABCDE")
				c.fault(v)
				v.silence(silent)
				r := Examine(*v)
				if got := summary(r); got != c.want {
					t.Fatalf("got:\n%s\nwant:\n%s", got, c.want)
				}
				if c.why != "" && !strings.Contains(strings.ReplaceAll(r.Findings[0].Why, ":1", ""), c.why) {
					t.Errorf("got the reason %q, want %q in it", r.Findings[0].Why, c.why)
				}
				if text := fmt.Sprint(r); strings.Contains(text, "recover") {
					t.Errorf("the report suggests chord recover: %s", text)
				}
			})
		}
	}
}

// chord recover is suggested only with evidence that the missing replicas are gone, and is refused only for servers
// that are running out of reach.
func TestRecoverAdvice(t *testing.T) {
	failedAt := func(v *View, last Time) {
		v.get('A').Troubles = []Trouble{{Kind: "unreachable", Addr: "B:1", Count: 1, Last: last}}
	}
	for _, c := range []struct {
		name      string
		fate      func(v *View) // of B; C is dead
		suggested bool
		refused   bool
	}{
		{"killed", func(v *View) { v.kill("B") }, true, false},
		{"stopped", func(v *View) { v.silence("B"); v.get('B').State = Stopped }, true, false},
		{"returned empty", func(v *View) {
			v.get('B').Started = ago(20 * time.Second)
			failedAt(v, ago(19*time.Second))
		}, true, false},
		{"unreachable until this moment, soon after its start", func(v *View) {
			v.get('B').Started = ago(9 * time.Second)
			failedAt(v, ago(time.Second))
		}, false, false},
		{"silent", func(v *View) { v.silence("B") }, false, false},
		{"paused", func(v *View) { v.silence("B"); v.get('B').Hangs = true }, false, false},
		{"reached by the collector", func(v *View) { v.report("A", "B", Link{State: Down}) }, false, true},
		{"unreachable since this moment", func(v *View) { v.report("A", "B", Link{State: Down, Since: now}) }, false, true},
		{"unreachable until this moment", func(v *View) { failedAt(v, now) }, false, true},
		{"behind a firewall that rejects connections", func(v *View) {
			v.kill("B")
			v.report("A", "B", Link{State: Down, Calling: true})
		}, false, true},
		{"heard only by another server", func(v *View) {
			v.kill("B")
			v.report("A", "B", Link{State: Down})
			v.report("D", "B", Link{State: Refused})
		}, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := lettered("ABCDE")
			v.loseQuorum('A', 0.1, "ABC", "BC")
			v.kill("C")
			c.fate(v)
			r := Examine(*v)
			if got := strings.Contains(fmt.Sprint(r), "chord recover"); got != c.suggested || r.Findings[0].ID != "closed" {
				t.Errorf("suggested: got %v, want %v in %+v", got, c.suggested, r)
			}
			if got := Unreached(*v, "A", []string{"B:1", "C:1"}); slices.Equal(got, []string{"B:1"}) != c.refused || len(got) > 1 {
				t.Errorf("got the unreached servers %q, want B: %v", got, c.refused)
			}
		})
	}
}

func TestCoverage(t *testing.T) {
	for _, c := range []struct {
		ranges []Closed
		want   float64
	}{
		{[]Closed{{After: "00", Share: 0.25}, {After: "80", Share: 0.25}}, 0.5},
		{[]Closed{{After: "00", Share: 0.5}, {After: "40", Share: 0.5}, {After: "40", Share: 0.1}}, 0.75},
		{[]Closed{{After: "c0", Share: 0.5}, {After: "00", Share: 0.125}}, 0.5},
		{[]Closed{{After: "c0", Share: 1}, {After: "40", Share: 1}}, 1},
	} {
		if got := coverage(c.ranges); math.Abs(got-c.want) > 1e-9 {
			t.Errorf("%+v: got %v, want %v", c.ranges, got, c.want)
		}
	}
}
