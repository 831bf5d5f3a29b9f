package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
)

// Docs is the URL of the documentation. Findings link to it by URL because operators may not have the repository.
const Docs = "https://github.com/chordkv/chord/blob/main/docs/"

const (
	// grace is how long a server may take to respond.
	grace = 10 * time.Second
	// closing is how long the other servers may take, after a failure, to work out which keys are under-replicated.
	closing = 5 * time.Second
)

// exam is a View with the servers grouped as the rules need them.
type exam struct {
	View
	members  []*Process // alive, and have reported their status
	away     []*Process // not responding, and not replaced
	departed []*Process // not responding, no longer needed, and too many to report one by one
	waiting  bool       // the data of the servers in away has not been re-replicated yet
	net      network
	replicas replicas
}

// Examine applies every rule to v and returns the findings, most severe first.
func Examine(v View) Report {
	x := newExam(v)
	report := Report{Severity: OK, Findings: []Finding{}}
	for _, r := range Rules() {
		for _, f := range r.find(x) {
			f.ID, f.Doc = r.ID, Docs+cmp.Or(f.Doc, r.Section)
			f.Severity = cmp.Or(f.Severity, r.Severity)
			f.Addr, f.What, f.Why = readable(f.Addr), readable(f.What), readable(cmp.Or(f.Why, "no reason was reported"))
			for i, d := range f.Do {
				f.Do[i] = Step{readable(d.On), readable(d.Text), readable(d.Command)}
			}
			report.Findings = append(report.Findings, f)
		}
	}
	slices.SortStableFunc(report.Findings, func(a, b Finding) int { return a.Severity.rank() - b.Severity.rank() })
	if len(report.Findings) > 0 {
		report.Severity = report.Findings[0].Severity
	}
	report.Sentence, report.Detail = x.sum(report)
	return report
}

func (s Severity) rank() int { return slices.Index([]Severity{Now, Soon, Note, OK}, s) }

func newExam(v View) *exam {
	x := &exam{View: v}
	for i := range v.Processes {
		p := &v.Processes[i]
		if p.State == Alive && p.Seen > 0 {
			x.members = append(x.members, p)
			x.waiting = x.waiting || p.Repair.Held+p.Repair.Behind > 0 || p.group() < p.Replicas
		}
	}
	x.net = newNetwork(v.Processes)
	x.replicas = x.newReplicas()
	if x.cutOffViewpoint() {
		return x
	}
	for i := range v.Processes {
		if p := &v.Processes[i]; x.missed(p) {
			x.away = append(x.away, p)
		}
	}
	x.away = append(x.away, x.unlistedReplicas()...)
	x.separateDeparted()
	alone := func(p *Process) bool { return p.Alone }
	x.waiting = x.waiting || len(x.away) > 0 && slices.ContainsFunc(x.members, alone)
	return x
}

// unlistedReplicas returns the servers that are down according to their owners, and whose state is otherwise unknown.
// After a restart of the whole ring, gossip does not know the servers that have not returned.
func (x *exam) unlistedReplicas() (down []*Process) {
	for _, l := range x.replicas.behind {
		listed := slices.ContainsFunc(x.Processes, func(p Process) bool { return p.Addr == l.Addr && p.State != Unknown })
		if l.State == replication.Down && !listed && !x.inFault(l.Addr) {
			down = append(down, &Process{Addr: l.Addr, State: Dead})
		}
	}
	return down
}

// cutOffViewpoint reports whether only isolated or offline servers have reported. In that case, the silence of another
// server says nothing about that server.
func (x *exam) cutOffViewpoint() bool {
	isolated, reporting := x.net.isolated(), 0
	for _, addr := range isolated {
		if x.net.reporters[addr] != nil {
			reporting++
		}
	}
	return reporting > 0 && reporting == len(x.net.reporters) || x.lone() != nil || x.allOffline()
}

// server returns what is known about the server at addr. It prefers a live server to one that it has replaced.
func (x *exam) server(addr string) *Process {
	if p := x.at(addr); p != nil {
		return p
	}
	if i := slices.IndexFunc(x.Processes, func(p Process) bool { return p.Addr == addr }); i >= 0 {
		return &x.Processes[i]
	}
	return &Process{Addr: addr}
}

// serving reports whether any server has joined the ring.
func (x *exam) serving() bool {
	return slices.ContainsFunc(x.members, func(p *Process) bool { return p.Ready || p.Draining })
}

// missed reports whether p should be serving but does not respond.
func (x *exam) missed(p *Process) bool {
	if x.inFault(p.Addr) {
		return false // it is running, and the network is to blame
	}
	switch p.State {
	case Dead, Stopped:
		return !slices.ContainsFunc(x.Processes, func(o Process) bool { return o.replaces(p) })
	case Alive: // according to gossip, which detects failures later than a direct request does
		return p.Hangs
	}
	return false
}

// replaces reports whether p has used the address of a server that is down, after that server. The former server's
// command may name a data directory that is lost, so it must not appear in advice.
func (p *Process) replaces(former *Process) bool {
	switch {
	case p.Addr != former.Addr:
		return false
	case p.State == Alive:
		return true
	case p.Started > 0 && former.Started > 0:
		return p.Started > former.Started
	}
	return p.Since > former.Since
}

