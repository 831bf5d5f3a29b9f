package sim

import (
	"fmt"
	"time"
)

// Step describes one event of a World. The Options.Choose hook receives steps that are still pending. Everywhere else,
// a Step describes an event that has already been executed. A Step contains no pointers.
type Step struct {
	Seq    uint64        // unique number of the event, in order of creation
	At     time.Duration // virtual time at which it ran or is due
	Kind   StepKind
	Method Method // the RPC method, or 0 if the step is not part of an RPC
	From   int    // number of the sending host; equal to To if the step is not part of an RPC
	To     int    // number of the host that executes the step, or Harness
}

// Harness is a special host number for steps that belong to no simulated machine. Those steps belong to the harness,
// which is the code that drives the world.
const Harness = -1

// StepKind is what happens in a step.
type StepKind uint8

// The kinds of step.
const (
	StepTimer    StepKind = iota + 1 // a timer fires (Runtime.AfterFunc)
	StepTask                         // a task starts (Runtime.Go)
	StepWake                         // a task resumes after Sleep, Gather, a critical section or a disk sync
	StepRequest                      // a request arrives
	StepResponse                     // a response or a connection error arrives
	StepTimeout                      // an RPC times out
)

func (k StepKind) String() string {
	return [...]string{"none", "timer", "task", "wake", "request", "response", "timeout", "invalid"}[min(k, StepTimeout+1)]
}

// String formats the step on one line.
func (s Step) String() string {
	if s.Method == 0 {
		return fmt.Sprintf("%v %v at %s", s.At, s.Kind, hostName(s.To))
	}
	return fmt.Sprintf("%v %v %v %s > %s", s.At, s.Method, s.Kind, hostName(s.From), hostName(s.To))
}

func hostName(number int) string {
	if number == Harness {
		return "harness"
	}
	return addrOf(number)
}

// Method identifies an RPC: a method of node.Peers, or the handshake by which servers find a ring.
type Method uint8

// The RPC methods that the simulator distinguishes.
const (
	MethodNeighbors Method = iota + 1
	MethodNotify
	MethodChanged
	MethodRoute
	MethodApply
	MethodFetch
	MethodDigest
	MethodList
	MethodDo
	MethodHello // asks a server whether it has joined a ring
	MethodOutline
	MethodName
	MethodForward
	MethodArrived
	MethodGrant
	MethodSettle
)

// Methods is the length that an array needs in order to hold one element per [Method]. Method values start at 1, so
// element 0 is unused.
const Methods = int(MethodSettle) + 1

// waits reports whether the answer may have to wait for others: for replicas, or for what else the process is storing.
func (m Method) waits() bool { return m == MethodDo || m == MethodGrant || m == MethodSettle }

// waitsForDisk reports whether the answer may have to wait for a sync.
func (m Method) waitsForDisk() bool {
	switch m {
	case MethodApply, MethodFetch, MethodDigest, MethodOutline, MethodName, MethodList:
		return true
	}
	return false
}

func (m Method) String() string {
	return [...]string{
		"none", "neighbors", "notify", "changed", "route", "apply", "fetch", "digest", "list", "do", "hello", "outline", "name", "forward", "arrived",
		"grant", "settle", "invalid",
	}[min(m, MethodSettle+1)]
}
