package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

const offlineNote = "works offline: reads may be stale"

// peerRing is a peer-to-peer ring in virtual time. Commands go to its first peer, unless they name another one.
type peerRing struct {
	t     *testing.T
	peers []*testPeer
}

type testPeer struct {
	memnet.Host
	cfg   host.Config
	crash func()
}

func startPeers(t *testing.T, n int, change ...func(*host.Config)) *peerRing {
	r := &peerRing{t: t}
	for i := range n {
		p := &testPeer{Host: memnet.Server(i), cfg: host.PeerToPeerConfig()}
		ip := strings.TrimSuffix(p.Addr(), ":0")
		p.cfg.Listen, p.cfg.Resp, p.cfg.Memcached, p.cfg.Admin = ip+":7500", ip+":6379", ip+":11211", host.Off
		p.cfg.Data, p.cfg.Sync, p.cfg.VNodes, p.cfg.WorkOffline, p.cfg.AllowFlush = t.TempDir(), "always", 2, true, true
		for _, f := range change {
			f(&p.cfg)
		}
		if i > 0 {
			p.cfg.Join = []string{r.peers[0].cfg.Listen}
		}
		r.peers = append(r.peers, p)
		<-p.start(t)
	}
	time.Sleep(10 * time.Second) // until all peers are replicas
	return r
}

