package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// liveProcess is a real process of a ring, over real sockets, inside the test.
type liveProcess struct {
	addr, admin string
	core        *node.Process
	stop        func() // as a crash would: nobody is told

	mu   sync.Mutex
	done []string // for operators
}

// did returns what operators have made the process do.
func (p *liveProcess) did() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.done, ", ")
}

func (p *liveProcess) note(what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = append(p.done, what)
}

// variant is what is special about a ring.
type variant struct {
	ring  byte   // tells it and its processes from others
	tells string // the admin address that all processes tell; empty: each its own
	alone bool   // one process is enough for all operations
	older bool   // AdminService is offered at the admin listeners alone, as by the first version

	keys  *access.Keys     // of an encrypted ring; nil: it is not
	clock func() time.Time // by which certificates are made; nil: the right one
	since time.Time        // when the secret was replaced; zero if never
}

// name returns the name of the ring.
func (v variant) name() string { return hex.EncodeToString([]byte{1, v.ring, 0, 0}) }

// guard lets others in at a process of an encrypted ring.
func (v variant) guard(id node.Identity) *access.Guard {
	o := access.CertificateOptions{Process: id.Process, Ring: v.name, Now: time.Now}
	if v.clock != nil {
		o.Now = v.clock
	}
	return access.NewGuard(access.NewCertificates(v.keys, o))
}

// startRing starts a ring of n processes with two nodes each, in memory.
func startRing(t *testing.T, n int) []*liveProcess {
	t.Helper()
	return startRingWith(t, n, variant{})
}

func startRingWith(t *testing.T, n int, v variant) []*liveProcess {
	t.Helper()
	var (
		listeners []net.Listener
		ids       []node.Identity
		members   []ring.Ref
	)
	for i := range n {
		l := listenLocal(t)
		id := node.Identity{Process: [16]byte{byte(i + 1), v.ring}, VNodes: 2, Incarnation: 1}
		listeners, ids = append(listeners, l), append(ids, id)
		for _, at := range id.Nodes() {
			members = append(members, ring.Ref{ID: at, Addr: l.Addr().String()})
		}
	}
	processes := make([]*liveProcess, n)
	for i := range n {
		processes[i] = startProcess(t, listeners[i], ids[i], v)
	}
	all, err := node.NewMembership(members)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range processes {
		if err := p.core.Bootstrap(all); err != nil {
			t.Fatal(err)
		}
	}
	return processes
}

func listenLocal(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func startProcess(t *testing.T, l net.Listener, id node.Identity, v variant) *liveProcess {
	t.Helper()
	cfg := node.DefaultConfig()
	cfg.StabilizeInterval, cfg.SettleDelay, cfg.FixFingersInterval = 100*time.Millisecond, 100*time.Millisecond, 100*time.Millisecond
	if v.alone {
		cfg.Replicas, cfg.WriteQuorum, cfg.ReadQuorum = 1, 1, 1
	}
	adminListener := listenLocal(t)
	p := &liveProcess{addr: l.Addr().String(), admin: adminListener.Addr().String()}
	local := &rpc.Local{Identity: id, Addr: p.addr, AdminAddr: cmp.Or(v.tells, p.admin), Version: "test", Config: cfg}
	local.SetCluster(rpc.ClusterID{1, v.ring})
	var opts rpc.ServerOptions
	var secure []rpc.PeersOption
	if v.keys != nil {
		opts.Access = v.guard(id)
		secure = append(secure, rpc.WithPeerAccess(opts.Access.Certificates()))
	}
	operate := rpc.AdminOptions{
		Started: time.Now(), Store: "memory",
		Leave:  func(ctx context.Context) error { p.note("leave"); return p.core.Leave(ctx) },
		Backup: func(_ context.Context, dir string) error { p.note("backup " + dir); return nil },
	}
	if !v.older {
		opts.Admin = &operate
	}
	server, admin := doortest.NewServer(t, local, store.NewMemory(), opts, secure...), grpc.NewServer()
	p.core = server.Core
	server.RPC.RegisterAdmin(admin, operate)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.RPC.Serve(l) }) // its error is that it was stopped
	serving.Go(func() { _ = admin.Serve(adminListener) })
	p.stop = sync.OnceFunc(func() {
		admin.Stop()
		server.Stop()
		serving.Wait()
	})
	t.Cleanup(p.stop)
	return p
}

