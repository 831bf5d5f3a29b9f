package rpc_test

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// pattern returns bytes whose period does not divide the size of a part, so that misplaced parts are noticed.
func pattern(size int) []byte { return bytes.Repeat([]byte("0123456789a"), size/11+1)[:size] }

// program returns a program of the given size, to which programRunner replies with replySize bytes.
func program(size, replySize int) node.Op {
	return node.Op{Kind: node.OpProgram, Key: []byte(strconv.Itoa(replySize)), Value: pattern(size)}
}

// programRunner is a server that answers the operations that program returns.
type programRunner struct {
	stub
	runs atomic.Int64
}

func newProgramRunner() *programRunner {
	p := new(programRunner)
	p.serve = func(_ context.Context, op node.Op) (node.Result, error) {
		if op.Kind != node.OpProgram {
			return node.Result{}, nil
		}
		p.runs.Add(1)
		size, err := strconv.Atoi(string(op.Key))
		return node.Result{Value: pattern(size)}, err
	}
	p.do = p.serve
	return p
}

func (s *served) node() ring.Ref { return ring.Ref{ID: s.local.Identity.Node(0), Addr: s.addr} }

// doAll returns the outcomes of Peers.DoAll in the order of their arrival.
func doAll(ctx context.Context, peers *rpc.Peers, to ring.Ref, ops ...node.Op) (answers []node.Answer) {
	peers.DoAll(ctx, to, ops, func(i int, r node.Result, err error) {
		answers = append(answers, node.Answer{Index: i, Result: r, Err: err})
	})
	return answers
}

func TestProgramsTravelOnEveryPath(t *testing.T) {
	type do = func(op node.Op) (node.Result, error)
	for name, connect := range map[string]func(t *testing.T, proc *stub) do{
		"frames": func(t *testing.T, proc *stub) do {
			s, peers := serve(t, proc, rpc.ServerOptions{}), newPeers(t)
			return func(op node.Op) (node.Result, error) { return peers.Do(t.Context(), s.node(), op) }
		},
		"gRPC": func(t *testing.T, proc *stub) do {
			s, peers := serve(t, proc, rpc.ServerOptions{}), newPeers(t, rpc.WithPeerCredentials(insecure.NewCredentials()))
			return func(op node.Op) (node.Result, error) { return peers.Do(t.Context(), s.node(), op) }
		},
		"DoAll with TLS": func(t *testing.T, proc *stub) do {
			s, peers := serveSecure(t, proc), newPeers(t, rpc.WithPeerAccess(certificates(ringKeys, 2)))
			return func(op node.Op) (node.Result, error) {
				a := doAll(t.Context(), peers, s.node(), op)[0]
				return a.Result, a.Err
			}
		},
		"client with a server's credentials": func(t *testing.T, proc *stub) do {
			c := newClient(t, serveSecure(t, proc).addr, certificates(ringKeys, 2).Pass())
			return func(op node.Op) (node.Result, error) { return c.Do(t.Context(), op) }
		},
	} {
		runBubble(t, name, func(t *testing.T) {
			arrived := make(chan node.Op, 10)
			run := func(_ context.Context, op node.Op) (node.Result, error) {
				if op.Kind != node.OpProgram {
					return node.Result{}, nil
				}
				arrived <- op
				size, _ := strconv.Atoi(string(op.Key))
				return node.Result{Value: pattern(size), Acks: 2, Fresh: true}, nil
			}
			do := connect(t, &stub{do: run, serve: run})
			large := wire.MessageLimit(node.DefaultConfig()) + 1
			for _, sizes := range [][2]int{{10, 10}, {1 << 20, 64 << 10}, {10, large}, {large, 10}, {large, large}} {
				op := program(sizes[0], sizes[1])
				op.Request, op.Floor, op.Retry, op.Age, op.Level = node.RequestID{1, 2}, 7, true, time.Second, node.LevelAll
				r, err := do(op)
				if err != nil || !bytes.Equal(r.Value, pattern(sizes[1])) || r.Acks != 2 || !r.Fresh {
					t.Fatalf("%v: got %d bytes, %d acks, fresh %v, error %v", sizes, len(r.Value), r.Acks, r.Fresh, err)
				}
				if len(arrived) != 1 || !reflect.DeepEqual(<-arrived, op) {
					t.Fatalf("%v: the program did not arrive exactly once and unchanged", sizes)
				}
			}
		})
	}
}