// awaited reports whether keys are under-replicated because p is down, or it is too early to tell.
func (x *exam) awaited(p *Process) bool {
	_, isReplica := x.replicas.of(p.Addr)
	replaced := !isReplica && x.replicas.smallest == 0 && x.replicas.unowned == 0
	// Without gossip, every silent address seems to have just failed, including the former one of a peer that has moved.
	tooEarly := x.At.Sub(p.Since) <= closing
	return (x.waiting || !replaced || tooEarly) && !x.peersHaveAllKeys() || p.State == Alive
}

// sum returns the report's headline and its explanation.
func (x *exam) sum(r Report) (sentence, detail string) {
	switch {
	case len(x.members) == 0:
		return "No server has reported its status yet.", "The information shown is unconfirmed."
	case r.Severity.rank() >= Note.rank() && !x.serving():
		return "No server has joined the ring yet.", "The servers are looking for each other; their logs show which ones are missing."
	case r.Severity.rank() >= Note.rank() && len(x.replicas.silent) > 0:
		return "The ring's health is unconfirmed.", "No problem was found, but there is no status from " + readable(names(x.replicas.silent)) + "."
	case r.Severity.rank() >= Note.rank() && len(x.replicas.behind) > 0:
		return "The ring's health is unconfirmed.", "The replicas on " + readable(x.replicas.behind[0].Addr) + " are not known to be in sync."
	case r.Severity.rank() >= Note.rank():
		return "The ring is healthy.", x.copies() + x.checked()
	}
	first := r.Findings[0]
	if first.ID == "away" {
		return x.missing()
	}
	for _, rule := range Rules() {
		if rule.ID == first.ID {
			sentence = cmp.Or(rule.Sentence, x.asSentence(first.What))
		}
	}
	return sentence, x.asSentence(first.Why)
}

// asSentence capitalizes text, unless it begins with a server's host name, and adds a period.
func (x *exam) asSentence(text string) string {
	if slices.ContainsFunc(x.Processes, func(p Process) bool { return p.Addr != "" && strings.HasPrefix(text, p.Addr) }) {
		return text + "."
	}
	return capital(text) + "."
}

// copies states the number of servers and replicas.
func (x *exam) copies() string {
	p, who := x.members[0], capital(count(len(x.members), "server"))
	if z := x.zones(); len(z) > 1 {
		who += " in " + count(len(z), "zone")
	}
	if p.Alone && p.Replicas > 1 {
		return fmt.Sprintf("%s; each key has only one of its %d replicas until more servers join.", who, p.Replicas)
	}
	if p.Replicas == 1 {
		return who + ", one replica of each key."
	}
	if x.peersHaveAllKeys() {
		return who + ", and each has every key."
	}
	return fmt.Sprintf("%s, %d replicas of each key.", who, p.Replicas)
}

// refusing reports whether some keys may lack a configured quorum that is larger than a majority. The servers
// themselves report keys that lack a majority.
func (x *exam) refusing() bool {
	p := x.members[0]
	quorum := max(p.WriteQuorum, p.ReadQuorum)
	return quorum > p.Replicas/2+1 && len(x.away) > p.Replicas-quorum
}

// missing summarizes the effect of unresponsive servers. Every acknowledged write is on at least a write quorum of
// servers, so no data is lost while fewer than that are down.
func (x *exam) missing() (sentence, detail string) {
	quorum := slices.MinFunc(x.members, func(a, b *Process) int { return a.WriteQuorum - b.WriteQuorum }).WriteQuorum
	sentence = fmt.Sprintf("%s %s not responding.", capital(count(len(x.away), "server")), isOrAre(len(x.away)))
	safe := " No data has been lost."
	if len(ForcedElections(x.View)) > 0 {
		safe = ""
	}
	switch {
	case x.members[0].Alone:
		return sentence, "Each key has only one replica until " + x.back() + " or new servers join."
	case len(x.away) >= quorum:
		return sentence, "Some keys may be unavailable until " + x.back() + "."
	case x.refusing():
		return sentence + safe, "Requests for some keys are rejected until " + x.back() + "."
	case x.replicas.unowned > 0:
		return sentence + safe, capital(part(x.replicas.unowned)) + " are waiting for a new owner."
	case len(x.replicas.silent)+len(x.replicas.older) > 0: // Those servers may not own their keys yet.
		return sentence + safe, x.until()
	}
	return sentence + safe, "The remaining servers are serving clients. " + x.until()
}

// back completes "until ..." for the unresponsive servers.
func (x *exam) back() string {
	if len(x.away) > 1 {
		return "those servers return"
	}
	return "that server returns"
}

// until says how long keys stay under-replicated.
func (x *exam) until() string {
	if size := x.replicas.smallest; size > 0 {
		return capital(DescribeShortSet(size, x.wantedReplicas())) + ". A server that returns or joins needs a full copy of those keys."
	}
	held := x.held()
	if held > 0 && len(x.members) >= x.wantedReplicas() { // otherwise no server can take the missing replicas
		return fmt.Sprintf("Some keys are under-replicated until %s or re-replication starts in %s.", x.back(), about(held))
	}
	if held > 0 || slices.ContainsFunc(x.members, func(p *Process) bool { return p.group() < p.Replicas }) {
		return fmt.Sprintf("Some keys are under-replicated until %s or new servers join.", x.back())
	}
	return "Missing replicas are being rebuilt."
}

// held returns the longest time for which any server still postpones re-replication.
func (x *exam) held() (longest time.Duration) {
	for _, p := range x.members {
		if p.Repair.Held > 0 {
			longest = max(longest, time.Duration(p.Repair.HeldMS)*time.Millisecond)
		}
	}
	return longest
}