// generousTimeout replaces every deadline that a test does not expect to expire.
const generousTimeout = time.Minute

// testEnv is an environment with these variables and a generous --timeout.
func testEnv(env map[string]string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		if name == "CHORD_TIMEOUT" {
			return generousTimeout.String(), true
		}
		value, ok := env[name]
		return value, ok
	}
}

// atOperation makes an app call do just before its nth operation.
func atOperation(a *app, n int64, do func()) {
	dial, count := a.dial, new(atomic.Int64)
	a.dial = func(cfg rpc.ClientConfig) (client, error) {
		c, err := dial(cfg)
		return hookedClient{c, func() {
			if count.Add(1) == n {
				do()
			}
		}}, err
	}
}

type hookedClient struct {
	client
	before func()
}

func (c hookedClient) Do(ctx context.Context, op node.Op) (node.Result, error) {
	c.before()
	return c.client.Do(ctx, op)
}

// realApp is the app of the real process with its streams in memory, pointed at a ring.
func realApp(servers ...*liveProcess) (a *app, out, errs *bytes.Buffer) {
	a = newApp()
	out, errs = new(bytes.Buffer), new(bytes.Buffer)
	a.stdin, a.Stdout, a.Stderr = strings.NewReader(""), out, errs
	a.stdinTTY, a.StdoutTTY, a.StderrTTY = false, false, false
	a.contexts = access.Contexts{} // not those of who runs the test
	a.serverConfig = ""
	var addrs []string
	for _, s := range servers {
		addrs = append(addrs, s.addr)
	}
	a.LookupEnv = testEnv(map[string]string{"CHORD_SERVER": strings.Join(addrs, ",")})
	a.diagnose, a.refreshTimeout = testProber(false).diagnose, generousTimeout
	return a, out, errs
}

// runReal runs a command line against a ring and wants an exit code.
func runReal(t *testing.T, want int, servers []*liveProcess, args ...string) (stdout, stderr string) {
	t.Helper()
	a, out, errs := realApp(servers...)
	if got := a.run(t.Context(), args); got != want {
		t.Fatalf("chord %q: exit code: got %d, want %d\n%s%s", args, got, want, out, errs)
	}
	return out.String(), errs.String()
}

func wantContains(t *testing.T, got string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}

// waitHealthy runs "chord status --check" until it succeeds, and returns its output. The check also fails while the
// replicas of a new ring, or of a range that has changed its owner, have not yet been compared.
func waitHealthy(t *testing.T, servers []*liveProcess, flags ...string) string {
	t.Helper()
	args := append([]string{"status", "--check"}, flags...)
	for deadline := time.Now().Add(generousTimeout); ; time.Sleep(20 * time.Millisecond) {
		a, out, errs := realApp(servers...)
		code := a.run(t.Context(), args)
		if code == cli.ExitOK {
			return out.String()
		}
		if code != cli.ExitUnhealthy || time.Now().After(deadline) {
			t.Fatalf("chord %q: exit code: got %d, want 0\n%s%s", args, code, out, errs)
		}
	}
}

