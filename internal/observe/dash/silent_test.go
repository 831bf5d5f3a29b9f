package dash

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/rpc/access"
)

func TestFailureHasTimeOnlyIfKnown(t *testing.T) {
	now := doctor.TimeOf(time.Now())
	for name, c := range map[string]struct {
		p             doctor.Process
		gossip, known bool
	}{
		"named by another server": {doctor.Process{State: doctor.Unknown}, false, false},
		"forgotten by gossip":     {doctor.Process{State: doctor.Unknown}, true, false},
		"seen long ago":           {doctor.Process{State: doctor.Alive, Seen: 1}, false, false},
		"just seen":               {doctor.Process{State: doctor.Alive, Seen: now}, false, true},
		"alive in gossip":         {doctor.Process{State: doctor.Alive}, true, true},
		"dead in gossip":          {doctor.Process{State: doctor.Dead, Since: now - 1000}, true, true},
	} {
		c.p.Addr = "b:1"
		silent(&c.p, errors.New("connection refused"), nobody, c.gossip)
		member := doctor.Process{Addr: "a:1", State: doctor.Alive, Seen: now, Ready: true, Replicas: 3}
		findings := doctor.Examine(doctor.View{At: now, Processes: []doctor.Process{member, c.p}}).Findings
		i := slices.IndexFunc(findings, func(f doctor.Finding) bool { return f.What == "b:1 is not responding" })
		if i < 0 || (findings[i].Since != 0) != c.known {
			t.Errorf("%s: got %+v, want a failure whose time is known: %v", name, findings, c.known)
		}
	}
}

func TestReplacedSecretIsNoted(t *testing.T) {
	var p doctor.Process
	silent(&p, fmt.Errorf("observe: %w", &access.OtherRingError{Replaced: time.UnixMilli(5000)}), talking, false)
	if p.SecretReplaced != 5000 {
		t.Errorf("got the time %d, want 5000", p.SecretReplaced)
	}
	if silent(&p, errors.New("connection refused"), nobody, false); p.SecretReplaced != 0 {
		t.Error("the note has outlived its error")
	}
}
