package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// These tests spell out single incidents, on the drill's servers.

func (d *drill) wantExit(want int, m *machine, args ...string) string {
	d.t.Helper()
	exit, out, errs := d.chord(append(args, "--server", m.addr)...)
	if exit != want {
		d.t.Fatalf("chord %q: got exit code %d, want %d\n%s%s", args, exit, want, out, errs)
	}
	return out + errs
}

// wantFinding checks the severity of a finding. doctor.OK means that there must be no such finding.
func (d *drill) wantFinding(m *machine, id string, want doctor.Severity) {
	d.t.Helper()
	r, got := d.doctor(m), doctor.OK
	if i := slices.IndexFunc(r.Findings, func(f doctor.Finding) bool { return f.ID == id }); i >= 0 {
		got = r.Findings[i].Severity
	}
	if got != want || r.Sentence == "" {
		d.t.Fatalf("%s at %v: got %s, want %s: %+v", id, m, got, want, r)
	}
}

// strand leaves only the first machine, whose server has restarted.
func (d *drill) strand() *machine {
	d.crash(d.machines...)
	for _, m := range d.machines[1:] {
		d.destroy(m)
	}
	d.start(d.machines[0])
	time.Sleep(15 * time.Second)
	return d.machines[0]
}

// One run of chord recover brings back the keys of a survivor that has restarted, also if replacements are waiting.
func TestRecoverRestartedSurvivor(t *testing.T) {
	for _, c := range []struct{ servers, replacements int }{{3, 0}, {3, 2}, {2, 0}, {5, 0}}[:testtier.Pick(1, 4)] {
		memnet.Run(t, fmt.Sprint(c), func(t *testing.T) {
			d := newDrill(t, 1)
			d.build(c.servers, true)
			last := d.strand()
			for range c.replacements {
				d.start(d.newMachine())
			}
			wantContains(t, d.wantExit(cli.ExitUnhealthy, last, "doctor"), "Quorum lost: all keys", "chord recover --server "+last.addr)
			d.wantExit(cli.ExitOK, last, "recover")
			d.checkService()
			d.restart(last) // it must not wait for the lost servers again
			time.Sleep(20 * time.Second)
			d.checkService()
		})
	}
}

// A recovery gives nothing up if another server returns before the survivor has resumed.
func TestRecoverYieldsToReturningServer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.build(2, true)
		d.crash(d.machines...)
		joinFailed := make(chan struct{})
		d.machines[0].outside = func(error) {
			select {
			case joinFailed <- struct{}{}:
			default:
			}
		}
		d.start(d.machines[0])
		time.Sleep(time.Minute)
		<-joinFailed // the next attempt is seconds away, so the request arrives before the survivor finds the other server
		d.start(d.machines[1])
		admin, conn, err := dialAdmin(d.machines[0].addr, nil) // the command might refuse before the server can
		d.must(err)
		defer conn.Close()
		_, err = admin.Recover(t.Context(), new(chordv1.RecoverRequest))
		wantContains(t, fmt.Sprint(err), "has found another server")
		time.Sleep(20 * time.Second)
		d.wantFinding(d.machines[0], "forced", doctor.OK)
		d.checkService()
	})
}

// A forced election lists a server once, although it knows the server by its old and by its new address.
func TestRecoverWithMovedSurvivor(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.configure = func(c *host.Config) { c.Replicas = 4 }
		d.build(4, true)
		d.crash(d.machines...)
		d.machines[0].addr = d.newAddr()
		d.destroy(d.machines[2])
		d.destroy(d.machines[3])
		d.startAny(d.machines)
		time.Sleep(20 * time.Second)
		d.wantExit(cli.ExitOK, d.machines[1], "recover")
		d.checkService()
	})
}

// An election that fails for lack of space is retried after a pause. Without one, the elections sync the disk
// in a tight loop, which can also stop virtual time.
func TestFullReplicaCausesNoElectionStorm(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 154)
		d.build(3, false)
		d.fillDisk(d.machines[2])
		time.Sleep(2 * time.Second)
		d.write(drillKeys / 4)
		syncs := func() int { return int(d.machines[1].records.Metrics().WALSyncs.Count) }
		before := syncs()
		d.crash(d.machines[0])
		time.Sleep(10 * time.Second)
		if got := syncs() - before; got > 500 { // about 125 are normal
			t.Fatalf("the candidate has synced its disk %d times in 10 s", got)
		}
		d.operate()
	})
}

