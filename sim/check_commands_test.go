package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// commandHistory feeds invented replies to the checks of Redis commands.
type commandHistory struct {
	t *testing.T
	r *runner
}

func newCommandHistory(t *testing.T) *commandHistory {
	s := DefaultScenario()
	s.Nodes, s.Placement, s.Checks.Data, s.Workload = 3, "slot", true, []Workload{{Op: OpQueue}}
	r, err := newRunner(s, Observer{})
	if err != nil {
		t.Fatal(err)
	}
	r.checker.w = r.w
	t.Cleanup(func() { _ = r.w.Close() }) // the error is the violation, if any
	return &commandHistory{t, r}
}

// begin starts a command one second after the previous event.
func (h *commandHistory) begin(outcome Outcome) *command {
	h.r.w.now += time.Second
	h.r.ops++
	return &command{Operation: &Operation{Number: h.r.ops, Begin: h.r.w.now, Outcome: outcome}, all: h.r.commands}
}

func (h *commandHistory) expect(check string) {
	h.t.Helper()
	if v := h.r.checker.found; v == nil && check != "" || v != nil && v.Check != check {
		h.t.Errorf("got %v, want a violation of %q", v, check)
	}
}

// Each step of a history is an action and the elements that it concerns, one letter each. A question mark means that
// the client does not learn the outcome, and an exclamation mark means that the command is refused.
func TestQueueCheck(t *testing.T) {
	for _, c := range []struct{ history, check string }{
		{"push:ab push:c read:abc pop:a read:bc drain:bc read:", ""},
		{"push?:a push:b read:ba", ""},
		{"push?:a push:b read:b read:ba", ""},
		{"push:ab pop?:a read:b", ""},
		{"push:a read:", CheckQueue},
		{"push:a drain:", CheckQueue},
		{"push:a push:b pop:b", CheckQueue},
		{"push:ab pop:b", CheckQueue},
		{"push:a push:b read:ba", CheckQueue},
		{"push:a pop:a pop:a", CheckQueue},
		{"push:a pop:a read:a", CheckQueue},
		{"push:a read:aa", CheckQueue},
		{"push?:a push?:b read:ab read:ba", CheckQueue},
		{"push:a push:b pop?:a,b read:", CheckQueue},
		{"push:ab read:a", CheckAtomic},
		{"push!:a read:a", CheckRefused},
		{"read:a", CheckValue},
	} {
		t.Run(c.history, func(t *testing.T) {
			h := newCommandHistory(t)
			q := newRedisQueue(h.r.commands, "queue")
			for step := range strings.FieldsSeq(c.history) {
				h.queueStep(q, step)
			}
			q.audit()
			h.expect(c.check)
		})
	}
}

func (h *commandHistory) queueStep(q *redisQueue, step string) {
	action, letters, _ := strings.Cut(step, ":")
	values := func(letters string) (list []any) {
		for _, letter := range letters {
			list = append(list, string(letter))
		}
		return list
	}
	switch action {
	case "push", "push?", "push!":
		c := h.begin(map[string]Outcome{"push": Done, "push?": Unknown, "push!": Failed}[action])
		if first := q.offer(c, values(letters)); c.Outcome == Done {
			q.pushed(first)
		}
	case "pop", "drain":
		c := h.begin(Done)
		q.popped(c, q.lookUp(c, values(letters)), action == "drain")
	case "pop?": // with one run for each element
		c := h.begin(Unknown)
		q.expectPop(c)
		h.r.commands.writers[c.Number] = c
		for letter := range strings.SplitSeq(letters, ",") {
			c.runs = append(c.runs, &programRun{reply: wrote("*1\r\n$1\r\n" + letter + "\r\n")})
		}
	default:
		c := h.begin(Done)
		q.saw(c, q.lookUp(c, values(letters)), true)
	}
}

// wrote returns the result of a program with one step that has changed a key.
func wrote(resp string) node.Reply {
	return node.Reply{Value: append(append([]byte{1, 1, 0, 0, 0, byte(len(resp))}, resp...), 0, 0, 0), Wrote: true}
}

func TestSequenceCheck(t *testing.T) {
	for _, c := range []struct{ history, check string }{
		{"incr:1 read:1 incr:2", ""},
		{"incr:1 incr?:2 read:1 incr:3", ""},
		{"incr:1 put:0 read:3000000000 incr:3000000001", ""},
		{"put?:0 put:0 read:2000000000", ""},
		{"incr:1 incr:1", CheckCount},
		{"incr:1 read:0", CheckStale},
		{"incr?:1 read:1 read:0", CheckStale},
		{"put:0 read:0", CheckStale},
		{"incr:1 incr:3", CheckOnce},
		{"incr?:1,2 read:2", CheckOnce},
		{"put!:0 read:2000000000", CheckRefused},
		{"read:7000000000", CheckValue},
	} {
		t.Run(c.history, func(t *testing.T) {
			h := newCommandHistory(t)
			s := newSequence(h.r.commands, "count")
			for step := range strings.FieldsSeq(c.history) {
				h.sequenceStep(s, step)
			}
			s.audit()
			h.expect(c.check)
		})
	}
}

// sequenceStep is like queueStep. The put in step i of a history stores (i+1) * epochSize, counting steps from 1.
func (h *commandHistory) sequenceStep(s *sequence, step string) {
	action, numbers, _ := strings.Cut(step, ":")
	n, _ := strconv.ParseInt(numbers, 10, 64) // a list is parsed below
	switch action {
	case "incr":
		s.drew(h.begin(Done), s.highest, n)
	case "incr?":
		c := h.begin(Unknown)
		s.expectIncrement(c)
		h.r.commands.writers[c.Number] = c
		for number := range strings.SplitSeq(numbers, ",") {
			c.runs = append(c.runs, &programRun{reply: wrote(":" + number + "\r\n")})
		}
	case "put", "put?", "put!":
		c := h.begin(map[string]Outcome{"put": Done, "put?": Unknown, "put!": Failed}[action])
		if first := s.beginEpoch(c); c.Outcome == Done {
			s.saw(c, 0, first)
		}
	default:
		s.saw(h.begin(Done), s.highest, n)
	}
}
