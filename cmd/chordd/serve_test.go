package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/posix"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// stop sends the first signal and checks that the process ends well.
func (d *daemon) stop(t *testing.T) {
	t.Helper()
	d.signal(syscall.SIGTERM)
	if code := d.exit(t); code != cli.ExitOK {
		t.Errorf("exit code %d, want %d; the log:\n%s", code, cli.ExitOK, d.log.text())
	}
}

// A process that is stopped by SIGTERM and started again is who it was, and has what it had.
func TestRestart(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	d := startChild(t, alone(t, "--data", data)...)
	first := d.ready(t)
	put(t, first["advertise"], "hello", "world")
	stopped := time.Now()
	d.stop(t)
	if r, err := store.Inspect(t.Context(), data, new(atomic.Int64)); err != nil || r.LastAlive.Before(stopped) {
		t.Errorf("stopped after %v, and knows only that it was alive at %v, %v", stopped, r.LastAlive, err)
	}

	d = startChild(t, alone(t, "--data", data)...)
	second := d.ready(t)
	wantValue(t, second["advertise"], "hello", "world")
	for _, same := range []string{"cluster", "process", "vnodes", "data"} {
		if first[same] != second[same] || first[same] == "" {
			t.Errorf("%s: got %q after a restart, want %q", same, second[same], first[same])
		}
	}
	if first["incarnation"] != "1" || second["incarnation"] != "2" {
		t.Errorf("incarnations: got %s and %s, want 1 and 2", first["incarnation"], second["incarnation"])
	}
	d.stop(t)
}

// What is dubious about the settings is said, and does not keep the process from starting.
func TestWarnings(t *testing.T) {
	t.Parallel()
	d := startHere(t, inMemory("--insecure", "--minority", "serve", "--log-level", "warn")...)
	d.await(t, "--insecure: anyone who can reach this server can read and modify all data")
	d.await(t, "--minority no longer has any effect and can be removed")
	d.awaitMatch(t, "this ring has one server, so keys are not replicated; add servers with --join 127.0.0.1:")
	if strings.Contains(d.log.text(), `"level":"info"`) {
		t.Errorf("at the log level warn:\n%s", d.log.text())
	}
}

// Only the server that creates the ring warns about its new data directory.
func TestJoinerDoesNotAnnounceNewRing(t *testing.T) {
	memnet.Bubble(t, testJoinerDoesNotAnnounceNewRing)
}

func testJoinerDoesNotAnnounceNewRing(t *testing.T) {
	const warning = "starting a new, empty ring"
	first := startHere(t, alone(t)...)
	second := startHere(t, alone(t, "--join", first.ready(t)["advertise"])...)
	second.ready(t)
	second.stop(t)
	if !strings.Contains(first.log.text(), warning) || strings.Contains(second.log.text(), warning) {
		t.Errorf("the first server's log:\n%s\nthe second server's log:\n%s", first.log.text(), second.log.text())
	}
}

// hold makes a call that the server has to wait for: its message never comes.
func hold(t *testing.T, addr string) {
	t.Helper()
	conn := dial(t, addr)
	if _, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, "/chord.v1.KVService/Get"); err != nil {
		t.Fatal(err)
	}
	// It has begun when a later call on the same connection has been answered.
	if _, err := chordv1.NewKVServiceClient(conn).Get(t.Context(), &chordv1.GetRequest{Key: []byte("nothing")}); err != nil {
		t.Fatal(err)
	}
}

func TestStopTimeout(t *testing.T) {
	d := startChild(t, alone(t, "--stop-timeout", "200ms")...)
	hold(t, d.ready(t)["advertise"])
	d.stop(t)
	d.await(t, "shutdown timed out with RPCs still in flight")
}

func TestSecondSignalStopsNow(t *testing.T) {
	d := startChild(t, alone(t, "--stop-timeout", "1h")...)
	hold(t, d.ready(t)["advertise"])
	d.signal(syscall.SIGHUP) // is none of the two
	d.await(t, "ignoring SIGHUP; send SIGTERM to stop the server")
	d.signal(syscall.SIGTERM)
	d.await(t, "stopping")
	time.Sleep(2 * cli.EchoTime) // an earlier signal would count as an echo of the first
	d.signal(syscall.SIGINT)
	if code := d.exit(t); code != cli.ExitInterrupted {
		t.Errorf("exit code %d, want %d", code, cli.ExitInterrupted)
	}
	if !strings.Contains(d.log.text(), "second signal") {
		t.Errorf("the log does not say why:\n%s", d.log.text())
	}
}

