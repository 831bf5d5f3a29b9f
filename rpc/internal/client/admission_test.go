package client

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

type runsLate struct{ lateness.Unmeasured }

func (runsLate) Grace(string) time.Duration { return time.Second }

// A server that has nothing in flight normally gets a whole DoAll at once.
func TestOnlyALateAndCrowdedProgramHoldsBackAttempts(t *testing.T) {
	crowd := int64(attemptsPerProcessor*runtime.GOMAXPROCS(0) + 1)
	for name, test := range map[string]struct {
		signal  lateness.Signal
		others  int64
		refused bool
	}{
		"punctual crowd": {lateness.Unmeasured{}, crowd, false},
		"late":           {runsLate{}, 0, false},
		"late crowd":     {runsLate{}, crowd, true},
	} {
		raced.Bubble(t, func(t *testing.T) {
			attemptsInFlight.Add(test.others)
			defer attemptsInFlight.Add(-test.others)
			a := attempts{c: &Client{lateness: test.signal}, deadline: time.Now().Add(time.Second)}
			s, patience := &server{admission: newAdmission()}, load.ForOperation(time.Now(), time.Second)
			var err error
			for i := 0; i < maxInFlight && err == nil; i++ {
				_, _, err = a.awaitTurn(t.Context(), s, patience)
			}
			if errors.Is(err, wire.ErrOverloaded) != test.refused {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}

func TestOnlyACrowdDelaysTheFailover(t *testing.T) {
	signal := crowdLateness{runsLate{}}
	if grace := signal.Grace(""); grace != 0 {
		t.Errorf("an idle program got a grace of %v", grace)
	}
	operationsInTurn.Add(maxInFlight + 1)
	defer operationsInTurn.Add(-maxInFlight - 1)
	if signal.Grace("") == 0 {
		t.Error("a crowd got no grace")
	}
}

// A late program keeps few attempts in flight, so its crowd consists mostly of operations that wait.
func TestWaitingOperationsAreACrowd(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		c, err := NewClient(DefaultClientConfig("server:1"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for s := c.servers.pick(nil); ; {
			ticket, ok := s.admission.TryAcquire(load.Program)
			if !ok {
				break
			}
			defer ticket.Cancel()
		}
		ctx, cancel := context.WithCancel(t.Context())
		var waiting sync.WaitGroup
		for range maxInFlight + 1 {
			waiting.Go(func() {
				a := attempts{c: c, start: time.Now(), deadline: time.Now().Add(time.Minute)}
				if _, _, _, err := a.attemptInTurn(ctx, a.start); !errors.Is(err, wire.ErrNotSent) {
					t.Errorf("got %v, want an operation that was never sent", err)
				}
			})
		}
		synctest.Wait()
		signal := crowdLateness{runsLate{}}
		during := signal.Grace("")
		cancel()
		waiting.Wait()
		if after := signal.Grace(""); during == 0 || after != 0 {
			t.Errorf("got a grace of %v while operations waited, and %v afterward", during, after)
		}
	})
}

func TestLateCrowdRefusesWritesThatWouldTimeOut(t *testing.T) {
	const crowd = maxInFlight + 1
	for name, test := range map[string]struct {
		kind              node.Kind
		inFlight, waiting int64
		left              time.Duration
		refused           bool
	}{
		"little time":                {node.OpPut, crowd, 0, time.Second / 4, true},
		"enough time":                {node.OpPut, crowd, 0, time.Second, false},
		"waiting crowd, little time": {node.OpPut, 0, crowd, time.Second / 4, true},
		"waiting crowd, enough time": {node.OpPut, 0, crowd, time.Second, false},
		"no crowd":                   {node.OpPut, 0, 0, time.Second / 4, false},
		"read":                       {node.OpGet, crowd, 0, time.Second / 4, false},
	} {
		raced.Bubble(t, func(t *testing.T) {
			attemptsInFlight.Add(test.inFlight)
			defer attemptsInFlight.Add(-test.inFlight)
			operationsInTurn.Add(test.inFlight + test.waiting)
			defer operationsInTurn.Add(-test.inFlight - test.waiting)
			now := time.Now()
			a := attempts{c: &Client{lateness: runsLate{}, cfg: ClientConfig{Timeout: time.Minute}}, op: node.Op{Kind: test.kind}, start: now.Add(-time.Second), deadline: now.Add(test.left)}
			if got := a.tooLateToWrite(&server{admission: newAdmission()}); got != test.refused {
				t.Errorf("%s: got %v, want %v", name, got, test.refused)
			}
		})
	}
}

// Under lasting overload, only the writes that keep the servers busy go without time for the worst case.
func TestLateCrowdKeepsServersBusy(t *testing.T) {
	for inFlight, refused := range map[int64]bool{maxInFlight: false, maxInFlight + 1: true} {
		raced.Bubble(t, func(t *testing.T) {
			attemptsInFlight.Add(inFlight)
			defer attemptsInFlight.Add(-inFlight)
			operationsInTurn.Add(2 * maxInFlight)
			defer operationsInTurn.Add(-2 * maxInFlight)
			const cost = maxInFlight * load.Program
			s := &server{admission: newAdmission()}
			for range 20 { // they form a queue that outlasts the timeout
				go func() { _, _ = s.admission.Await(t.Context(), cost, cost, load.Patience{}) }() // fails when the test ends
			}
			time.Sleep(3 * time.Second)
			now := time.Now()
			a := attempts{c: &Client{lateness: runsLate{}, cfg: ClientConfig{Timeout: time.Minute}}, op: node.Op{Kind: node.OpPut}, start: now.Add(-time.Second), deadline: now.Add(time.Second)}
			if got := a.tooLateToWrite(s); got != refused {
				t.Errorf("with %d attempts in flight: got %v, want %v", inFlight, got, refused)
			}
		})
	}
}

// The refusal of a late write waits while many others are returning, but no longer than its caller.
func TestRefusalsOfALateCrowdTakeTurns(t *testing.T) {
	const left, during = 400 * time.Millisecond, 300 * time.Millisecond
	defer func(usual chan struct{}) { refusing = usual }(refusing)
	for name, test := range map[string]struct {
		others int // refusals that are returning
		event  func(c *Client, cancel context.CancelFunc)
		want   time.Duration
	}{
		"no other refusal":    {},
		"the other returns":   {1, func(*Client, context.CancelFunc) { <-refusing }, during},
		"the other stays":     {others: 1, want: left},
		"the caller gives up": {1, func(_ *Client, cancel context.CancelFunc) { cancel() }, during},
		"the client closes":   {1, func(c *Client, _ context.CancelFunc) { c.Close() }, during},
	} {
		raced.Bubble(t, func(t *testing.T) {
			refusing = make(chan struct{}, 1) // time passes in a bubble only while goroutines wait for its own channels
			for range test.others {
				refusing <- struct{}{}
			}
			operationsInTurn.Add(maxInFlight)
			defer operationsInTurn.Add(-maxInFlight)
			c, err := NewClient(DefaultClientConfig("127.0.0.1:1"))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			c.lateness = runsLate{}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if test.event != nil {
				time.AfterFunc(during, func() { test.event(c, cancel) })
			}
			now := time.Now()
			a := attempts{c: c, op: node.Op{Kind: node.OpPut}, start: now.Add(-time.Second), deadline: now.Add(left)}
			_, _, _, err = a.attemptInTurn(ctx, now)
			if took := time.Since(now); !errors.Is(err, wire.ErrOverloaded) || took != test.want {
				t.Errorf("%s: got %v after %v, want a refusal after %v", name, err, took, test.want)
			}
			if len(refusing) > test.others {
				t.Errorf("%s: the refusal has kept its turn", name)
			}
		})
	}
}

// A goroutine that waits for a response runs many times while a crowd is being refused.
func TestRefusalsLetOthersRun(t *testing.T) {
	const crowd, turns = 1000, 4
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer func(usual chan struct{}) { refusing = usual }(refusing)
	raced.Bubble(t, func(t *testing.T) {
		refusing = make(chan struct{}, turns)
		for range turns {
			refusing <- struct{}{}
		}
		var waiting atomic.Int64
		waiting.Store(crowd)
		for range crowd {
			go func() {
				a := attempts{c: &Client{ctx: t.Context()}, start: time.Now().Add(-time.Hour), deadline: time.Now().Add(time.Minute)}
				a.delayRefusal(t.Context())
				waiting.Add(-1)
			}()
		}
		synctest.Wait()
		for range turns {
			<-refusing
		}
		runs := 0
		for ; waiting.Load() > 0; runs++ {
			runtime.Gosched()
		}
		if runs < crowd/turns/2 {
			t.Errorf("another goroutine ran %d times during %d refusals, want about %d", runs, crowd, crowd/turns)
		}
	})
}
