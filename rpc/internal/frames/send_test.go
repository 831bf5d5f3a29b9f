package frames_test

import (
	"bytes"
	"net"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/rawio"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// TrySendMsg does not block if the other end does not read, and all messages later arrive whole and in order.
func TestTrySendToFullSocket(t *testing.T) {
	const longest = 4 << 20
	count := metrics.Into(nil).Traffic("")
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	accepted := make(chan *frames.Stream, 1)
	go func() {
		defer close(accepted)
		conn, err := lis.Accept()
		if err != nil {
			return
		}
		if stream, err := frames.Accept(conn, nil, longest, count); err == nil {
			accepted <- stream
		}
	}()
	conn, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	raw := rawio.Wrap(conn)
	sender, err := frames.Open(t.Context(), raw, nil, "/method", nil, longest, count)
	if err != nil {
		t.Fatal(err)
	}
	defer sender.Close()
	sender.UseSocket(raw)
	receiver := <-accepted
	defer receiver.Close()

	message := func(seq, size int) *wire.OpCalls {
		op := node.Op{Kind: node.OpPut, Key: []byte("k"), Value: bytes.Repeat([]byte{byte(seq)}, size)}
		return &wire.OpCalls{Items: []*wire.OpCall{{Header: wire.Header{Seq: uint64(seq)}, Op: op}}}
	}
	const small, large = 100 << 10, 2 << 20
	if sender.TrySendMsg(message(0, large)) {
		t.Fatal("a message was accepted that exceeds the socket's queue")
	}
	tried := 0
	for sender.TrySendMsg(message(tried, small)) {
		tried++
	}
	if tried == 0 {
		t.Fatal("an empty socket has accepted no message")
	}
	last := make(chan error, 1)
	go func() { last <- sender.SendMsg(message(tried, large)) }()
	for seq := range tried + 1 {
		want := message(seq, small)
		if seq == tried {
			want = message(seq, large)
		}
		var got wire.OpCalls
		if err := receiver.RecvMsg(&got); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got.AppendTo(nil), want.AppendTo(nil)) {
			t.Fatalf("message %d has changed", seq)
		}
	}
	if err := <-last; err != nil {
		t.Error(err)
	}
}
