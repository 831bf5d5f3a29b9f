package frames_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const (
	method  = "/chord.v1.Test/Batch"
	longest = 8 << 20
	buffer  = 16 << 10 // the size of a stream's read buffer
)

// traffic records the counts of a test's streams.
type traffic struct{ open, sent, received atomic.Int64 }

func (t *traffic) Opened()            { t.open.Add(1) }
func (t *traffic) Closed()            { t.open.Add(-1) }
func (t *traffic) Sent(bytes int)     { t.sent.Add(int64(bytes)) }
func (t *traffic) Received(bytes int) { t.received.Add(int64(bytes)) }

// message returns the largest message whose encoded size does not exceed size.
func message(size int) *wrapperspb.BytesValue {
	m := wrapperspb.Bytes(bytes.Repeat([]byte{byte(size), byte(size >> 8), 'x'}, size/3+1)[:size])
	for proto.Size(m) > size {
		m.Value = m.Value[:len(m.Value)-1]
	}
	return m
}

// connect returns both ends of a stream. Its connection is unbuffered, so a send blocks until the other end reads.
func connect(t *testing.T, count *traffic) (client, server *frames.Stream) {
	t.Helper()
	here, there := net.Pipe()
	accepted := make(chan error, 1)
	go func() {
		var err error
		server, err = frames.Accept(there, nil, longest, count)
		accepted <- err
	}()
	client, err := frames.Open(t.Context(), here, nil, method, nil, longest, count)
	if err := errors.Join(err, <-accepted); err != nil {
		t.Fatal(err)
	}
	return client, server
}

// played is a connection that replays recorded input.
type played struct {
	said *bytes.Reader
	sent bytes.Buffer
}

func play(said []byte) *played { return &played{said: bytes.NewReader(said)} }

func (p *played) Read(b []byte) (int, error)       { return p.said.Read(b) }
func (p *played) Write(b []byte) (int, error)      { return p.sent.Write(b) }
func (p *played) Close() error                     { return nil }
func (p *played) LocalAddr() net.Addr              { return &net.TCPAddr{Port: 1} }
func (p *played) RemoteAddr() net.Addr             { return &net.TCPAddr{Port: 2} }
func (p *played) SetDeadline(time.Time) error      { return nil }
func (p *played) SetReadDeadline(time.Time) error  { return nil }
func (p *played) SetWriteDeadline(time.Time) error { return nil }

// accepted is a server's response to a successful Upgrade.
const accepted = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chord-stream\r\nChord-Progress: 1\r\n\r\n"

// conversation returns the bytes that each end sends on a stream with one message in each direction.
func conversation(t testing.TB, size int) (asked, answered []byte) {
	t.Helper()
	here := play([]byte(accepted))
	client, err := frames.Open(t.Context(), here, nil, method, metadata.Pairs("token", "t"), longest, new(traffic))
	if err == nil {
		err = client.SendMsg(message(size))
	}
	if err != nil {
		t.Fatal(err)
	}
	there := play(here.sent.Bytes())
	server, err := frames.Accept(there, nil, longest, new(traffic))
	if err == nil {
		err = errors.Join(server.RecvMsg(new(wrapperspb.BytesValue)), server.SendMsg(message(size)))
	}
	if err != nil {
		t.Fatal(err)
	}
	server.End(nil)
	return here.sent.Bytes(), there.sent.Bytes()
}

