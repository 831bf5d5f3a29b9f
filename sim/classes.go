package sim

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/ring"
)

// This file decides where each server stands: in which class, group and site, and at which positions of the ring. A
// scenario without classes has one class of all servers, which uses all groups and all sites.

// seat is the place of a machine. It never changes, so that a machine's results belong to one class.
type seat struct {
	class int32 // index into Scenario.classes
	group int32 // from 1
	site  int32 // index into the latency matrix; 0 for the other models, in which each machine has a place of its own
}

// span is the initial servers with the numbers from first to end - 1.
type span struct{ first, end int }

func (s span) len() int            { return s.end - s.first }
func (s span) has(number int) bool { return s.first <= number && number < s.end }

func (s *Scenario) classes() []Class {
	if len(s.Classes) == 0 {
		return []Class{{}}
	}
	return s.Classes
}

// classIndex returns the index of a class, or of the last one if the name is empty or unknown.
func (s *Scenario) classIndex(name string) int {
	if i := slices.IndexFunc(s.Classes, func(c Class) bool { return c.Name == name }); i >= 0 {
		return i
	}
	return len(s.classes()) - 1
}

// spans returns the initial servers of each class. It rounds the running total, so shares that add up to 1 leave no rest.
func (s *Scenario) spans() (spans []span) {
	first, total := 0, 0.0
	for i, c := range s.classes() {
		total += float64(c.Count) + float64(c.Share*float64(s.Nodes))
		end := int(math.Round(total))
		if i == len(s.classes())-1 && c.Count == 0 && c.Share == 0 {
			end = max(end, s.Nodes)
		}
		spans, first = append(spans, span{first, end}), end
	}
	return spans
}

// servers returns the initial servers of a class, or all of them if the name is empty.
func (s *Scenario) servers(class string) span {
	if class == "" {
		return span{0, s.Nodes}
	}
	return s.spans()[s.classIndex(class)]
}

