package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/doctor"
)

// The drill's operator acts only on the text and the commands that chord doctor prints. The operator knows the
// machines: which ones are running, destroyed or moved, which have lost a disk, and what the flags should be. The
// operator knows nothing about keys, replicas or elections.

const (
	healthySentence = "The ring is healthy."
	// drillPatience is how long the operator may need.
	drillPatience = 6 * time.Minute
	// noticeSecondRing is how long two rings may run side by side before both must report that.
	noticeSecondRing = 2 * time.Minute
)

// advice is one step of a finding.
type advice struct {
	doctor.Finding
	doctor.Step
	from  *machine // the server that chord doctor was run against
	match []string // of a remedy's pattern
}

// remedies lists all advice that the operator understands; other advice fails the test. A function returns false if
// there is nothing to do, for example because the condition in the text does not hold.
var remedies = []struct {
	pattern string
	follow  func(*drill, advice) bool
}{
	{`^start the server( if it is not running|$)`, func(d *drill, a advice) bool { return d.startAny(d.named(a.Addr)) }},
	{`^start (127\S+)`, func(d *drill, a advice) bool { return d.startAny(d.named(a.match[1])) }},
	{`and then start (the server|127\S+)$`, func(d *drill, a advice) bool { return d.startAny(d.named(a.Addr + " " + a.match[1])) }},
	{`^start any of these servers`, func(d *drill, a advice) bool { return d.startAny(d.named(a.Why)) }},
	{`^start (any servers that are down|every server that belonged)`, func(d *drill, _ advice) bool { return d.startAny(d.machines) }},
	{`^if the finding persists, check the network and whether the server is running`, func(d *drill, a advice) bool { return d.startAny(d.named(a.Addr)) }},
	{`^start \w+ more servers? with --join`, (*drill).addServer},
	{`^if the server is permanently lost, start one more server`, func(d *drill, a advice) bool { return d.lost(a.Addr) && d.addServer(a) }},
	{`^if th\w+ server is permanently lost, re-replicate`, func(d *drill, a advice) bool { return d.lost(a.Addr) && d.runCommand(a) }},
	{`^only if the missing servers are permanently lost`, func(d *drill, a advice) bool {
		missing, _, _ := strings.Cut(a.Why, ";")
		return d.lost(missing) && d.runCommand(a)
	}},
	{`^if the other servers have new addresses, restart (\S+) with`, (*drill).updateJoin},
	{`^(continue with the best surviving copy|then acknowledge the loss|then discard them|run a repair now)`, (*drill).runCommand},
	{`^raise the server's CPU limit`, func(*drill, advice) bool { return false }}, // the drill limits no CPU
	{`^export the records if you need them`, (*drill).exportSetAside},
	{`^free up space on the data disk, so that (\S+)`, func(d *drill, a advice) bool { return d.named(a.match[1])[0].full.Swap(false) }},
	{`^free up space on the data disk`, func(d *drill, a advice) bool { return d.named(a.Addr)[0].full.Swap(false) }},
	{`^(?:restart the servers that have the wrong|give all servers the same) (--[a-z-]+)`, (*drill).correctFlag},
	{`^otherwise restart the server to clear this finding, once all replicas are in sync`, func(d *drill, a advice) bool {
		return d.restartIfInSync(d.named(a.Addr)[0])
	}},
	{`^if a server has lost its data directory and created a second ring`, (*drill).dissolveSecondRing},
	{`if it was interrupted, run it again with the same input`, (*drill).restoreAgain},

	// The network is intact, the disks fail only once, and lost keys have no other source.
	{`^(wait|check|read|repair the network|if no copy makes progress|if it happens again, replace the disk)`, nil},
	{`^(fix the cause of the error|write the affected keys again|if the rings are meant to be separate|a machine that does not respond)`, nil},
	{`is running, but is partitioned from the other servers or has lost its data`, nil},
	{`^if the intact data directory of \S+ still exists`, nil},
}

// operate follows chord doctor's advice until every running server says that the ring is healthy.
func (d *drill) operate() {
	var said string
	pause := 2 * time.Second
	for deadline := time.Now().Add(drillPatience); time.Now().Before(deadline); time.Sleep(pause) {
		if len(d.members()) == 0 && d.startAny(d.machines) { // chord doctor needs a server of the ring
			d.logf("OPERATOR: starts the servers")
			continue
		}
		steps, healthy := d.examine()
		if healthy {
			return
		}
		if text := describeAdvice(steps); text != said {
			d.logf("doctor:%s", text)
			said = text
		}
		pause = min(2*pause, 20*time.Second)
		for _, a := range steps {
			if d.follow(a) {
				d.logf("OPERATOR: has followed %q %s", a.Text, a.Addr)
				pause = 4 * time.Second
				break
			}
		}
	}
	d.t.Fatalf("the advice has not led to a healthy ring in %v:%s", drillPatience, said)
}

func describeAdvice(steps []advice) (text string) {
	for _, a := range steps {
		if line := fmt.Sprintf("\n\t%s: %s: %s", a.ID, a.What, a.Why); !strings.Contains(text, line) {
			text += line
		}
	}
	return text
}

func (d *drill) follow(a advice) (acted bool) {
	for _, r := range remedies {
		if a.match = regexp.MustCompile(r.pattern).FindStringSubmatch(a.Text); a.match != nil {
			return r.follow != nil && r.follow(d, a)
		}
	}
	d.t.Fatalf("the operator cannot follow the advice %q for %q", a.Text, a.What)
	return false
}