// Messages of any size arrive whole, in order, in both directions at once.
func TestMessages(t *testing.T) {
	sizes := []int{0, 3, 4, 100, 3 << 20, 4<<20 + 511, 0, buffer, 1 << 20}
	for size := buffer - 7; size < buffer+7; size++ {
		sizes = append(sizes, size)
	}
	raced.Bubble(t, func(t *testing.T) {
		var count traffic
		client, server := connect(t, &count)
		var ends sync.WaitGroup
		total := 0
		for _, size := range sizes {
			total += 2 * (5 + proto.Size(message(size)))
		}
		for _, end := range []interface {
			SendMsg(m any) error
			RecvMsg(m any) error
		}{client, server} {
			ends.Go(func() {
				for _, size := range sizes {
					if err := end.SendMsg(message(size)); err != nil {
						t.Errorf("send %d bytes: %v", size, err)
					}
				}
			})
			ends.Go(func() {
				for _, size := range sizes {
					var got wrapperspb.BytesValue
					if err := end.RecvMsg(&got); err != nil || !bytes.Equal(got.GetValue(), message(size).GetValue()) {
						t.Errorf("receive %d bytes: got %d (%v)", size, len(got.GetValue()), err)
						return
					}
				}
			})
		}
		ends.Wait()
		if sent, received := count.sent.Load(), count.received.Load(); sent != int64(total) || received != sent {
			t.Errorf("counted %d bytes sent and %d received, want %d", sent, received, total)
		}
		client.Close()
		server.Close()
		client.Close()
		if n := count.open.Load(); n != 0 {
			t.Errorf("%d streams count as open", n)
		}
	})
}

// Two ends that both send, and read later, lose nothing.
func TestBothSendFirst(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		client, server := connect(t, new(traffic))
		defer client.Close()
		defer server.Close()
		for _, send := range []func(any) error{client.SendMsg, server.SendMsg} {
			go func() {
				for size := range 5 {
					if err := send(message(100 + size)); err != nil {
						t.Errorf("send: %v", err)
					}
				}
			}()
		}
		synctest.Wait() // both ends are blocked in a send
		for size := range 5 {
			for _, receive := range []func(any) error{server.RecvMsg, client.RecvMsg} {
				var got wrapperspb.BytesValue
				if err := receive(&got); err != nil || !bytes.Equal(got.GetValue(), message(100+size).GetValue()) {
					t.Fatalf("message %d: got %d bytes (%v)", size, len(got.GetValue()), err)
				}
			}
		}
	})
}

// A server learns the method, the metadata under gRPC's names, and the caller's identity.
func TestRequest(t *testing.T) {
	here := play([]byte(accepted))
	carried := metadata.Pairs("authorization", "Bearer x", "chord-cluster", "c", "user-agent", "peer", "several", "1", "several", "2")
	if _, err := frames.Open(t.Context(), here, nil, method, carried, longest, new(traffic)); err != nil {
		t.Fatal(err)
	}
	server, err := frames.Accept(play(here.sent.Bytes()), nil, longest, new(traffic))
	if err != nil {
		t.Fatal(err)
	}
	got, _ := metadata.FromIncomingContext(server.Context())
	for name, values := range carried {
		if strings.Join(got[name], ",") != strings.Join(values, ",") {
			t.Errorf("%s: got %q, want %q", name, got[name], values)
		}
	}
	if p, ok := peer.FromContext(server.Context()); !ok || p.Addr.String() != ":2" || p.LocalAddr.String() != ":1" || server.Method != method {
		t.Errorf("got %s from %v", server.Method, p)
	}
}

// If a connection breaks at any byte, the reader gets an error other than io.EOF, and the stream ends.
func TestCutAnywhere(t *testing.T) {
	const size = 40
	asked, answered := conversation(t, size)
	var m wrapperspb.BytesValue
	check := func(who string, at int, s *frames.Stream, err error) {
		t.Helper()
		if status.Code(err) != codes.Unavailable && status.Code(err) != codes.Canceled {
			t.Errorf("a %s whose peer is cut off after %d bytes: got %v", who, at, err)
		}
		if s.Context().Err() == nil {
			t.Errorf("the stream of a %s whose peer is cut off after %d bytes goes on", who, at)
		}
	}
	for n := range len(asked) + 1 {
		server, err := frames.Accept(play(asked[:n]), nil, longest, new(traffic))
		if begun := n >= len(asked)-size-5; begun != (err == nil) {
			t.Errorf("a request of %d bytes of %d: got %v", n, len(asked)-size-5, err)
		}
		if err != nil {
			continue
		}
		if err = server.RecvMsg(&m); n == len(asked) {
			if err != nil {
				t.Errorf("the whole message: %v", err)
			}
			err = server.RecvMsg(&m)
		}
		check("server", n, server, err)
	}
	for n := range len(answered) {
		client, err := frames.Open(t.Context(), play(answered[:n]), nil, method, nil, longest, new(traffic))
		if begun := n >= len(accepted); begun != (err == nil) {
			t.Errorf("an answer of %d bytes of %d: got %v", n, len(accepted), err)
		}
		if err != nil {
			continue
		}
		if err = client.RecvMsg(&m); n >= len(accepted)+5+size {
			if err != nil {
				t.Errorf("the whole answer: %v", err)
			}
			err = client.RecvMsg(&m)
		}
		check("client", n, client, err)
	}
}

