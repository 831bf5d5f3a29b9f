package client

import (
	"errors"
	"runtime"
	"testing"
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
	attemptsInFlight.Add(maxInFlight + 1)
	defer attemptsInFlight.Add(-maxInFlight - 1)
	if signal.Grace("") == 0 {
		t.Error("a crowd got no grace")
	}
}

func TestLateCrowdRefusesWritesThatWouldTimeOut(t *testing.T) {
	for name, test := range map[string]struct {
		kind    node.Kind
		others  int64
		left    time.Duration
		refused bool
	}{
		"little time": {node.OpPut, maxInFlight + 1, time.Second / 4, true},
		"enough time": {node.OpPut, maxInFlight + 1, time.Second, false},
		"no crowd":    {node.OpPut, 0, time.Second / 4, false},
		"read":        {node.OpGet, maxInFlight + 1, time.Second / 4, false},
	} {
		attemptsInFlight.Add(test.others)
		now := time.Now()
		a := attempts{c: &Client{lateness: runsLate{}, cfg: ClientConfig{Timeout: time.Minute}}, op: node.Op{Kind: test.kind}, start: now.Add(-time.Second), deadline: now.Add(test.left)}
		if got := a.tooLateToWrite(&server{admission: newAdmission()}); got != test.refused {
			t.Errorf("%s: got %v, want %v", name, got, test.refused)
		}
		attemptsInFlight.Add(-test.others)
	}
}