func TestUnaryProgram(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := rpc.NewMetrics()
		conn := dial(t, serve(t, newProgramRunner(), rpc.ServerOptions{Metrics: m}).addr)
		r, err := chordv1.NewKVServiceClient(conn).Change(t.Context(), &chordv1.ChangeRequest{Kind: chordv1.ChangeKind_CHANGE_KIND_PROGRAM, Key: []byte("5")})
		if err != nil || string(r.GetReply()) != "01234" {
			t.Errorf("got %v, %v", r, err)
		}
		c := chordv1.NewKVServiceClient(conn)
		if _, err := c.Change(t.Context(), &chordv1.ChangeRequest{Kind: chordv1.ChangeKind_CHANGE_KIND_PROGRAM, Key: []byte("5"), Floor: 1, Request: bytes.Repeat([]byte{1}, 16)}); err != nil {
			t.Errorf("a program that may write: %v", err)
		}
		counted := map[string]uint64{}
		m.Operations(func(kind node.Kind, durations *dto.Histogram) { counted[kind.String()] += durations.GetSampleCount() })
		if counted["program"] != 1 || counted["get"] != 1 { // the read-only program counts as a read
			t.Errorf("the metrics count %v", counted)
		}
	})
}

// queueing is a server that answers a program only after ServeAll has returned, as a real owner does.
type queueing struct {
	stub
	queue chan func()
	ctx   chan context.Context
}

func (q *queueing) ServeAll(ctx context.Context, ops []node.Op, answer func([]node.Answer)) {
	for i := range ops {
		if ops[i].Kind != node.OpProgram {
			answer([]node.Answer{{Index: i}})
			continue
		}
		q.ctx <- ctx
		q.queue <- func() { answer([]node.Answer{{Index: i, Result: node.Result{Value: ops[i].Value}, Err: ctx.Err()}}) }
	}
}

func newQueueing() *queueing {
	return &queueing{queue: make(chan func(), 1000), ctx: make(chan context.Context, 1000)}
}

// TestQueuedPrograms: a program keeps its sender's deadline and its bytes while it waits, and a long wait does not make
// the server look stalled.
func TestQueuedPrograms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		owner := newQueueing()
		s := serve(t, owner, rpc.ServerOptions{})
		peers := newPeers(t, rpc.WithConnectionLost(func(string) { t.Error("the connection was closed") }))
		ops := []node.Op{program(5, 0), {Kind: node.OpGet, Key: key(1)}, program(50, 0)}
		const timeout = 40 * time.Second
		sent, done := time.Now(), make(chan []node.Answer)
		go func() { done <- doAll(within(t, timeout), peers, s.node(), ops...) }()
		for range 2 {
			deadline, _ := (<-owner.ctx).Deadline()
			if left := deadline.Sub(sent); left > timeout || left < timeout*9/10 {
				t.Errorf("the program has %v, but its sender waits for %v", left, timeout)
			}
			if _, err := peers.Do(t.Context(), s.node(), node.Op{Kind: node.OpPut, Key: key(2), Value: make([]byte, 500)}); err != nil {
				t.Error(err)
			}
			time.Sleep(15 * time.Second)
			(<-owner.queue)()
		}
		for _, a := range <-done {
			if a.Err != nil || !bytes.Equal(a.Result.Value, ops[a.Index].Value) {
				t.Errorf("operation %d: got %q, %v", a.Index, a.Result.Value, a.Err)
			}
		}
	})
}

// TestSenderThatDoesNotReadBlocksNoTag: one task answers the programs of all senders, so it must never wait for one.
func TestSenderThatDoesNotReadBlocksNoTag(t *testing.T) {
	bubble(t, func(t *testing.T) {
		owner := newQueueing()
		stream, err := chordv1.NewKVServiceClient(dial(t, serve(t, owner, rpc.ServerOptions{}).addr)).Batch(within(t, time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		const programs = 400 // their replies fill the flow-control window and the queue of the stream
		change := &chordv1.ChangeRequest{Kind: chordv1.ChangeKind_CHANGE_KIND_PROGRAM, Key: key(1), Value: pattern(60 << 10), Direct: true}
		for seq := range uint64(programs) {
			if err := stream.Send(&chordv1.OpBatch{Calls: []*chordv1.OpCall{{Seq: seq, Op: &chordv1.OpCall_Change{Change: change}}}}); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		for range programs {
			(<-owner.queue)()
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the owner waited for %v", waited)
		}
	})
}

func TestOnlyServersUsePrograms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		runner := newProgramRunner()
		s := serveSecure(t, runner)
		replyKey := []byte(node.ReplyPrefix + "{a}1")
		txn, err := node.Txn([]node.Op{{Kind: node.OpPut, Key: replyKey}, {Kind: node.OpGet, Key: []byte("{a}")}})
		if err != nil {
			t.Fatal(err)
		}
		for _, grant := range []access.Grant{{Role: access.Client, Name: "web", All: access.WriteAll}, {Role: access.Operator, Name: "alice"}} {
			c := newClient(t, s.addr, passOf(t, ringKeys, grant))
			for _, op := range []node.Op{
				program(10, 10), program(2<<20, 10), {Kind: node.OpGet, Key: replyKey}, {Kind: node.OpDelete, Key: replyKey}, txn,
			} {
				if _, err := c.Do(t.Context(), op); !errors.Is(err, access.ErrDenied) || !strings.Contains(err.Error(), "reserved for servers") {
					t.Errorf("%v by %v: got %v", op.Kind, grant, err)
				}
			}
			change := &chordv1.ChangeRequest{Kind: chordv1.ChangeKind_CHANGE_KIND_PROGRAM, Key: []byte("1"), Direct: true}
			conn, err := rpc.NewConn(s.addr, rpc.WithPass(passOf(t, ringKeys, grant))...)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := chordv1.NewKVServiceClient(conn).Change(t.Context(), change); status.Code(err) != codes.PermissionDenied {
				t.Errorf("a unary program by %v: got %v", grant, err)
			}
			_ = conn.Close()
		}
		if n := runner.runs.Load(); n != 0 {
			t.Errorf("%d programs have run", n)
		}
	})
}