// TestRealRing goes through the commands against real processes.
func TestRealRing(t *testing.T) {
	processes := startRing(t, 4)
	one := processes[:1]

	runReal(t, cli.ExitOK, one, "put", "hello", "world")
	if got, _ := runReal(t, cli.ExitOK, one, "get", "hello", "--consistency", "all"); got != "world" {
		t.Errorf("get: got %q, want world", got)
	}
	runReal(t, cli.ExitOK, one, "put", "--key-hex", "00ff", "nul and no UTF-8")
	if got, _ := runReal(t, cli.ExitOK, processes[1:2], "get", "--key-hex", "00ff"); got != "nul and no UTF-8" {
		t.Errorf("get of bytes: got %q", got)
	}
	runReal(t, cli.ExitNotFound, one, "get", "nothing")
	runReal(t, cli.ExitUsage, one, "put", strings.Repeat("k", 4097), "v")
	runReal(t, cli.ExitUsage, one, "put", "k", "@missing")

	out, _ := runReal(t, cli.ExitOK, one, "lookup", "hello", "--trace")
	wantContains(t, out, "owns the key", "owner    ", "replica  ", "0d88b3c936e9a30e26e83b2ac5b9e29e1b161e5c")
	out, _ = runReal(t, cli.ExitOK, one, "lookup", "hello", "--trace", "--style", "recursive")
	wantContains(t, out, "owner    ", "replica  ", "0d88b3c936e9a30e26e83b2ac5b9e29e1b161e5c")
	runReal(t, cli.ExitUsage, one, "lookup", "hello", "--style", "backward")
	out, _ = runReal(t, cli.ExitOK, one, "ring", "--check")
	wantContains(t, out, processes[0].addr, processes[3].addr, "ok")
	out, _ = runReal(t, cli.ExitOK, one, "ring", "--svg", "-")
	if got, want := parseSVG(t, []byte(out))["path"], 8; got != want {
		t.Errorf("ring --svg: got %d arcs, want %d", got, want)
	}
	out = waitHealthy(t, one)
	wantContains(t, out, "at "+processes[0].addr, "health    ok", "memory")
	out, _ = runReal(t, cli.ExitOK, one, "bench", "mixed", "--duration", "300ms", "--warmup", "50ms", "--keys", "200", "-o", "json")
	var bench loadJSON
	if err := json.Unmarshal([]byte(out), &bench); err != nil || bench.Failed != 0 {
		t.Errorf("bench: got %+v, error %v", bench, err)
	}
	runReal(t, cli.ExitOK, one, "get", "bench-00000199")
	runReal(t, cli.ExitOK, one, "del", "hello")
	runReal(t, cli.ExitNotFound, one, "del", "hello")

	runReal(t, cli.ExitOK, one, "drain", "--yes")
	runReal(t, cli.ExitUnhealthy, one, "status", "--check", "-q")
	runReal(t, cli.ExitOK, one, "drain", "--undo")
	waitHealthy(t, one)
	runReal(t, cli.ExitOK, processes[3:], "leave", "--yes")
	if processes[3].core.Ready() {
		t.Error("leave: the process still is a member")
	}
}

// TestRealConditions: conditions are decided by a real owner, whichever process is asked, and conflicts come back with
// the version that is there.
func TestRealConditions(t *testing.T) {
	processes := startRing(t, 4)
	one, other := processes[:1], processes[2:3]
	runReal(t, cli.ExitOK, one, "put", "lock", "me", "--create")
	_, errs := runReal(t, cli.ExitPrecondition, other, "put", "lock", "you", "--create")
	wantContains(t, errs, `put "lock": condition not met: the key already exists and has version `, "--if-version ")
	var held struct{ Version string }
	out, _ := runReal(t, cli.ExitOK, other, "get", "lock", "-o", "json")
	if err := json.Unmarshal([]byte(out), &held); err != nil {
		t.Fatal(err)
	}
	runReal(t, cli.ExitOK, other, "cas", "lock", "me", "you")
	_, errs = runReal(t, cli.ExitPrecondition, one, "del", "lock", "--if-version", held.Version)
	wantContains(t, errs, "condition not met: the key has version ")
	runReal(t, cli.ExitPrecondition, one, "cas", "lock", "me", "them")
	runReal(t, cli.ExitPrecondition, one, "incr", "lock")
	for i, args := range [][]string{{"incr", "n"}, {"incr", "n", "41"}, {"decr", "n", "2"}} {
		out, _ := runReal(t, cli.ExitOK, processes[i:i+1], args...)
		if want := []string{"1\n", "42\n", "40\n"}[i]; out != want {
			t.Errorf("%v: got %q, want %q", args, out, want)
		}
	}
	runReal(t, cli.ExitOK, one, "append", "log", "b")
	runReal(t, cli.ExitOK, other, "prepend", "log", "a")
	if out, _ := runReal(t, cli.ExitOK, one, "get", "log"); out != "ab" {
		t.Errorf("get: got %q, want ab", out)
	}
	runReal(t, cli.ExitUsage, one, "append", "log", "@missing")
}