// TestSignalEndsOtherCommands: Ctrl-C, SIGTERM and a terminal that closes end a command that does not serve.
func TestSignalEndsOtherCommands(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		endless := filepath.Join(t.TempDir(), "pipe")
		posix.Mkfifo(t, endless)
		cmd := childCommand(t, "config", "--config", endless)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		w, err := os.OpenFile(endless, os.O_WRONLY, 0) // waits until chordd reads
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		end := time.AfterFunc(testTimeout, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait()
		end.Stop()
		w.Close()
		if got := cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); got != sig {
			t.Errorf("%v: ended by %v", sig, got)
		}
	}
}

// A seed that is down is no reason to end, nor one that is no chordd: the process tries on, says why, and joins when
// there is one.
func TestJoinRetries(t *testing.T) {
	memnet.Run(t, "seed comes late", func(t *testing.T) {
		addr := freeport.Take(t)
		d := startHere(t, inMemory("--join", addr)...)
		if line := d.await(t, "not a member of the ring yet; retrying"); !strings.Contains(line["error"].(string), addr) {
			t.Errorf("the log does not name the seed: %v", line)
		}
		seed := startHere(t, inMemory("--listen", addr)...).ready(t)
		if joined := d.ready(t); joined["cluster"] != seed["cluster"] {
			t.Errorf("cluster: got %s, want %s", joined["cluster"], seed["cluster"])
		}
	})
	memnet.Run(t, "the own address under another name", func(t *testing.T) {
		addr := freeport.Take(t)
		d := startHere(t, inMemory("--listen", addr, "--join", strings.Replace(addr, "127.0.0.1", "localhost", 1))...)
		if line := d.await(t, "not a member of the ring yet; retrying"); !strings.Contains(line["error"].(string), "that is this server's own address") {
			t.Errorf("the log does not say what is wrong: %v", line)
		}
	})
	memnet.Run(t, "wrong protocol", func(t *testing.T) {
		l, err := network.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = io.WriteString(conn, "220 mail.example.org ESMTP\r\n")
				_ = conn.Close()
			}
		}()
		d := startHere(t, inMemory("--join", l.Addr().String())...)
		if line := d.await(t, "not a member of the ring yet; retrying"); !strings.Contains(line["error"].(string), l.Addr().String()) {
			t.Errorf("the log does not name the seed: %v", line)
		}
		d.stop(t) // it must still run, and stop as it should
	})
	memnet.Run(t, "a copy of a process that runs", func(t *testing.T) {
		dir, copied := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "data")
		startHere(t, alone(t, "--data", dir)...).stop(t)
		if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		d := startHere(t, alone(t, "--data", dir)...)
		addr := d.ready(t)["advertise"]
		for _, join := range [][]string{{"--join", addr}, nil} { // the second start meets no other server
			twin := startHere(t, alone(t, append(join, "--data", copied)...)...)
			twin.awaitMatch(t, node.ErrTaken.Error()+" .it responded from "+addr)
			if code := twin.exit(t); code != cli.ExitUsage {
				t.Errorf("got exit code %d, after which systemd would restart the copy", code)
			}
		}
		d.stop(t)
		if err := os.Remove(filepath.Join(copied, "duplicate")); err != nil {
			t.Fatal(err)
		}
		startHere(t, alone(t, "--data", copied)...).ready(t)
	})
}

// Three processes that know one seed each found a ring together; one that comes late joins it.
func TestBootstrapExpect(t *testing.T) { memnet.Bubble(t, testBootstrapExpect) }

func testBootstrapExpect(t *testing.T) {
	addrs := []string{freeport.Take(t), freeport.Take(t), freeport.Take(t)}
	var ring []*daemon
	for i, addr := range addrs {
		ring = append(ring, startHere(t, inMemory("--listen", addr, "--bootstrap-expect", "3", "--join", addrs[(i+1)%3])...))
	}
	cluster := ring[0].ready(t)["cluster"]
	for _, d := range ring[1:] {
		if got := d.ready(t)["cluster"]; got != cluster {
			t.Errorf("cluster: got %s, want %s", got, cluster)
		}
	}
	put(t, addrs[0], "hello", "world")
	wantValue(t, addrs[2], "hello", "world")

	late := startHere(t, inMemory("--bootstrap-expect", "3", "--join", addrs[0])...).ready(t)
	if late["cluster"] != cluster {
		t.Errorf("cluster of the late process: got %s, want %s", late["cluster"], cluster)
	}
}

// A ring of which all processes were stopped comes back, though each looks for the others first.
func TestWholeRingRestarts(t *testing.T) { memnet.Bubble(t, testWholeRingRestarts) }

