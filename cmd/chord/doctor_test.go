package main

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/doctor"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// ofThree has three processes that know one another by gossip, and returns what the second says.
func (f *fakeRing) ofThree() *chordv1.StatusResponse {
	f.seen = map[string]*chordv1.ObserveResponse{}
	var all []*chordv1.ObserveResponse
	for i := range 3 {
		process := make([]byte, 16)
		process[0] = byte(i + 1)
		s := &chordv1.StatusResponse{
			Process: process, Addr: fmt.Sprintf("127.0.0.1:74%d0", i), Version: "v1", Ready: true, Replicas: 3, WriteQuorum: 2, ReadQuorum: 2,
			Gossip: &chordv1.GossipStatus{Zones: []*chordv1.ZoneCount{{Members: 3}}}, Repair: &chordv1.RepairStatus{},
		}
		f.seen[s.Addr] = &chordv1.ObserveResponse{Status: s, Group: 3}
		all = append(all, f.seen[s.Addr])
	}
	for _, a := range all[1:] {
		all[0].Known = append(all[0].Known, &chordv1.Acquaintance{Process: a.Status.Process, Addr: a.Status.Addr, State: string(doctor.Alive)})
	}
	return all[1].Status
}

// What an operator is told of an answer that cannot be right.
func TestDoctorWrongAnswer(t *testing.T) {
	w := newWorld()
	w.ring.ofThree().Check = &chordv1.CheckStatus{
		Answers: 41_203, Wrong: 1, Latest: []*chordv1.WrongAnswer{{Addr: "127.0.0.1:7420", Rule: "back", File: "/var/lib/chord/wrong/5f3a.history"}},
	}
	code := w.chord(t, "doctor")
	want := `127.0.0.1:7420 served a stale read. The key's history is saved in /var/lib/chord/wrong/5f3a.history on 127.0.0.1:7410.

now   127.0.0.1:7420 served a stale read
      the key's history is saved in /var/lib/chord/wrong/5f3a.history on 127.0.0.1:7410
      - on 127.0.0.1: if it happens again, stop this server: it returned all the wrong responses, and other servers can serve its keys
      - on 127.0.0.1: move the file to clear this finding, and attach it to a bug report; to view the history, run chordsim replay on the file
      https://github.com/chordkv/chord/blob/main/docs/operations.md#wrong-answers
`
	if got := w.out.String(); code != cli.ExitUnhealthy || got != want {
		t.Errorf("exit code %d:\n%s\nwant 9:\n%s", code, got, want)
	}
}

func TestDoctor(t *testing.T) {
	w := newWorld()
	second := w.ring.ofThree()
	if code := w.chord(t, "doctor"); code != cli.ExitOK || w.out.String() != "The ring is healthy. 3 servers, 3 replicas of each key.\n" {
		t.Errorf("exit code %d: %s", code, w.out.String())
	}

	second.Check = &chordv1.CheckStatus{Answers: 41_203}
	if code, want := w.chord(t, "doctor"), "The ring is healthy. 3 servers, 3 replicas of each key. 41 thousand responses checked for consistency, none wrong.\n"; code != cli.ExitOK || w.out.String() != want {
		t.Errorf("exit code %d: %s", code, w.out.String())
	}

	second.Draining = true // which can wait
	if code := w.chord(t, "doctor"); code != cli.ExitOK {
		t.Errorf("exit code %d for a note, want 0", code)
	}

	second.Draining, second.StoreError = false, "no space left in the store"
	code := w.chord(t, "doctor")
	want := `127.0.0.1:7410 is out of space. No space left in the store; other servers handle its writes while they have space.

now   127.0.0.1:7410 is out of space
      no space left in the store; other servers handle its writes while they have space
      - on 127.0.0.1: free up space on the data disk, or add a server on another machine
      https://github.com/chordkv/chord/blob/main/docs/operations.md#full-disk
`
	if got := w.out.String(); code != cli.ExitUnhealthy || got != want {
		t.Errorf("exit code %d:\n%s\nwant 9:\n%s", code, got, want)
	}

	code = w.chord(t, "doctor", "-o", "json")
	var report doctor.Report
	if err := json.Unmarshal(w.out.Bytes(), &report); err != nil {
		t.Fatal(err)
	}
	if code != cli.ExitUnhealthy || report.Severity != doctor.Now || len(report.Findings) != 1 || report.Findings[0].ID != "store-refuses" {
		t.Errorf("exit code %d: %+v", code, report)
	}
}