// TestRealWatch: a watch goes on when the process that owns the key dies. What it prints gets newer with every line,
// and the last is what the key has.
func TestRealWatch(t *testing.T) {
	processes := startRing(t, 5)
	runReal(t, cli.ExitOK, processes[:1], "put", "watched", "0")
	var owner *liveProcess
	id := ring.BySlot.Of([]byte("watched"))
	for _, p := range processes {
		for _, n := range p.core.Status().Nodes {
			if n.View.Arc().Contains(id) {
				owner = p
			}
		}
	}
	rest := slices.DeleteFunc(slices.Clone(processes), func(p *liveProcess) bool { return p == owner })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	lines, out := io.Pipe()
	a, _, errs := realApp(rest...)
	a.Stdout = out
	ended := make(chan int, 1)
	go func() {
		ended <- a.run(ctx, []string{"watch", "watched", "-o", "json"})
		out.Close()
	}()
	var last struct{ Value, Version string }
	next := json.NewDecoder(lines)
	until := func(value string) {
		t.Helper()
		for last.Value != value {
			before := last.Version
			if err := next.Decode(&last); err != nil {
				t.Fatalf("waiting for %s: %v\n%s", value, err, errs)
			}
			if last.Version <= before {
				t.Fatalf("version %s came after %s", last.Version, before)
			}
		}
	}
	until("0")
	runReal(t, cli.ExitOK, rest[:1], "put", "watched", "1")
	until("1")
	owner.stop()
	for i := range 5 {
		value := strconv.Itoa(i + 2)
		runReal(t, cli.ExitOK, rest[i%len(rest):], "put", "watched", value)
		until(value)
	}
	cancel()
	if got := <-ended; got != cli.ExitInterrupted {
		t.Errorf("exit code: got %d, want %d", got, cli.ExitInterrupted)
	}
}

// TestRealMany: a batch through any process, of more keys than are sent together, and again when the owner of some of
// them has died.
func TestRealBatch(t *testing.T) {
	processes := startRing(t, 4)
	a, out, errs := realApp(processes[1])
	var pairs, keys strings.Builder
	const many = 1000
	for i := range many {
		fmt.Fprintf(&pairs, "key-%d\tvalue \\x00\\xff %d\n", i, i)
		fmt.Fprintf(&keys, "key-%d\n", i)
	}
	a.stdin = strings.NewReader(pairs.String())
	if code := a.run(t.Context(), []string{"mput", "-"}); code != cli.ExitOK || out.String() != "ok: 1,000 keys\n" {
		t.Fatalf("mput: exit code %d: %s%s", code, out, errs)
	}
	processes[3].stop()
	out.Reset()
	a.stdin = strings.NewReader(keys.String() + "missing\n")
	if code := a.run(t.Context(), []string{"mget", "-"}); code != cli.ExitNotFound || out.String() != pairs.String() {
		t.Errorf("mget: exit code %d, %d bytes, want %d: %s", code, out.Len(), pairs.Len(), errs)
	}
	a.stdin = strings.NewReader(keys.String())
	if code := a.run(t.Context(), []string{"mdel", "-", "-q"}); code != cli.ExitOK {
		t.Errorf("mdel: exit code %d: %s", code, errs)
	}
	runReal(t, cli.ExitNotFound, processes[:1], "mget", "key-1", "key-999")
}

// TestRealOwnerIsNamed: whoever carries an operation out is named in its result, also where a process that was asked
// passes it on: so a client learns whom to ask the next time.
func TestRealOwnerIsNamed(t *testing.T) {
	processes := startRing(t, 4)
	for i := range testtier.Pick(10, 40) {
		key := fmt.Appendf(nil, "key-%d", i)
		found, err := processes[0].core.Lookup(t.Context(), ring.BySlot.Of(key))
		if err != nil {
			t.Fatal(err)
		}
		for _, op := range []node.Op{
			{Kind: node.OpPut, Value: []byte("1")}, {Kind: node.OpIncrement, Add: 1}, {Kind: node.OpPut, Value: []byte("2"), If: node.IfPresent}, {Kind: node.OpGet}, {Kind: node.OpDelete},
		} {
			op.Key = key
			cfg := rpc.DefaultClientConfig(processes[1].addr)
			cfg.Timeout, cfg.AttemptTimeout = generousTimeout, generousTimeout
			client, err := rpc.NewClient(cfg) // a new client has not cached any owner
			if err != nil {
				t.Fatal(err)
			}
			r, err := client.Do(t.Context(), op)
			client.Close()
			if err != nil || r.Owner != found.Owner.Self || r.Arc != found.Owner.Arc() {
				t.Errorf("%v of %q: served by %v with %v, %v; want %v with %v", op.Kind, key, r.Owner, r.Arc, err, found.Owner.Self, found.Owner.Arc())
			}
		}
	}
}