// start returns a channel that is closed when the peer has joined.
func (p *testPeer) start(t *testing.T) (joined chan struct{}) {
	joined = make(chan struct{})
	join, done := sync.OnceFunc(func() { close(joined) }), make(chan error)
	var kill atomic.Pointer[func()]
	o := host.Options{
		Ready:     func(*rpc.Here) { join() },
		Running:   func(f func(), _ *store.Pebble) { kill.Store(&f) },
		TuneStore: func(o *store.PebbleOptions) { o.BallastBytes = 0 },
	}
	go func() { done <- host.Run(context.Background(), context.Background(), p.cfg, o) }()
	synctest.Wait()
	p.crash = sync.OnceFunc(func() {
		(*kill.Load())()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(p.crash)
	return joined
}

func (p *testPeer) setAsleep(asleep bool) {
	p.SetUplink(memnet.Link{Down: asleep})
	p.SetDownlink(memnet.Link{Down: asleep})
}

// run runs a command that must end with the given exit code within the given virtual time.
func (r *peerRing) run(exit int, limit time.Duration, stdin, command string) (stdout, stderr string) {
	r.t.Helper()
	a, out, errs := realApp()
	a.LookupEnv = testEnv(map[string]string{"CHORD_SERVER": r.peers[0].cfg.Listen})
	a.stdin, a.diagnose = strings.NewReader(stdin), prober{network.Dial, time.Second}.diagnose
	ctx, cancel := context.WithTimeout(r.t.Context(), limit+time.Minute)
	defer cancel()
	began := time.Now()
	if got, took := a.run(ctx, strings.Fields(command)), time.Since(began); got != exit || took > limit {
		r.t.Errorf("chord %s: exit code %d after %v, want %d within %v: %s", command, got, took, exit, limit, errs)
	}
	return out.String(), errs.String()
}

// prompt is the time of a command that waits for no timeout. The links have no delay.
const prompt = 100 * time.Millisecond

// offline runs a command that a peer must serve by itself.
func (r *peerRing) offline(exit int, stdin, command string) (stdout string) {
	r.t.Helper()
	stdout, stderr := r.run(exit, prompt, stdin, command)
	if strings.Count(stderr, offlineNote) != 1 {
		r.t.Errorf("chord %s: stderr is %q, want one note on offline work", command, stderr)
	}
	return stdout
}

func (r *peerRing) want(what, got, want string) {
	r.t.Helper()
	if got != want {
		r.t.Errorf("%s: got %.80q, want %.80q", what, got, want)
	}
}

// converse sends commands to a port, and checks how their replies begin.
func (r *peerRing) converse(addr string, commandsAndReplies ...string) {
	r.t.Helper()
	for i := 0; i < len(commandsAndReplies); i += 2 {
		conn, err := network.Dial(r.t.Context(), "tcp", addr)
		if err != nil {
			r.t.Fatal(err)
		}
		command, want := commandsAndReplies[i], commandsAndReplies[i+1]
		fmt.Fprintf(conn, "%s\r\n", command)
		_ = conn.SetReadDeadline(time.Now().Add(time.Second))
		var got string
		for in := bufio.NewReader(conn); err == nil && len(got) < len(want); {
			var line string
			line, err = in.ReadString('\n')
			got += strings.TrimSpace(line) + " "
		}
		if conn.Close(); !strings.HasPrefix(got, want) {
			r.t.Errorf("%s: got %q (%v), want %q", command, got, err, want)
		}
	}
}

// blocks returns a value of two blocks.
func blocks(fill string) string { return strings.Repeat(fill, 300<<10) }

func (r *peerRing) checkCommands() {
	r.t.Helper()
	r.offline(0, "", "put a/2 new")
	r.offline(0, "", "put b/1 x")
	r.offline(0, "", "del a/3")
	r.offline(cli.ExitNotFound, "", "get a/3")
	r.want("get", r.offline(0, "", "get a/2"), "new")
	if got := r.offline(0, "", "get a/1 -o json"); !strings.HasPrefix(got, `{"key":"a/1","value":"old",`) {
		r.t.Errorf("get -o json prints %q", got)
	}
	r.want("keys", fmt.Sprint(slices.Sorted(strings.FieldsSeq(r.offline(0, "", "keys a/")))), "[a/1 a/2]")
	r.want("an empty listing", r.offline(0, "", "keys nothing"), "")
	r.want("get --prefix", r.offline(0, "", "get --prefix b/"), "b/1\tx\n")
	r.want("export", r.offline(0, "", "export --prefix b/ --format tsv"), "b/1\tx\n")
	r.offline(0, "", "del --prefix b/")
	r.offline(cli.ExitNotFound, "", "get b/1")
	r.offline(0, "", "put a/3 again")

	for _, command := range []string{"incr n", "put --create c 1", "cas a/1 other 1", "lock l -- go", "gc-chunks", "export --strict --prefix nothing", "get a/1 --consistency all"} {
		if _, stderr := r.run(cli.ExitConsistency, prompt, "", command); !strings.Contains(stderr, "Other operations") {
			r.t.Errorf("chord %s does not explain what needs a quorum: %s", command, stderr)
		}
	}
	r.checkClients()
	time.Sleep(2 * time.Second) // until the peer has opened its other ports again
	r.converse(r.peers[0].cfg.Resp,
		"SET r 1", "+OK", "SET e 2 EX 100", "+OK", "GET r", "$1 1", "MGET a/1 e", "*2 $3 old $1 2", "EXISTS r e x", ":2", "TTL e", ":100",
		"SET {t}1 5\r\nGET {t}1\r\nSET {t}1 6\r\nMGET {t}1 {t}2\r\nEXISTS {t}1 {t}2\r\nDEL {t}1", "+OK $1 5 +OK *2 $1 6 $-1 :1 :1",
		"RENAME r s", "-UNAVAILABLE",
		"KEYS r", "*1 $1 r", "SCAN 0 MATCH r COUNT 1000", "*2 $1 0 *1 $1 r", "DEL r e x", ":2", "GET r", "$-1", "INCR r", "-UNAVAILABLE", "LPUSH l x", "-UNAVAILABLE")
	r.converse(r.peers[0].cfg.Memcached,
		"set m 5 0 1\r\nx", "STORED", "get m", "VALUE m 5 1 x END", "delete m", "DELETED", "delete m", "NOT_FOUND", "get m", "END", "add m 0 0 1\r\nx", "SERVER_ERROR",
		"cas m 0 0 1 1\r\nx", "SERVER_ERROR", "flush_all", "SERVER_ERROR")
	r.converse(r.peers[0].cfg.Resp, "SUNIONSTORE x y z", "-UNAVAILABLE", "FLUSHALL", "-UNAVAILABLE", "GET a/1", "$3 old")
}

// checkClients checks that an rpc.Client and plain gRPC get offline answers without asking for them.
func (r *peerRing) checkClients() {
	r.t.Helper()
	ctx, addr := r.t.Context(), r.peers[0].cfg.Listen
	c, err := rpc.NewClient(rpc.DefaultClientConfig(addr))
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	if got, err := c.Get(ctx, []byte("a/1"), node.LevelQuorum); string(got.Value) != "old" || !got.Offline {
		r.t.Errorf("rpc.Client.Get returns %+v, %v", got, err)
	}
	found := false
	err = c.Scan(ctx, ring.FullArc(), node.Cursor{}, rpc.ScanOptions{}, func(record node.Record) error {
		found = found || string(record.Key) == "a/1"
		return nil
	})
	if !found || err != nil {
		r.t.Errorf("rpc.Client.Scan has found the key: %v, %v", found, err)
	}
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return network.Dial(ctx, "tcp", addr) }))
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	if got, err := chordv1.NewKVServiceClient(conn).Get(ctx, &chordv1.GetRequest{Key: []byte("a/1")}); string(got.GetValue()) != "old" || !got.GetOffline() {
		r.t.Errorf("KVService.Get returns %v, %v", got, err)
	}
}

