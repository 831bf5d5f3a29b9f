package host

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// putOffline writes the key k, and fails unless the peer accepts that without a quorum.
func (l *laptop) putOffline(value string) node.Version {
	l.t.Helper()
	here := l.awaitOffline()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	r, err := here.Do(ctx, node.Op{Kind: node.OpPut, Key: []byte("k"), Value: []byte(value)})
	if err != nil || !r.Offline {
		l.t.Fatalf("put: got %+v and %v, want an offline write\n%s", r, err, l.log())
	}
	return r.Version
}

// pairWithOfflineWrite returns a peer that has crashed, and one that has written k offline since.
func pairWithOfflineWrite(t *testing.T) (first, second *laptop) {
	first, second = offlinePair(t, nil)
	second.crash()
	first.crash()
	second.start().putOffline("offline")
	return first, second
}

// awaitReport waits until doctor, run against addr, has a finding that contains want.
func awaitReport(t *testing.T, addr, id, want string) {
	t.Helper()
	c := client(t, addr)
	eventually(t, func() error {
		began := time.Now()
		view, err := dash.Collect(t.Context(), []string{addr}, c)
		if took := time.Since(began); err != nil || took > 4*time.Second { // one round of requests and probes takes 3 s
			t.Fatalf("doctor took %v: %v", took, err)
		}
		report := doctor.Examine(view)
		if !slices.ContainsFunc(report.Findings, func(f doctor.Finding) bool { return f.ID == id && strings.Contains(f.What+f.Why, want) }) {
			return fmt.Errorf("doctor reports %+v, want %s with %q", report, id, want)
		}
		return nil
	})
}

func awaitReplay(t *testing.T, addr string) {
	t.Helper()
	c := client(t, addr)
	eventually(t, func() error {
		if got, err := c.Get(t.Context(), []byte("k"), node.LevelQuorum); err != nil || string(got.Value) != "offline" || got.Offline {
			return fmt.Errorf("%s has %q and %v, want the offline write", addr, got.Value, err)
		}
		return nil
	})
}

func TestOfflineWritesAreKept(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		first, l := pairWithOfflineWrite(t)
		awaitReport(t, localPort, "offline", "works offline, and has one write waiting for "+first.cfg.Listen)
		admin := chordv1.NewAdminServiceClient(dial(t, localPort))
		if _, err := admin.Leave(t.Context(), new(chordv1.LeaveRequest)); !strings.Contains(fmt.Sprint(err), "accepted offline (records: 1)") {
			t.Errorf("leave: got %v, want a refusal", err)
		}
		backup, err := admin.Backup(t.Context(), &chordv1.BackupRequest{Dir: filepath.Join(t.TempDir(), "backup")})
		if !strings.Contains(backup.GetWarning(), "lacks the offline writes") {
			t.Errorf("backup: got %v and %v, want a warning", backup, err)
		}
		l.stop()
		l.awaitLog("stopping with offline writes")

		first.start()
		l.cfg.WorkOffline, l.cfg.PeerToPeer = false, false
		l.start().awaitStarts("10.0.0.2", "10.0.0.2")
		awaitReport(t, first.cfg.Listen, "offline-writes", "only a server with --peer-to-peer")
		status, err := chordv1.NewAdminServiceClient(dial(t, l.cfg.Listen)).Status(t.Context(), &chordv1.StatusRequest{CheckReplicas: true})
		if err != nil || status.GetUnsettled() == "" {
			t.Errorf("the check passes although a write waits: %v", err)
		}
		l.stop()

		l.cfg.PeerToPeer = true
		l.start()
		awaitReplay(t, first.cfg.Listen)
	})
}

func TestOfflineWritesSurviveRecovery(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		_, l := pairWithOfflineWrite(t)
		all := ring.FullArc()
		request := &chordv1.RecoverRequest{Within: &chordv1.Arc{After: all.After[:], Through: all.Through[:]}}
		if _, err := chordv1.NewAdminServiceClient(dial(t, localPort)).Recover(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		awaitReplay(t, localPort)
		l.awaitLog("no longer working offline")
	})
}