// TestClientsSkipReplyKeys: a client may not read those keys, so a scan or a watch would fail if it tried.
func TestClientsSkipReplyKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newFakeRing(t, 3).client(nil)
		for _, k := range []string{node.ReplyPrefix + "1", "a"} {
			if _, err := c.Put(t.Context(), []byte(k), []byte("of "+k), node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
		}
		var got scanned
		if err := got.collect(t, c, ring.FullArc(), node.Cursor{}, rpc.ScanOptions{}); err != nil {
			t.Fatal(err)
		}
		sameKeys(t, got.keys, [][]byte{[]byte("a")})
		l := watchPrefix(t, c, "", rpc.PrefixOptions{})
		l.awaitBegun()
		l.await(map[string]string{"a": "of a"})
	})
}

// TestLargestJournalsTravel: journals with the largest value and receipts fit in the messages in both directions, also
// when values are small and the receipts outweigh them.
func TestLargestJournalsTravel(t *testing.T) {
	for _, maxValue := range []int{1 << 10, 1 << 20} {
		runBubble(t, strconv.Itoa(maxValue), func(t *testing.T) {
			journal := record(1)
			journal.Value, journal.History = pattern(node.MaxTxnBytes(maxValue)), "\x01"
			journal.Receipts = node.Receipts(pattern(node.MaxReceiptsBytes))
			lis := listen(t, "127.0.0.1:0")
			local, sender := newLocal(1, lis.Addr().String()), newLocal(2, "127.0.0.1:1")
			local.Config.MaxValueBytes, sender.Config.MaxValueBytes = maxValue, maxValue
			s := serveAs(t, lis, local, &stub{
				apply: func(_ context.Context, records []node.Record) ([]node.Version, error) {
					if slices.ContainsFunc(records, func(r node.Record) bool { return !reflect.DeepEqual(r, journal) }) {
						t.Error("a record has changed on its way to the replica")
					}
					return make([]node.Version, len(records)), nil
				},
				fetch: func(_ context.Context, wants []node.Want) ([]node.Found, error) {
					return slices.Repeat([]node.Found{{Version: journal.Version, Record: journal}}, len(wants)), nil
				},
			}, rpc.ServerOptions{})
			peers := rpc.NewPeers(sender)
			defer peers.Close()
			n := 2 * wire.MessageLimit(local.Config) / journal.Size()
			if _, err := peers.Apply(t.Context(), memberAt(s.node()), node.Ballot{}, slices.Repeat([]node.Record{journal}, n), nil); err != nil {
				t.Error(err)
			}
			for _, a := range peers.Exchange(t.Context(), memberAt(s.node()), slices.Repeat([]node.Part{{Wants: []node.Want{{Key: journal.Key}}}}, n)) {
				if a.Err != nil || !reflect.DeepEqual(a.Found[0].Record, journal) {
					t.Errorf("a record did not come back unchanged: %v", a.Err)
				}
			}
		})
	}
}

func TestHelloAnnouncesPrograms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var upgraded atomic.Bool
		lis := listen(t, "127.0.0.1:0")
		local := newLocal(1, lis.Addr().String())
		local.Upgraded = upgraded.Load
		s, peers := serveAs(t, lis, local, &stub{}, rpc.ServerOptions{}), newPeers(t)
		for _, want := range []bool{false, true} {
			upgraded.Store(want)
			if h, err := peers.Hello(t.Context(), s.addr); err != nil || !h.Programs || h.RingUpgraded != want {
				t.Errorf("got %+v, %v, want RingUpgraded %v", h, err, want)
			}
		}
	})
}