func TestOfflinePeer(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 2)
		if _, stderr := r.run(0, prompt, "", "mput a/1=old a/2=old a/3=old"); strings.Contains(stderr, offlineNote) {
			t.Errorf("a peer with a quorum is called offline: %s", stderr)
		}
		r.run(0, time.Second, blocks("a"), "put --chunked replaced -")
		r.run(0, time.Second, blocks("b"), "put --chunked deleted -")
		r.peers[1].setAsleep(true)
		time.Sleep(6 * time.Second)                               // until the failure is known, because a write has an unknown outcome before that
		r.run(0, 10*time.Second, "", "put early 1 --timeout 20s") // waits until the peer works offline
		r.checkCommands()

		r.want("a chunked value", r.offline(0, "", "get replaced"), blocks("a"))
		r.offline(0, blocks("c"), "put --chunked replaced -")
		r.offline(0, blocks("d"), "put --chunked replaced -")
		r.offline(0, "", "del deleted")
		r.want("a chunked value that was written offline", r.offline(0, "", "get replaced"), blocks("d"))
		r.converse(r.peers[0].cfg.Resp, "DBSIZE", ":5")

		r.peers[1].setAsleep(false)
		time.Sleep(90 * time.Second) // also for --older-than
		other := " --server " + r.peers[1].cfg.Listen
		got, _ := r.run(0, prompt, "", "get replaced"+other)
		r.want("the replayed value", got, blocks("d"))
		r.run(cli.ExitNotFound, prompt, "", "get deleted"+other)
		if got, _ := r.run(0, time.Second, "", "gc-chunks --older-than 1m -o json"); got != "" {
			t.Errorf("blocks of overwritten values remain: %s", got)
		}
	})
}

// A peer that has restarted alone is not a member of its ring. A sleeping peer in the list of servers delays nothing.
func TestOfflinePeerAfterRestart(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 2)
		r.run(0, prompt, "", "mput a/1=old a/2=old a/3=old")
		slices.Reverse(r.peers) // the first peer would restart the ring by itself
		home, asleep := r.peers[0], r.peers[1]
		asleep.setAsleep(true)
		asleep.crash()
		home.crash()
		home.start(t)
		r.run(0, 12*time.Second, "", "put early 1 --timeout 20s --server "+home.cfg.Listen+","+asleep.cfg.Listen)
		r.checkCommands()
		r.offline(0, "", "put k v --server "+home.cfg.Listen+","+asleep.cfg.Listen)
		r.run(0, 500*time.Millisecond, "", "get k --server "+asleep.cfg.Listen+","+home.cfg.Listen)
	})
}