func testWholeRingRestarts(t *testing.T) {
	addrs := []string{freeport.Take(t), freeport.Take(t), freeport.Take(t)}
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	start := func() (ring []*daemon, clusters []string) {
		for i, addr := range addrs {
			args := []string{"--listen", addr, "--gossip", "127.0.0.1:0", "--admin", "off", "--data", filepath.Join(dirs[i], "data"), "--vnodes", "2"}
			if i > 0 {
				args = append(args, "--join", addrs[0])
			}
			ring = append(ring, startHere(t, args...))
		}
		for _, d := range ring {
			clusters = append(clusters, d.ready(t)["cluster"])
		}
		return ring, clusters
	}
	ring, before := start()
	put(t, addrs[0], "hello", "world")
	for _, d := range ring {
		d.stop(t)
	}
	ring, after := start()
	for i := range ring {
		if after[i] != before[0] {
			t.Errorf("cluster of process %d: got %s, want %s", i, after[i], before[0])
		}
		wantValue(t, addrs[i], "hello", "world")
	}
}

// The process that founded a ring has written down who joined it before it can crash, and comes back to that ring, not
// to one of its own.
func TestFounderComesBackAfterCrash(t *testing.T) {
	data, addr := filepath.Join(t.TempDir(), "data"), freeport.Take(t)
	args := []string{"--listen", addr, "--gossip", "127.0.0.1:0", "--admin", "off", "--data", data, "--vnodes", "2"}
	founder := startChild(t, args...)
	founder.ready(t)
	other := startHere(t, inMemory("--join", addr)...).ready(t)["advertise"]
	put(t, other, "hello", "world")
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		if text, err := os.ReadFile(filepath.Join(data, "chord.json")); err == nil && strings.Contains(string(text), other) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the founder does not write down who joined")
		}
	}
	founder.signal(syscall.SIGKILL)
	founder.exit(t)

	founder = startChild(t, args...)
	founder.ready(t)
	if strings.Contains(founder.log.text(), "starting the ring again") {
		t.Error("the founder started a ring of its own")
	}
	put(t, addr, "hello", "again") // needs both
	wantValue(t, other, "hello", "again")
}

// A data directory belongs to one ring for ever.
func TestWrongCluster(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	own := startHere(t, alone(t, "--data", data)...)
	cluster := own.ready(t)["cluster"]
	own.stop(t)
	other := startHere(t, inMemory()...).ready(t)
	refused(t, alone(t, "--data", data, "--join", other["advertise"]), "wrong cluster", cluster, other["cluster"], other["advertise"], "--join")
}

// Other quorums than a member's are said, but no reason to stay away: they are changed process by process.
func TestOtherQuorums(t *testing.T) { memnet.Bubble(t, testOtherQuorums) }

func testOtherQuorums(t *testing.T) {
	first := startHere(t, inMemory()...).ready(t)
	d := startHere(t, inMemory("--replicas", "5", "--write-quorum", "3", "--join", first["advertise"])...)
	d.await(t, "this server and another member have different values of --replicas, --write-quorum or --read-quorum; the ring gives only the guarantees of the weaker settings")
	d.ready(t)
}

func TestSeedsOfTwoRings(t *testing.T) {
	t.Parallel()
	one, two := startHere(t, inMemory()...).ready(t), startHere(t, inMemory()...).ready(t)
	refused(t, inMemory("--join", one["advertise"], "--join", two["advertise"]), "wrong cluster", one["cluster"], two["cluster"])
}

// With --leave-on-stop the others have everything when the process is gone.
func TestLeaveOnStop(t *testing.T) { memnet.Bubble(t, testLeaveOnStop) }

func testLeaveOnStop(t *testing.T) {
	first, second := pair(t, "--leave-on-stop")
	first.stop(t)
	first.await(t, "left the ring")
	wantPairValues(t, second)
}

// pairKeys are what pair stores.
var pairKeys = []string{"a", "b", "c", "d", "e", "f", "g", "h"}

// pair starts two processes, the first with more flags, that know each other and hold some keys at one of them each.
func pair(t *testing.T, more ...string) (first *daemon, second map[string]string) {
	t.Helper()
	quorum := []string{"--replicas", "2", "--write-quorum", "1", "--read-quorum", "1"}
	first = startHere(t, append(inMemory(append(quorum, more...)...), "--admin", "127.0.0.1:0")...)
	ready := first.ready(t)
	second = startHere(t, inMemory(append(quorum, "--join", ready["advertise"])...)...).ready(t)
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		if code, body := get(t, ready["admin"]+"readyz?verbose&settled"); code == http.StatusOK && !strings.Contains(body, "keys are not replicated") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the second process keeps no copies")
		}
	}
	for _, key := range pairKeys {
		put(t, ready["advertise"], key, "value of "+key)
	}
	return first, second
}

func wantPairValues(t *testing.T, second map[string]string) {
	t.Helper()
	for _, key := range pairKeys {
		wantValue(t, second["advertise"], key, "value of "+key)
	}
}