// TestRealImportSurvivesDeath: of four processes one dies in the middle of an import; no line is lost, and the export
// has every key once.
func TestRealImportSurvivesDeath(t *testing.T) {
	lines := testtier.Pick(2_000, 8_000)
	processes := startRing(t, 4)
	path := writeLines(t, lines)
	a, out, errs := realApp(processes[3], processes[0]) // the first server in the list is the one that dies
	atOperation(a, int64(lines/6), processes[3].stop)
	if code := a.run(t.Context(), []string{"import", path}); code != cli.ExitOK {
		t.Fatalf("import: exit code %d\n%s%s", code, out, errs)
	}
	wantContains(t, out.String(), fmt.Sprintf("%s acknowledged, 0 failed", cli.GroupDigits(int64(lines))))

	dump := filepath.Join(t.TempDir(), "dump")
	runReal(t, cli.ExitOK, processes[:1], "export", dump, "--format", "tsv")
	want := make(map[string]bool)
	for line := range strings.Lines(readText(t, path)) {
		want[line] = true
	}
	for line := range strings.Lines(readText(t, dump)) {
		if !want[line] {
			t.Fatalf("export: %q is there twice, or was never put", line)
		}
		delete(want, line)
	}
	if len(want) > 0 {
		t.Errorf("export: %d keys are missing", len(want))
	}
}

// TestRealRefusals: nobody there, somebody else there, and a process that went away.
func TestRealRefusals(t *testing.T) {
	gone := startRing(t, 1)
	gone[0].stop()
	for _, args := range [][]string{{"get", "k"}, {"put", "k", "v"}, {"lookup", "k"}, {"ring"}, {"status"}, {"bench", "put"}, {"import", writeLines(t, 3)}, {"export"}} {
		_, errs := runReal(t, cli.ExitUnavailable, gone, args...)
		wantContains(t, errs, "cannot reach "+gone[0].addr+": connection refused", "CHORD_SERVER")
	}
	web := &liveProcess{addr: listenWith(t, func(c net.Conn) { fmt.Fprint(c, "HTTP/1.1 400 Bad Request\r\n\r\n") })}
	_, errs := runReal(t, cli.ExitUnavailable, []*liveProcess{web}, "get", "k")
	wantContains(t, errs, web.addr+" responds, but is not a chordd")
	ring := startRing(t, 1)
	_, errs = runReal(t, cli.ExitUnavailable, []*liveProcess{{addr: ring[0].admin}}, "get", "k")
	wantContains(t, errs, ring[0].admin+" responds, but is not a chordd")
	older := startRingWith(t, 1, variant{older: true})
	_, errs = runReal(t, cli.ExitUnavailable, ring, "status", "--admin", older[0].addr)
	wantContains(t, errs, "responds, but is not a chordd admin port")
	mute := &liveProcess{addr: listenWith(t, func(c net.Conn) { <-t.Context().Done() })}
	a, _, stderr := realApp(mute)
	a.diagnose = testProber(true).diagnose
	// The timeout is meant to expire: the listener never responds.
	if code := a.run(t.Context(), []string{"get", "k", "--timeout", "500ms"}); code != cli.ExitUnknown {
		t.Errorf("unresponsive server: exit code %d, want %d", code, cli.ExitUnknown)
	}
	wantContains(t, stderr.String(), "accepts connections but does not respond")
}

// TestRealInterrupt: an import that is interrupted ends in good order against a real ring, too, and --resume completes
// it.
func TestRealInterrupt(t *testing.T) {
	lines := testtier.Pick(2_000, 8_000)
	processes := startRing(t, 3)
	path := writeLines(t, lines)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	a, _, errs := realApp(processes...)
	atOperation(a, int64(lines/10), interrupt)
	if got, want := a.run(ctx, []string{"import", path}), cli.ExitInterrupted; got != want {
		t.Fatalf("exit code: got %d, want %d\n%s", got, want, errs)
	}
	if _, err := os.Stat(path + ".checkpoint"); err != nil {
		t.Fatal(err)
	}
	out, _ := runReal(t, cli.ExitOK, processes, "import", path, "--resume")
	if strings.HasPrefix(out, cli.Plural(int64(lines), "line")) {
		t.Errorf("the resumed import put all lines again: %s", out)
	}
	out, _ = runReal(t, cli.ExitOK, processes, "export", "-")
	if got := strings.Count(out, "\n"); got != lines {
		t.Errorf("export: got %d lines, want %d", got, lines)
	}
}
