package rpc_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

func TestLargestProgram(t *testing.T) {
	testtier.FullOnly(t)
	bubble(t, func(t *testing.T) {
		runner := newProgramRunner()
		s, peers := serveSecure(t, runner), newPeers(t, rpc.WithPeerAccess(certificates(ringKeys, 2)))
		op := program(node.MaxProgramBytes+1, node.MaxProgramBytes)
		if _, err := peers.Do(t.Context(), s.node(), op); !errors.Is(err, node.ErrInvalid) || rpc.MaybeApplied(err) {
			t.Errorf("above the limit: got %v", err)
		}
		op.Value = op.Value[:node.MaxProgramBytes]
		gone := ring.Ref{ID: newLocal(3, "").Identity.Node(0), Addr: s.addr}
		if _, err := peers.Do(t.Context(), gone, op); !errors.Is(err, node.ErrNoNode) || rpc.MaybeApplied(err) {
			t.Errorf("for another server: got %v", err)
		}
		if r, err := peers.Do(t.Context(), s.node(), op); err != nil || !bytes.Equal(r.Value, op.Value) || runner.runs.Load() != 1 {
			t.Errorf("got %d bytes and %v after %d runs", len(r.Value), err, runner.runs.Load())
		}
	})
}

// slowListener accepts connections that carry 1 MiB per second in each direction.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return slowConn{conn}, err
}

type slowConn struct{ net.Conn }

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(time.Duration(n) * time.Second >> 20)
	return n, err
}

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * time.Second >> 20)
	return c.Conn.Write(b)
}

// TestLargeTransfersHoldNobodyUp: transfers that take longer than the stall timeout neither delay small operations nor
// break the connection.
func TestLargeTransfersHoldNobodyUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serveOn(t, slowListener{listen(t, "127.0.0.1:0")}, newProgramRunner(), rpc.ServerOptions{})
		local := newLocal(2, "127.0.0.1:1")
		local.Config = node.DefaultConfig()
		peers := rpc.NewPeers(local)
		defer peers.Close()
		if _, err := peers.Do(t.Context(), s.node(), program(1, 1)); err != nil { // opens the connection for batches
			t.Fatal(err)
		}
		done := make(chan []node.Answer, 1)
		go func() {
			done <- doAll(within(t, time.Minute), peers, s.node(), program(6<<20, 1), program(1, 6<<20), program(1, 1))
		}()
		for len(done) == 0 {
			if _, err := peers.Do(within(t, 50*time.Millisecond), s.node(), program(1, 1)); err != nil {
				t.Errorf("a small program: %v", err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		answers := <-done
		if len(answers) != 3 || answers[0].Index != 2 {
			t.Errorf("got %d answers, and the first is for operation %d", len(answers), answers[0].Index)
		}
		for _, a := range answers {
			if a.Err != nil {
				t.Error(a.Err)
			}
		}
	})
}

func TestMemoryOfLargePrograms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var running atomic.Int64
		proceed := make(chan struct{})
		s := serve(t, &stub{serve: func(context.Context, node.Op) (node.Result, error) {
			running.Add(1)
			<-proceed
			return node.Result{}, nil
		}}, rpc.ServerOptions{MaxUnread: 4 * node.MaxProgramBytes})
		peers, done := newPeers(t), make(chan []node.Answer)
		go func() {
			done <- doAll(t.Context(), peers, s.node(), slices.Repeat([]node.Op{program(node.MaxProgramBytes/3, 0)}, 4)...)
		}()
		time.Sleep(time.Second)
		if n := running.Load(); n != 3 {
			t.Errorf("%d programs are in memory, but there is room for 3", n)
		}
		close(proceed)
		for _, a := range <-done {
			if a.Err != nil {
				t.Error(a.Err)
			}
		}
	})
}

// answersTogether is a server that delivers the same reply to all programs of a message in one call.
type answersTogether struct {
	stub
	reply []byte
}

func (p *answersTogether) ServeAll(_ context.Context, ops []node.Op, answer func([]node.Answer)) {
	answers := make([]node.Answer, len(ops))
	for i := range answers {
		answers[i] = node.Answer{Index: i, Result: node.Result{Value: p.reply}}
	}
	answer(answers)
}

