package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

func TestUpgradePeersFromLastRelease(t *testing.T) { testUpgradePeers(t, lastRelease) }

func TestUpgradePeersFromSecondOfFormat9(t *testing.T) { testUpgradePeers(t, secondOfFormat9) }

// testUpgradePeers upgrades a peer-to-peer ring one peer at a time, while clients write and delete. The mixed ring goes
// through silent peers, handoffs, forced elections and a downgrade. The upgraded ring then turns --work-offline on.
func testUpgradePeers(t *testing.T, commit string) {
	fullTier(t)
	was := chorddOf(t, commit)
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " peers"), func(t *testing.T) {
			t.Parallel()
			upgradePeers(startPeerUpgrade(t, was, size), was)
		})
	}
}

func upgradePeers(u *peerUpgrade, was string) {
	half := len(u.ring) / 2
	upgraded, old := u.ring[0], u.ring[len(u.ring)-1]
	for _, d := range u.ring[:half] {
		u.restart(d, "")
	}
	mixed := []string{"mixed"}
	u.audit(mixed...)
	for _, d := range []*chordd{old, upgraded} {
		u.silence(d)
		u.audit(mixed...)
	}
	for _, d := range []*chordd{old, upgraded} {
		u.restart(d, d.program)
	}
	u.audit(mixed...)

	// Commit b9519aa5 confirms no replay, so a possible loss can stay until it is acknowledged.
	afterLoss := []string{"mixed", "forced", "set-aside"}
	for _, survivors := range [][]*chordd{u.ring[:half], u.ring[half+1:]} {
		u.continueWith(survivors)
		u.audit(afterLoss...)
	}
	u.restart(upgraded, was)
	u.audit(afterLoss...)
	for _, d := range u.ring {
		if d.program == was {
			u.restart(d, "")
		}
	}
	u.audit("forced", "set-aside")
	if out := chord(u.t, upgraded.operate("recover", "--acknowledge-loss", "--yes")...); out.code != cli.ExitOK && out.code != cli.ExitPrecondition {
		u.t.Fatalf("acknowledging the remaining losses: %+v", out)
	}

	for _, d := range u.ring {
		d.args = append(d.args, "--work-offline")
		u.restart(d, "")
	}
	u.audit("set-aside")
	u.workAlone(old)
	u.audit("set-aside")
	for _, d := range u.ring {
		if out := chord(u.t, d.operate("recover", "--discard-set-aside", "--yes")...); out.code != cli.ExitOK && out.code != cli.ExitPrecondition {
			u.t.Fatalf("discarding the conflicts: %+v", out)
		}
	}
	u.waitForDoctor()
}

// peerUpgrade is a ring of peers, each of which has a client.
type peerUpgrade struct {
	t       *testing.T
	ring    []*chordd
	ledger  *ledger
	clients map[string]doFunc
	served  map[*chordd]*atomic.Int64 // counts the successful operations
	busy    sync.RWMutex              // an audit excludes the clients
}

func startPeerUpgrade(t *testing.T, was string, size int) *peerUpgrade {
	u := &peerUpgrade{t: t, ledger: newLedger(t, 300, 0), clients: map[string]doFunc{}, served: map[*chordd]*atomic.Int64{}}
	for i := range size {
		d := newChordd(t, fmt.Sprint("peer ", i), "--peer-to-peer")
		d.program, u.ring, u.served[d] = was, append(u.ring, d), new(atomic.Int64)
	}
	encrypt(t, u.ring)
	for i, d := range u.ring {
		if i > 0 {
			d.args = append(d.args, "--join", u.ring[0].listen)
		}
		d.start()
		waitReady(t, d)
	}
	waitSettled(t, u.ring...)

	seed := testSeed(t)
	var clients sync.WaitGroup
	for i, d := range u.ring {
		cfg := rpc.DefaultClientConfig(d.listen)
		cfg.Access = d.pass
		c, err := rpc.NewClient(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		do := func(op node.Op) (node.Result, error) { return c.Do(context.Background(), op) }
		u.clients[d.name] = do
		clients.Go(func() {
			for r := rand.New(rand.NewPCG(seed, uint64(i))); t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
				u.busy.RLock()
				u.ledger.update(d.name, do, r, func(err error) {
					if err == nil {
						u.served[d].Add(1)
					}
				})
				u.busy.RUnlock()
			}
		})
	}
	t.Cleanup(clients.Wait)
	u.waitServed(u.ring...)
	return u
}

// waitServed waits until the clients of some peers have made progress.
func (u *peerUpgrade) waitServed(peers ...*chordd) {
	u.t.Helper()
	want := make(map[*chordd]int64)
	for _, d := range peers {
		want[d] = u.served[d].Load() + 40
	}
	eventually(u.t, time.Minute, "serving", func() error {
		for _, d := range peers {
			if u.served[d].Load() < want[d] {
				return fmt.Errorf("the client of %s makes no progress", d.name)
			}
		}
		return nil
	})
}