// A blocked read or write returns when the other end closes the connection, or when the stream's context ends.
func TestNobodyWaitsForEver(t *testing.T) {
	for name, end := range map[string]func(client, server *frames.Stream, cancel func()){
		"the client closes": func(client, _ *frames.Stream, _ func()) { _ = client.CloseSend() },
		"the server closes": func(_, server *frames.Stream, _ func()) { server.Close() },
		"the context ends":  func(_, _ *frames.Stream, cancel func()) { cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				var count traffic
				here, there := net.Pipe()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				opened := make(chan *frames.Stream)
				go func() {
					client, err := frames.Open(ctx, here, nil, method, nil, longest, &count)
					if err != nil {
						t.Error(err)
					}
					opened <- client
				}()
				server, err := frames.Accept(there, nil, longest, &count)
				if err != nil {
					t.Fatal(err)
				}
				client := <-opened
				failed := make(chan error, 3)
				go func() { failed <- client.RecvMsg(new(wrapperspb.BytesValue)) }()
				go func() { failed <- client.SendMsg(message(100)) }()
				synctest.Wait()
				end(client, server, cancel)
				for range 2 {
					if err := <-failed; status.Code(err) != codes.Unavailable && status.Code(err) != codes.Canceled {
						t.Errorf("client: got %v", err)
					}
				}
				if err := server.RecvMsg(new(wrapperspb.BytesValue)); status.Code(err) != codes.Unavailable && status.Code(err) != codes.Canceled {
					t.Errorf("server: got %v", err)
				}
				server.End(nil)
				synctest.Wait()
				if n := count.open.Load(); n != 0 {
					t.Errorf("%d streams count as open", n)
				}
			})
		})
	}
}

// An Open that is not answered ends with its context.
func TestOpenGivesUp(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var count traffic
		here, there := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, there) }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := frames.Open(ctx, here, nil, method, nil, longest, &count); err == nil || count.open.Load() != 0 {
			t.Errorf("got %v, and %d open streams", err, count.open.Load())
		}
	})
}

// frame returns a frame whose header announces the given size.
func frame(flags byte, size uint32, message string) string {
	return string(binary.BigEndian.AppendUint32([]byte{flags}, size)) + message
}