func TestMemoryOfLargeReplies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		owner, m := &answersTogether{reply: make([]byte, node.MaxProgramBytes/2+1)}, rpc.NewMetrics()
		owner.serve = func(context.Context, node.Op) (node.Result, error) { return node.Result{Value: owner.reply}, nil }
		s := serve(t, owner, rpc.ServerOptions{MaxUnread: node.MaxProgramBytes, Metrics: m})
		peers, conn := newPeers(t), dial(t, s.addr)
		held := func() int {
			synctest.Wait()
			return int(sum(t, m, "chord_rpc_unread_bytes"))
		}

		unclaimed, err := chordv1.NewKVServiceClient(conn).Change(within(t, 10*time.Second),
			&chordv1.ChangeRequest{Kind: chordv1.ChangeKind_CHANGE_KIND_PROGRAM, Key: key(1), Direct: true})
		if err != nil || unclaimed.GetTicket() == 0 || held() != len(owner.reply) {
			t.Fatalf("got the ticket %d and %v, with %d bytes held", unclaimed.GetTicket(), err, held())
		}
		if _, err := peers.Do(within(t, time.Second), s.node(), program(1, 0)); !errors.Is(err, node.ErrUnknown) {
			t.Errorf("without room for the reply: got %v", err)
		}
		// These wait until the ticket has expired, and then for each other.
		for _, a := range doAll(within(t, time.Minute), peers, s.node(), program(1, 0), program(1, 0)) {
			if a.Err != nil || len(a.Result.Value) != len(owner.reply) {
				t.Errorf("got %d bytes, %v", len(a.Result.Value), a.Err)
			}
		}
		if n := held(); n != 0 {
			t.Errorf("%d bytes are still held", n)
		}
		stream, err := chordv1.NewProgramServiceClient(conn).Claim(within(t, time.Second), &chordv1.ClaimRequest{Ticket: unclaimed.GetTicket()})
		if err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("an expired ticket: got %v", err)
		}
	})
}

// ticketsOnly is a KVService that answers every operation with a ticket.
type ticketsOnly struct {
	chordv1.UnimplementedKVServiceServer
}

func (ticketsOnly) Batch(stream chordv1.KVService_BatchServer) error {
	for {
		m, err := stream.Recv()
		for _, call := range m.GetCalls() {
			reply := &chordv1.OpReply{Seq: call.GetSeq(), Reply: &chordv1.OpReply_Change{Change: &chordv1.ChangeResponse{Ticket: 1}}}
			err = stream.Send(&chordv1.OpBatchReply{Replies: []*chordv1.OpReply{reply}})
		}
		if err != nil {
			return err
		}
	}
}

// TestServerWithoutProgramService: a large program is rejected without effect, but a lost reply means that the outcome
// is unknown. Neither makes the server count as dead.
func TestServerWithoutProgramService(t *testing.T) {
	bubble(t, func(t *testing.T) {
		lis, server := listen(t, "127.0.0.1:0"), grpc.NewServer()
		chordv1.RegisterKVServiceServer(server, ticketsOnly{})
		go func() { _ = server.Serve(lis) }()
		defer server.Stop()
		peers, to := newPeers(t, rpc.WithPeerCredentials(insecure.NewCredentials())), ring.Ref{Addr: lis.Addr().String()}
		if _, err := peers.Do(t.Context(), to, program(2<<20, 1)); !errors.Is(err, node.ErrInvalid) || rpc.MaybeApplied(err) || errors.Is(err, node.ErrUnreachable) {
			t.Errorf("a large program: got %v", err)
		}
		if _, err := peers.Do(t.Context(), to, program(1, 1)); !errors.Is(err, node.ErrUnknown) || !rpc.MaybeApplied(err) || errors.Is(err, node.ErrUnreachable) {
			t.Errorf("a lost reply: got %v", err)
		}
	})
}

func TestMalformedLargePrograms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		runner := newProgramRunner()
		client := chordv1.NewProgramServiceClient(dial(t, serve(t, runner, rpc.ServerOptions{}).addr))
		change := &chordv1.ChangeRequest{Kind: chordv1.ChangeKind_CHANGE_KIND_PROGRAM, Key: []byte("1")}
		for want, parts := range map[string][]*chordv1.RunRequest{
			"deadline: missing":           {{Change: change}},
			"not a known kind":            {{Size: 1, Data: []byte("a")}},
			"accepts only programs":       {{Change: &chordv1.ChangeRequest{Kind: chordv1.ChangeKind_CHANGE_KIND_APPEND, Key: key(1)}}},
			"but the limit is":            {{Change: change, Size: node.MaxProgramBytes + 1}},
			"ended after 2 of 3 bytes":    {{Change: change, Size: 3, Data: []byte("a")}, {Data: []byte("b")}},
			"more than the announced 1 b": {{Change: change, Size: 1, Data: []byte("a")}, {Data: []byte("b")}},
		} {
			ctx := within(t, time.Second)
			if want == "deadline: missing" {
				ctx = t.Context()
			}
			stream, err := client.Run(ctx)
			if err != nil {
				t.Fatal(err)
			}
			for _, part := range parts {
				_ = stream.Send(part) // CloseAndRecv returns the error
			}
			if _, err := stream.CloseAndRecv(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
		if n := runner.runs.Load(); n != 0 {
			t.Errorf("%d programs have run", n)
		}
	})
}