// A loss is reported until it is acknowledged, whatever happens to the server that has recorded it.
func TestPastLoss(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.build(2, true)
		d.wantExit(cli.ExitPrecondition, d.machines[0], "recover", "--acknowledge-loss")
		first := d.strand()
		d.wantExit(cli.ExitOK, first, "recover")
		d.crash(first)
		time.Sleep(48 * time.Hour)
		d.start(first)
		second, third := d.newMachine(), d.newMachine()
		d.startAny(d.machines)
		time.Sleep(40 * time.Second)
		d.crash(first)
		time.Sleep(3 * time.Second)
		d.wantFinding(second, "forced", doctor.Soon)
		d.wantExit(cli.ExitOK, second, "doctor")

		d.wantExit(cli.ExitOK, second, "recover", "--acknowledge-loss")
		d.wantFinding(third, "forced", doctor.OK)
		d.restart(second)
		d.restart(third)
		d.start(first) // it has missed the acknowledgement
		time.Sleep(15 * time.Second)
		d.wantFinding(first, "forced", doctor.OK)
	})
}

func TestCacheNeedsNoAcknowledgement(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.configure = func(c *host.Config) { c.ForgetDead = 5 * time.Second }
		d.build(2, true)
		d.crash(d.machines[1])
		time.Sleep(15 * time.Second)
		d.wantFinding(d.machines[0], "forced", doctor.Note)

		d.configure = nil // the flag was a mistake
		d.restart(d.machines[0])
		d.wantFinding(d.machines[0], "forced", doctor.Soon)

		d.shutDown(d.machines[0])
		for _, name := range []string{"losses.json", "losses.json.mirror"} {
			d.must(os.WriteFile(filepath.Join(d.machines[0].data, name), []byte("corrupt"), 0o600))
		}
		d.start(d.machines[0])
		d.wantFinding(d.machines[0], "forced", doctor.Soon)
	})
}

// A rolling restart can change --replicas, and the ring is not healthy before the last server has the new value.
func TestRollingChangeOfReplicas(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.build(3, true)
		for _, flag := range []string{"--replicas 1", ""} {
			for i, m := range d.machines {
				m.wrongFlag = flag
				d.restart(m)
				time.Sleep(15 * time.Second)
				if i < 2 {
					d.wantFinding(m, "settings", doctor.Soon)
					d.wantFinding(m, "few-copies", doctor.Soon)
				}
			}
			if steps, healthy := d.examine(); !healthy {
				t.Fatal(describeAdvice(steps))
			}
			d.checkService()
		}
	})
}

// Both rings report a server that has returned with an empty disk and without --join, for as long as that lasts.
func TestSecondRing(t *testing.T) {
	testtier.FullOnly(t)
	for _, c := range []struct {
		servers  int
		gossip   string
		down, up time.Duration
	}{{2, "", 0, 20 * time.Second}, {5, "", 3 * time.Minute, 7 * time.Minute}, {4, host.Off, time.Minute, 7 * time.Minute}}[:testtier.Pick(1, 3)] {
		memnet.Run(t, fmt.Sprint(c.servers), func(t *testing.T) {
			d := newDrill(t, 1)
			d.configure = func(cfg *host.Config) { cfg.Gossip = c.gossip }
			d.build(c.servers, false)
			d.loseDisk(d.machines[0])
			time.Sleep(c.down)
			d.start(d.machines[0])
			time.Sleep(c.up)
			for _, m := range d.machines {
				d.wantFinding(m, "other-ring", doctor.Soon)
			}
			d.operate()
		})
	}
}

// The second ring keeps its finding although the original ring's server has called only once, and has then exited.
func TestSecondRingOutlastsItsCaller(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.build(2, false)
		d.crash(d.machines...)
		d.loseDisk(d.machines[0])
		d.startAny(d.machines)
		time.Sleep(6 * time.Minute)
		d.wantFinding(d.machines[0], "other-ring", doctor.Soon)
	})
}