// An invalid frame is an error. An announced size takes little memory until the data arrives.
func TestForgedFrames(t *testing.T) {
	asked, _ := conversation(t, 0)
	request := string(asked[:len(asked)-5])
	for name, test := range map[string]struct {
		frame string
		want  codes.Code
	}{
		"longer than allowed":        {frame(0, longest+1, "x"), codes.ResourceExhausted},
		"as long as a length can be": {frame(0, 1<<32-1, "x"), codes.ResourceExhausted},
		"a status that is too long":  {frame(0x80, longest+1, "x"), codes.ResourceExhausted},
		"as long as allowed":         {frame(0, longest, "x"), codes.Unavailable},
		"compressed":                 {frame(1, 1, "x"), codes.Internal},
		"unknown flags":              {frame(0x7f, 1, "x"), codes.Internal},
		"no message":                 {frame(0, 3, "\xff\xff\xff"), codes.Unknown},
		"no status":                  {frame(0x80, 3, "\xff\xff\xff"), codes.Unknown},
		"HTTP/2":                     {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", codes.Internal},
	} {
		for end, open := range map[string]func() (*frames.Stream, error){
			"server": func() (*frames.Stream, error) {
				return frames.Accept(play([]byte(request+test.frame)), nil, longest, new(traffic))
			},
			"client": func() (*frames.Stream, error) {
				return frames.Open(t.Context(), play([]byte(accepted+test.frame)), nil, method, nil, longest, new(traffic))
			},
		} {
			s, err := open()
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err = s.RecvMsg(new(wrapperspb.BytesValue))
			runtime.ReadMemStats(&after)
			if status.Code(err) != test.want || s.Context().Err() == nil {
				t.Errorf("%s, to a %s: got %v, want %v", name, end, err, test.want)
			}
			if took := after.TotalAlloc - before.TotalAlloc; took > 1<<20 {
				t.Errorf("%s, to a %s: took %d bytes of memory", name, end, took)
			}
		}
	}
}

// A large value is not copied after it has arrived, unless it would keep other calls' bytes in memory. A message that is
// cut off is an error, also if it ends where its buffer does.
func TestMemoryOfLargeMessages(t *testing.T) {
	const size = 7 << 19
	type batch = wire.Batch[wire.OpCall, *wire.OpCall]
	call := &wire.OpCall{Op: node.Op{Kind: node.OpPut, Key: []byte("k"), Value: message(size).GetValue()}}
	call.Seq = 1
	for calls, copies := range map[int]uint64{1: 1, 2: 4} {
		sent := batch{Items: slices.Repeat([]*wire.OpCall{call}, calls)}
		encoded := string(sent.AppendTo(nil))
		for _, arrived := range []int{len(encoded), len(encoded) - 1, len(encoded) / 8} {
			conn := play([]byte(accepted + frame(0, uint32(len(encoded)), encoded[:arrived])))
			s, err := frames.Open(t.Context(), conn, nil, method, nil, longest, new(traffic))
			if err != nil {
				t.Fatal(err)
			}
			var got batch
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err = s.RecvMsg(&got)
			runtime.ReadMemStats(&after)
			s.Close()
			switch took := after.TotalAlloc - before.TotalAlloc; {
			case arrived < len(encoded):
				if status.Code(err) != codes.Unavailable {
					t.Errorf("%d of %d bytes: got %v", arrived, len(encoded), err)
				}
			case err != nil || len(got.Items) != calls || !bytes.Equal(got.Items[0].Op.Value, call.Op.Value):
				t.Errorf("%d calls have not arrived whole: %v", calls, err)
			case took/size != copies:
				t.Errorf("%d calls took %d bytes of memory, want about %d", calls, took, copies*size)
			}
		}
	}
}

// The final status of a stream arrives after all its messages, and keeps its details.
func TestStatus(t *testing.T) {
	full, err := status.New(codes.ResourceExhausted, "the disk is full").WithDetails(&errdetails.ErrorInfo{Reason: "FULL", Metadata: map[string]string{"disk": "a"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		err, want error
	}{{nil, io.EOF}, {full.Err(), full.Err()}, {errors.New("plain"), status.Error(codes.Unknown, "plain")}} {
		raced.Bubble(t, func(t *testing.T) {
			client, server := connect(t, new(traffic))
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				if err := server.SendMsg(message(10)); err != nil {
					t.Error(err)
				}
				server.End(test.err)
				if err := server.SendMsg(message(10)); err != io.EOF {
					t.Errorf("a message after the end: got %v", err)
				}
				server.End(errors.New("another")) // has no effect
			}()
			var m wrapperspb.BytesValue
			if err := client.RecvMsg(&m); err != nil {
				t.Error(err)
			}
			if err := client.RecvMsg(&m); err != test.want && !errors.Is(err, test.want) {
				t.Errorf("got %v, want %v", err, test.want)
			}
			<-ended // the client has closed the connection
		})
	}
}

// A server that ends a stream during a read waits for the other end, but only for a limited time. That holds even if
// other code changes the connection's deadlines, as gRPC does after handing it over.
func TestEndWhileReading(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		here, there := net.Pipe()
		go func() { _, _ = frames.Open(t.Context(), here, nil, method, nil, longest, new(traffic)) }()
		server, err := frames.Accept(there, nil, longest, new(traffic))
		if err != nil {
			t.Fatal(err)
		}
		received := make(chan error)
		go func() { received <- server.RecvMsg(new(wrapperspb.BytesValue)) }()
		synctest.Wait()
		ended := make(chan struct{})
		go func() { server.End(nil); close(ended) }()
		if _, err := io.ReadFull(here, make([]byte, 5)); err != nil { // the status
			t.Error(err)
		}
		synctest.Wait()
		if err := there.SetDeadline(time.Time{}); err != nil {
			t.Error(err)
		}
		for range 10 { // the client has not seen the end of the stream yet
			if _, err := io.WriteString(here, frame(0, 3, "\x0a\x01x")); err != nil {
				t.Errorf("the server does not take what was under way: %v", err)
			}
		}
		<-ended
		<-received
	})
}