// examine runs chord doctor against every running server, and verifies any claim that the ring is healthy.
func (d *drill) examine() (steps []advice, healthy bool) {
	time.Sleep(100 * time.Millisecond) // a write is acknowledged while it is still in flight to its last replica
	running := d.where((*machine).running)
	healthy = len(running) > 0
	scrubbed, checked := false, false
	for _, m := range running {
		r := d.doctor(m)
		if r.Sentence == healthySentence && !scrubbed && !d.inSecondRing(m) { // no server knows of corruption that it has not read
			d.scrub()
			r, scrubbed = d.doctor(m), true
		}
		for _, f := range r.Findings {
			for i, k := range d.keys {
				d.keys[i].reported = k.reported || k.destroyed && strings.Contains(f.What, "lost writes")
			}
			for _, s := range f.Do {
				steps = append(steps, advice{Finding: f, Step: s, from: m})
			}
		}
		setAside := slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool { return f.ID == "set-aside" })
		healthy = healthy && !setAside // the operator follows that note too
		switch {
		case r.Sentence != healthySentence:
			healthy = false
		case d.inSecondRing(m):
			healthy = false
			late := func(m *machine) bool { return time.Since(m.started) > noticeSecondRing }
			if late(m) && slices.ContainsFunc(d.members(), late) {
				d.t.Fatalf(`"healthy", but %v serves a second ring`, m)
			}
		case !checked:
			d.logf("doctor at %v: %s %s", m, r.Sentence, r.Detail)
			d.checkHealthy(d.members())
			checked = true
		}
	}
	return steps, healthy
}

// doctor returns an empty report if the server does not respond.
func (d *drill) doctor(m *machine) (r doctor.Report) {
	exit, out, errs := d.chord("doctor", "-o", "json", "--server", m.addr)
	if exit != cli.ExitOK && exit != cli.ExitUnhealthy {
		d.logf("doctor at %v: exit code %d: %s%s", m, exit, out, errs)
		return r
	}
	d.must(json.Unmarshal([]byte(out), &r))
	if (exit == cli.ExitUnhealthy) != (r.Severity == doctor.Now) {
		d.t.Fatalf("exit code %d with severity %s", exit, r.Severity)
	}
	return r
}

// named returns the machines whose current or former address is in the text.
func (d *drill) named(text string) []*machine {
	in := func(addr string) bool { return strings.Contains(text, addr) }
	return slices.DeleteFunc(slices.Clone(d.machines), func(m *machine) bool { return !in(m.addr) && !slices.ContainsFunc(m.former, in) })
}

// lost reports whether all servers in the text have lost their data.
func (d *drill) lost(text string) bool {
	return !slices.ContainsFunc(d.named(text), func(m *machine) bool { return !m.lostData })
}

func (d *drill) startAny(machines []*machine) (started bool) {
	for _, m := range machines {
		if !m.destroyed && !m.running() {
			d.start(m)
			started = started || m.running()
		}
	}
	return started
}

func (d *drill) addServer(advice) bool {
	const most = 6 // so that advice which does not help ends as a failure, and not as a huge ring
	if len(d.where(func(*machine) bool { return true })) >= most {
		return false
	}
	d.start(d.newMachine())
	return true
}

var shellLoop = regexp.MustCompile(`^for p in (.*); do (.*) "\$p"; done$`)

// runCommand runs the step's command, and reports whether it has succeeded.
func (d *drill) runCommand(a advice) (ok bool) {
	lines := []string{a.Command}
	if loop := shellLoop.FindStringSubmatch(a.Command); loop != nil {
		lines = nil
		for addr := range strings.FieldsSeq(loop[1]) {
			lines = append(lines, loop[2]+" "+addr)
		}
	}
	for _, line := range lines {
		args, isChord := strings.CutPrefix(line, "chord ")
		if !isChord {
			d.t.Fatalf("the operator cannot run %q for %q", line, a.Text)
		}
		exit, out, errs := d.chord(strings.Fields(args)...)
		d.logf("%s: exit code %d: %.600s", line, exit, strings.Join(strings.Fields(errs+out), " "))
		ok = ok || exit == cli.ExitOK
	}
	return ok
}

// exportSetAside returns false, so that the operator continues with the finding's next step.
func (d *drill) exportSetAside(a advice) bool {
	if !d.runCommand(a) {
		d.t.Fatal("the records that were set aside cannot be exported")
	}
	d.must(os.Remove(strings.Fields(a.Command)[2])) // a later export has the same name
	return false
}

func (d *drill) updateJoin(a advice) bool {
	m := d.named(a.match[1])[0]
	if slices.Equal(m.join, d.config(m).Join) {
		return false
	}
	d.restart(m)
	return true
}

func (d *drill) correctFlag(a advice) bool {
	for _, m := range d.named(a.Why) {
		if m.running() && strings.HasPrefix(m.wrongFlag, a.match[1]+" ") {
			m.wrongFlag = ""
			d.restart(m)
			return true
		}
	}
	return false
}

func (d *drill) restartIfInSync(m *machine) bool {
	for _, other := range d.members() {
		if exit, _, _ := d.chord("status", "--check", "--server", other.addr); exit != cli.ExitOK {
			return false
		}
	}
	d.restart(m)
	return true
}

func (d *drill) dissolveSecondRing(advice) bool {
	second := d.where(func(m *machine) bool {
		// With --join, a server of the second ring exits, and its error names the ring that it has found.
		return d.inSecondRing(m) || !m.running() && strings.Contains(fmt.Sprint(m.exit), "belongs to cluster "+d.cluster.String())
	})
	for _, m := range second {
		d.shutDown(m)
		m.data, m.noJoin = d.newDir(), false
	}
	return d.startAny(second)
}

func (d *drill) restoreAgain(a advice) bool {
	if d.snapshot == nil || !d.restore(a.from, d.snapshot) {
		return false
	}
	d.snapshot = nil
	return true
}