func (u *peerUpgrade) without(peers ...*chordd) []*chordd {
	return slices.DeleteFunc(slices.Clone(u.ring), func(d *chordd) bool { return slices.Contains(peers, d) })
}

// restart lets a peer hand off its data, and starts it with the given program.
func (u *peerUpgrade) restart(d *chordd, program string) {
	u.t.Logf("%s restarts (upgraded: %t)", d.name, program == "")
	if code := d.terminate(time.Minute); code != 0 {
		u.t.Fatalf("%s: exit code %d after SIGTERM, want 0", d.name, code)
	}
	u.waitServed(u.without(d)...)
	u.ledger.expectReplay()
	d.program = program
	d.start()
	waitReady(u.t, u.ring...)
	waitSettled(u.t, u.ring...)
	waitInSync(u.t, u.ring...)
}

// silence pauses a peer for longer than the 30 s after which upgraded owners drop it.
func (u *peerUpgrade) silence(d *chordd) {
	u.t.Logf("%s is silent", d.name)
	d.signal(platform.SIGSTOP)
	time.Sleep(38 * time.Second)
	u.waitServed(u.without(d)...)
	u.ledger.expectReplay()
	d.signal(platform.SIGCONT)
	u.waitServed(u.ring...)
}

// continueWith forces elections among a minority of the peers, which has missed the last writes. The others then return.
func (u *peerUpgrade) continueWith(survivors []*chordd) {
	u.t.Logf("the ring continues with %d peers, including %s", len(survivors), survivors[0].name)
	others := u.without(survivors...)
	for _, d := range survivors {
		d.signal(platform.SIGSTOP)
	}
	u.waitServed(others...)
	for _, d := range others {
		d.kill()
	}
	for _, d := range survivors {
		d.signal(platform.SIGCONT)
	}
	eventually(u.t, time.Minute, "continuing", func() error {
		if len(survivors) == 1 { // A peer that reaches nobody does not give up by itself.
			chord(u.t, survivors[0].operate("recover", "--yes")...)
		}
		if out := chord(u.t, survivors[0].operate("export", "--timeout", "2s")...); out.code != cli.ExitOK {
			return fmt.Errorf("chord export: %s", out.stderr)
		}
		return nil
	})
	u.waitServed(survivors...)
	var elections float64
	for _, figures := range figuresOf(u.t, survivors) {
		elections += figures["chord_unacknowledged_losses"]
	}
	if elections == 0 {
		u.t.Error("no forced election is reported")
	}
	u.ledger.expectReplay()
	for _, d := range others {
		d.start()
	}
	waitReady(u.t, u.ring...)
	u.waitServed(u.ring...)
}

// workAlone silences all other peers, until the client of one has made progress without them.
func (u *peerUpgrade) workAlone(d *chordd) {
	for _, other := range u.without(d) {
		other.signal(platform.SIGSTOP)
	}
	u.waitServed(d)
	u.ledger.expectReplay()
	for _, other := range u.without(d) {
		other.signal(platform.SIGCONT)
	}
	u.waitServed(u.ring...)
}

// waitForDoctor waits until doctor has no findings but the allowed ones.
func (u *peerUpgrade) waitForDoctor(allowed ...string) (report doctor.Report) {
	u.t.Helper()
	eventually(u.t, time.Minute, "recovered", func() (err error) {
		report, err = diagnosis(chord(u.t, u.ring[0].operate("doctor", "-o", "json")...), allowed...)
		return err
	})
	for _, f := range report.Findings {
		u.t.Logf("doctor: %s: %s", f.ID, f.What)
	}
	return report
}

// diagnosis parses the output of "chord doctor -o json". It fails if there are other findings than the allowed ones,
// apart from the note that a healthy ring has fewer peers than --replicas.
func diagnosis(out output, allowed ...string) (report doctor.Report, err error) {
	if err := json.Unmarshal([]byte(out.stdout), &report); err != nil {
		return report, fmt.Errorf("%w: %s", err, out.stderr)
	}
	for _, f := range report.Findings {
		smallRing := f.ID == "few-copies" && f.Severity == doctor.Note && strings.HasSuffix(f.Why, "each of them has every key")
		if !smallRing && !slices.Contains(allowed, f.ID) {
			return report, fmt.Errorf("doctor reports %s: %s (%s)", f.ID, f.What, f.Why)
		}
	}
	return report, nil
}

func (u *peerUpgrade) audit(allowed ...string) {
	u.t.Helper()
	u.busy.Lock()
	defer u.busy.Unlock()
	waitReady(u.t, u.ring...)
	waitSettled(u.t, u.ring...)
	var export strings.Builder
	for _, f := range u.waitForDoctor(allowed...).Findings {
		if i := slices.IndexFunc(u.ring, func(d *chordd) bool { return d.listen == f.Addr }); f.ID == "set-aside" {
			export.WriteString(mustChord(u.t, u.ring[i].operate("export", "--set-aside")...))
		}
	}
	u.ledger.audit(u.clients, export.String(), false) // The overwrites of commit b9519aa5 leave no history.
	if u.t.Failed() {
		u.t.FailNow()
	}
}