// An HTTP request that is not an Upgrade gets a response that explains what the port is for.
func TestOtherRequests(t *testing.T) {
	for _, request := range []string{
		"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /chat HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
		"POST / HTTP/1.0\r\nContent-Length: 5\r\n\r\nhello",
	} {
		var count traffic
		conn := play([]byte(request))
		if _, err := frames.Accept(conn, nil, longest, &count); err == nil || count.open.Load() != 0 {
			t.Errorf("%q: got %v", request, err)
		}
		answer, err := http.ReadResponse(bufio.NewReader(&conn.sent), nil)
		if err != nil {
			t.Fatalf("%q: %v", request, err)
		}
		text, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != http.StatusUpgradeRequired || !strings.Contains(string(text), "speaks gRPC") {
			t.Errorf("%q: got %s: %s (%v)", request, answer.Status, text, err)
		}
	}
	for name, request := range map[string]string{
		"nothing": "", "no HTTP": "hello\r\n\r\n", "no line": strings.Repeat("x", 1<<20),
		"endless metadata": "GET / HTTP/1.1\r\n" + strings.Repeat("a: b\r\n", 1<<17),
	} {
		conn := play([]byte(request))
		if _, err := frames.Accept(conn, nil, longest, new(traffic)); err == nil || conn.sent.Len() > 0 {
			t.Errorf("%s: got %v, answered %q", name, err, conn.sent.Bytes())
		}
		if read := len(request) - conn.said.Len(); read > 16<<10 {
			t.Errorf("%s: %d bytes were read", name, read)
		}
	}
}

// If the Upgrade fails, the client's error describes the response.
func TestOtherAnswers(t *testing.T) {
	for answer, want := range map[string]string{
		"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n": "404 Not Found",
		"HTTP/1.1 200 OK\r\n\r\nwelcome":                      "200 OK",
		"\x00\x00\x06\x04\x00\x00\x00\x00\x00":                "malformed",
		"":                                                    "EOF",
	} {
		var count traffic
		_, err := frames.Open(t.Context(), play([]byte(answer)), nil, method, nil, longest, &count)
		if err == nil || !strings.Contains(err.Error(), want) || count.open.Load() != 0 {
			t.Errorf("%q: got %v, want %s", answer, err, want)
		}
	}
}

// FuzzServer checks that a server reads any input to its end, and never decodes more data than it has received.
func FuzzServer(f *testing.F) {
	asked, answered := conversation(f, 40)
	f.Add(asked)
	f.Add(answered)
	request := string(asked[:len(asked)-45])
	for _, rest := range []string{"", frame(0, 0, ""), frame(0, 1<<20, "x"), frame(0, 1<<32-1, ""), frame(0x80, 2, "\x08\x05"), frame(1, 0, "")} {
		f.Add([]byte(request + rest))
	}
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, said []byte) {
		var count traffic
		conn := play(said)
		s, err := frames.Accept(conn, nil, 1<<20, &count)
		if (err == nil) != strings.HasPrefix(conn.sent.String(), "HTTP/1.1 101 ") {
			t.Fatalf("got %v, answered %q", err, conn.sent.Bytes())
		}
		if err != nil {
			return
		}
		for err == nil {
			var m wrapperspb.BytesValue
			if err = s.RecvMsg(&m); len(m.GetValue()) > len(said) {
				t.Fatalf("%d bytes of %d", len(m.GetValue()), len(said))
			}
		}
		s.End(err)
		if count.received.Load() > int64(len(said)) || count.open.Load() != 0 {
			t.Errorf("received %d bytes of %d, %d open", count.received.Load(), len(said), count.open.Load())
		}
	})
}