func TestCorruptOfflineWrites(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		first, l := pairWithOfflineWrite(t)
		l.stop()
		dir, _ := archive.OfflineWrites(l.cfg.Data)
		manifests, err := filepath.Glob(filepath.Join(dir, "MANIFEST-*"))
		mustSucceed(t, err)
		for _, name := range manifests {
			mustSucceed(t, os.Truncate(name, 10))
		}
		first.start()
		l.start().awaitStarts("10.0.0.2", "10.0.0.2")
		awaitReport(t, first.cfg.Listen, "offline-writes", "chordd salvage "+dir)
		put(t, localPort, "other", "v")
		wantValue(t, localPort, "other", "v")
		l.stop()
		_, err = store.Salvage(t.Context(), dir, new(atomic.Int64))
		mustSucceed(t, err)
		l.start()
		awaitReplay(t, first.cfg.Listen)
	})
}

// A sleep stops the monotonic clock, and nobody can confirm the wall clock.
func TestOfflineWriteAfterSleep(t *testing.T) {
	for name, restarts := range map[string]bool{"as a member": false, "outside the ring": true} {
		memnet.Run(t, name, func(t *testing.T) {
			if restarts {
				testtier.FullOnly(t)
			}
			first, l := offlinePair(t, nil)
			dropConnections(t, first.cfg.Listen)
			first.crash()
			if restarts {
				l.crash()
				l.start()
				time.Sleep(time.Second) // until it has a clock
			}
			for _, slept := range []time.Duration{time.Hour, 2 * time.Hour} { // before and while it works offline
				l.mu.Lock()
				l.clock.slept.Store(int64(slept))
				l.mu.Unlock()
				if written := time.UnixMilli(l.putOffline("v").Millis()); written.Before(time.Now().Add(slept - time.Minute)) {
					t.Errorf("after %v of sleep, a write at %v has the time %v", slept, time.Now().Add(slept), written)
				}
				time.Sleep(10 * time.Second) // the time is corrected at most every 5 s
			}
			l.awaitLog("offline writes use this machine's")
			if log := l.log(); strings.Contains(log, "no longer working offline") {
				t.Errorf("a sleep has interrupted the offline work:\n%s", log)
			}
		})
	}
}

func TestDepartedPeerDoesNotWorkOffline(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		_, l := offlinePair(t, nil)
		_, err := chordv1.NewAdminServiceClient(dial(t, localPort)).Leave(t.Context(), new(chordv1.LeaveRequest))
		mustSucceed(t, err)
		l.stop()
		l.start()
		time.Sleep(2 * l.cfg.ForgetDead)
		if log := l.log(); strings.Contains(log, "working offline") {
			t.Errorf("a peer that has left accepts writes:\n%s", log)
		}
	})
}

// A peer that starts over must not replay into another ring by itself, but the remedy in its log must work.
func TestStartOverKeepsOfflineWrites(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		first, l := pairWithOfflineWrite(t)
		l.stop()
		p, err := startProcess(t.Context(), l.cfg, Options{Log: zerolog.New(l), TuneStore: smallStore}, true)
		mustSucceed(t, err)
		mustSucceed(t, p.release())
		l.awaitLog("move them back")
		moved, err := filepath.Glob(filepath.Join(l.cfg.Data, "records-stale-*", "offline-writes"))
		if err != nil || len(moved) != 1 {
			t.Fatalf("found %v and %v, want the offline writes", moved, err)
		}
		back, _ := archive.OfflineWrites(l.cfg.Data)
		mustSucceed(t, os.Rename(moved[0], back))
		first.cfg.Data = t.TempDir()
		first.start()
		l.start()
		awaitReplay(t, first.cfg.Listen)
	})
}

func TestStoppingIsNotLoggedAsReconnecting(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		_, l := pairWithOfflineWrite(t)
		l.awaitLog("working offline: gets may be stale")
		l.stop()
		if log := l.log(); !strings.Contains(log, "stopping or restarting without a quorum") {
			t.Errorf("the log does not say why the offline work has ended:\n%s", log)
		}
	})
}
