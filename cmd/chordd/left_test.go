package main

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func operator(t *testing.T, addr string) chordv1.AdminServiceClient {
	t.Helper()
	return chordv1.NewAdminServiceClient(dial(t, addr))
}

// Who has left, and is started again, stays out of the ring, through more restarts, until it is let in: alive, and
// saying why it is not ready. When it ends, the others miss nothing.
func TestLeftStaysOut(t *testing.T) { memnet.Bubble(t, testLeftStaysOut) }

func testLeftStaysOut(t *testing.T) {
	first, second := pair(t, "--store", "pebble", "--data", t.TempDir(), "--listen", freeport.Take(t))
	ready := first.ready(t)
	admin := freeport.Take(t)
	again := []string{
		"--listen", ready["advertise"], "--gossip", "127.0.0.1:0", "--admin", admin, "--data", ready["data"], "--vnodes", "2",
		"--replicas", "2", "--write-quorum", "1", "--read-quorum", "1",
	}
	if _, err := operator(t, ready["advertise"]).Leave(t.Context(), &chordv1.LeaveRequest{}); err != nil {
		t.Fatal(err)
	}
	if code := first.exit(t); code != cli.ExitOK {
		t.Errorf("exit code %d, want %d", code, cli.ExitOK)
	}
	advice := fmt.Sprintf(`"chord leave --undo --server %s"`, ready["advertise"])
	for restart := range 2 {
		out := startHere(t, again...)
		out.await(t, "the server has left the ring; to rejoin, run "+advice)
		if status, body := get(t, "http://"+admin+"/healthz"); status != http.StatusOK {
			t.Errorf("/healthz: %d: %s", status, body)
		}
		if status, body := get(t, "http://"+admin+"/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, advice) {
			t.Errorf("/readyz: %d: %s", status, body)
		}
		if restart == 0 {
			out.signal(syscall.SIGTERM)
		} else if _, err := operator(t, ready["advertise"]).Leave(t.Context(), &chordv1.LeaveRequest{}); err != nil {
			t.Fatalf("leaving a second time: %v", err)
		}
		if code := out.exit(t); code != cli.ExitOK {
			t.Errorf("exit code %d, want %d", code, cli.ExitOK)
		}
		wantPairValues(t, second)
	}
	back := startHere(t, again...)
	out := operator(t, ready["advertise"])
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		s, err := out.Status(t.Context(), &chordv1.StatusRequest{})
		if strings.Contains(s.GetOutside(), advice) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("status: %v, %v, want it to say %s", s, err, advice)
		}
	}
	if _, err := out.Leave(t.Context(), &chordv1.LeaveRequest{Undo: true}); err != nil {
		t.Fatal(err)
	}
	wantPairValues(t, back.ready(t))
	if _, err := operator(t, second["advertise"]).Leave(t.Context(), &chordv1.LeaveRequest{Undo: true}); err == nil {
		t.Error("a member is let in")
	}
}

// A restarted server that has not found its ring yet holds data that the ring needs. It refuses to leave, keeps
// running, and rejoins when the other server is back.
func TestLeaveBeforeJoining(t *testing.T) { memnet.Bubble(t, testLeaveBeforeJoining) }

func testLeaveBeforeJoining(t *testing.T) {
	addrs, dirs := []string{freeport.Take(t), freeport.Take(t)}, []string{t.TempDir(), t.TempDir()}
	start := func(i int) *daemon {
		return startHere(t, "--listen", addrs[i], "--admin", "off", "--data", dirs[i], "--vnodes", "2",
			"--bootstrap-expect", "2", "--join", addrs[1-i])
	}
	first, second := start(0), start(1)
	first.ready(t)
	second.ready(t)
	put(t, addrs[0], "hello", "world")
	first.stop(t)
	second.stop(t)

	first = start(0)
	first.await(t, "not a member of the ring yet; retrying")
	_, err := operator(t, addrs[0]).Leave(t.Context(), &chordv1.LeaveRequest{})
	if err == nil || !strings.Contains(err.Error(), "has not joined its ring") {
		t.Fatalf("leave: got %v, want a refusal", err)
	}
	start(1).ready(t)
	first.ready(t)
	wantValue(t, addrs[1], "hello", "world")
}