var className = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}$`) // it becomes a part of column names

func (v *validator) classes(s Scenario) {
	const maxClasses = 100
	if len(s.Classes) > maxClasses {
		v.bad("classes", "a scenario can have at most %d classes", maxClasses)
		return
	}
	for i, c := range s.Classes {
		path := fmt.Sprintf("classes[%d]", i)
		if !className.MatchString(c.Name) || s.classIndex(c.Name) != i {
			v.bad(path+".name", "each class needs its own name of at most 32 lowercase letters, digits and hyphens, such as home-peers")
		}
		v.count(path+".count", c.Count, 0, maxNodes)
		if v.fraction(path+".share", c.Share); c.Count != 0 && c.Share != 0 {
			v.bad(path, `set only one of the fields "count" and "share"`)
		}
		for _, group := range c.Groups {
			v.count(path+".groups", group, 1, s.Groups)
		}
		if len(c.Sites) > 0 && s.Network.Latency.Model != LatencyMatrix {
			v.bad(path+".sites", `this field needs the latency model "matrix"`)
		}
		v.count(path+".bandwidth", c.Bandwidth, 0, min(1<<40, math.MaxInt))
	}
	if spans := s.spans(); len(s.Classes) > 0 && spans[len(spans)-1].end != s.Nodes {
		v.bad("classes", `the classes have %d servers, but the field "nodes" is %d; a last class without count and share gets the remaining servers`, spans[len(spans)-1].end, s.Nodes)
	}
}

// class checks a reference to a class.
func (v *validator) class(path, name string, s Scenario) {
	if name != "" && s.classes()[s.classIndex(name)].Name != name {
		v.bad(path+".class", `the section "classes" has no class named %q`, name)
	}
}

// sites checks the sites of all classes against a matrix.
func (v *validator) sites(classes []Class, m *Matrix) {
	for i, c := range classes {
		if j := slices.IndexFunc(c.Sites, func(name string) bool { return m.site(name) < 0 }); j >= 0 {
			v.bad(fmt.Sprintf("classes[%d].sites", i), "the latency matrix has no site %q; use a name from its header, or a number from 1 to %d", c.Sites[j], m.n)
		}
	}
}

// site returns the index of the site with a name or a number, or -1.
func (m *Matrix) site(name string) int {
	if n, err := strconv.Atoi(name); err == nil && n >= 1 && n <= m.n && !slices.Contains(m.Sites, name) {
		return n - 1
	}
	return slices.Index(m.Sites, name)
}

// seatOf returns the place of the host with a number, if it belongs to a class and replaces no other.
func (r *runner) seatOf(class, number int) seat {
	c, group, site := r.s.classes()[class], 1+number%cmp.Or(r.w.options.Zones, r.s.Groups), 0
	if len(c.Groups) > 0 {
		group = c.Groups[number%len(c.Groups)]
	}
	if len(c.Sites) > 0 {
		site = r.matrix.site(c.Sites[number%len(c.Sites)])
	} else if r.matrix != nil {
		site = number % r.matrix.n
	}
	return seat{int32(class), int32(group), int32(site)}
}

// install gives a new host its place, and the link of its class.
func (r *runner) install(h *Host, place seat) {
	h.seat = place
	if bandwidth := r.class(h).Bandwidth; bandwidth > 0 {
		h.SetBandwidth(bandwidth)
	}
}

func (r *runner) class(h *Host) Class { return r.s.classes()[h.seat.class] }

// group returns the hosts of a group.
func (r *runner) group(group int) []*Host {
	return slices.DeleteFunc(slices.Clone(r.w.hosts), func(h *Host) bool { return int(h.seat.group) != group })
}

// ofClass returns those of the host numbers that belong to a class, or the list itself if the name is empty.
func (r *runner) ofClass(name string, numbers []int) []int {
	if name == "" {
		return numbers
	}
	class := int32(r.s.classIndex(name))
	return slices.DeleteFunc(slices.Clone(numbers), func(n int) bool { return r.w.hosts[n].seat.class != class })
}

// seated is the latency matrix of a run, indexed by the sites of the hosts instead of their numbers.
type seated struct{ r *runner }

func (s seated) OneWay(from, to int, _ *Rand) time.Duration {
	hosts := s.r.w.hosts
	return s.r.matrix.OneWay(int(hosts[from].seat.site), int(hosts[to].seat.site), nil)
}

// position gives the servers that are about to start for the first time their positions on the ring, and reports them.
func (r *runner) position(hosts ...*Host) {
	if r.s.IDs == IDsChosen && len(r.w.options.Servers) == 0 {
		r.chooseIDs(hosts)
	}
	for _, h := range hosts {
		h.positioned = true
		if r.observer.Server == nil {
			continue
		}
		s := Server{Name: h.serverName(), Host: h.Number(), Class: r.class(h).Name, Group: int(h.seat.group), Nodes: h.Identity().Refs(h.addr)}
		if m := r.matrix; m != nil {
			s.Site = cmp.Or(at(m.Sites, h.seat.site), strconv.Itoa(int(h.seat.site)+1))
		}
		r.observer.Server(s)
	}
}

// chooseIDs runs chordd's search for IDs. A real server walks the ring and waits for those that are joining, so it knows
// the same positions.
func (r *runner) chooseIDs(hosts []*Host) {
	var nodes []ring.Ref
	for i, st := range r.hosts {
		if h := r.w.hosts[i]; st.phase != phaseAway {
			nodes = append(nodes, h.Identity().Refs(h.addr)...)
		}
	}
	servers := make([]ring.Server, len(hosts))
	for i, h := range hosts {
		id := h.Identity()
		servers[i] = ring.Server{ID: ring.ServerID(id.Process).Seed(), VNodes: id.VNodes, Zone: id.Zone, Addr: h.addr}
	}
	for i, s := range ring.NewLayout(r.s.Node.Replicas, r.s.Node.Successors, nodes).Found(servers) {
		hosts[i].id = s.ID
	}
}