// Two peers of four work offline, and each has its own writes. A client uses the first server of its list, even if the
// second one responds sooner.
func TestHomePeer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 4)
		r.peers[2].setAsleep(true)
		r.peers[3].setAsleep(true)
		memnet.Connect(memnet.Link{Delay: prompt}, r.peers[0].Host, r.peers[1].Host) // no operation may cross it
		time.Sleep(20 * time.Second)
		first, second := r.peers[0].cfg.Listen, r.peers[1].cfg.Listen
		for i := range 20 {
			r.offline(0, "", fmt.Sprintf("put k%d first --server %s", i, first))
			r.offline(0, "", fmt.Sprintf("put k%d second --server %s", i, second))
		}
		memnet.Connect(memnet.Link{Delay: 10 * time.Millisecond}, memnet.Clients, r.peers[0].Host)
		got, _ := r.run(0, time.Second, "", "get --prefix k --server "+first+","+second)
		if strings.Count(got, "\tfirst\n") != 20 {
			t.Errorf("the client does not read the writes of its first server:\n%s", got)
		}
		r.peers[0].crash()
		got, _ = r.run(0, 5*time.Second, "", "get k1 --server "+first+","+second)
		r.want("without the first server", got, "second")
	})
}

func TestAdviceToWorkOffline(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 2, func(c *host.Config) { c.WorkOffline = false })
		r.peers[1].setAsleep(true)
		time.Sleep(15 * time.Second)
		for command, want := range map[string]bool{"get k": true, "mput k=v": true, "keys": true, "incr n": false} {
			if _, stderr := r.run(cli.ExitConsistency, time.Minute, "", command); strings.Contains(stderr, "--work-offline") != want {
				t.Errorf("chord %s: advises --work-offline: want %v: %s", command, want, stderr)
			}
		}
	})
}

// In a ring with more peers than replicas, a listing would be incomplete.
func TestOfflineListingNeedsAllKeys(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startPeers(t, 5, func(c *host.Config) { c.Replicas, c.VNodes = 3, 4 })
		slices.Reverse(r.peers) // the earlier peers have had all keys
		for _, p := range r.peers[1:] {
			p.setAsleep(true)
		}
		time.Sleep(30 * time.Second)
		r.run(0, time.Second, "", "put k v")
		uncopied := 0
		for i := range 20 {
			key := fmt.Sprint(i, "key")
			a, _, _ := realApp()
			if a.run(t.Context(), []string{"get", key, "--timeout", "2s", "--server", r.peers[0].cfg.Listen}) != cli.ExitNotFound {
				uncopied++
				r.run(0, time.Second, "", "del "+key) // the key may exist
			}
		}
		if uncopied == 0 {
			t.Error("the peer has a copy of all keys")
		}
		r.run(cli.ExitConsistency, time.Minute, "", "keys nothing")
	})
}

// A new command needs a quorum until it is listed, and the list names only commands that exist.
func TestCommandsNeedAQuorumByDefault(t *testing.T) {
	a, _, _ := realApp()
	root := newRoot(a)
	for _, name := range offlineReaders {
		if cmd, _, err := root.Find([]string{name}); err != nil || cmd.Name() != name {
			t.Errorf("%s is not a command: %v", name, err)
		}
	}
	required := false
	root.AddCommand(&cobra.Command{Use: "new", Run: func(cmd *cobra.Command, _ []string) { required = forced.QuorumRequired(cmd.Context()) }})
	root.SetArgs([]string{"new"})
	if err := root.ExecuteContext(t.Context()); err != nil || !required {
		t.Errorf("a new command requires a quorum: %v, %v", required, err)
	}
}
