package resp

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/epoll"
)

// loopServer serves real sockets. Its ring starts nothing while Start or Finish is running, so a command that waits for
// the ring in one of them never ends.
type loopServer struct {
	*doortest.Process
	t        *testing.T
	door     *Door
	listener net.Listener
	sessions chan func(net.Conn) door.Session // opens the next session

	inLoop    sync.Mutex
	intercept atomic.Pointer[func(run func() (node.Result, error)) (node.Result, error)] // takes the next operation
}

func startLoopServer(t *testing.T) *loopServer {
	set, err := epoll.New()
	if err != nil {
		t.Skip("no event loops:", err)
	}
	_ = set.Close() // it is empty
	s := &loopServer{Process: doortest.New(t), t: t, sessions: make(chan func(net.Conn) door.Session, 1)}
	s.door = newDoor(t, s.Process, Config{Keys: door.NewLocalKeys(s, s), AllowFlush: true})
	s.listener, err = net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := door.NewServer(door.Config{Timeout: 2 * time.Minute, Open: func(c net.Conn) door.Session { return (<-s.sessions)(c) }})
	go server.Serve(s.listener)
	t.Cleanup(func() { server.Stop(context.Background()) })
	return s
}

func (s *loopServer) clients() int {
	n, _ := s.door.clients.count()
	return n
}

func (s *loopServer) awaitLoop() {
	s.inLoop.Lock()
	defer s.inLoop.Unlock()
}

func (s *loopServer) Do(ctx context.Context, op node.Op) (node.Result, error) {
	s.awaitLoop()
	run := func() (node.Result, error) { return s.Core.Do(ctx, op) }
	if intercept := s.intercept.Swap(nil); intercept != nil {
		return (*intercept)(run)
	}
	return run()
}

func (s *loopServer) DoEach(ctx context.Context, ops []node.Op, answer func(int, node.Result, error)) {
	for i, op := range ops {
		go func() {
			r, err := s.Do(ctx, op)
			answer(i, r, err)
		}()
	}
}

func (s *loopServer) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(node.Record) error) error {
	s.awaitLoop()
	return s.Process.Scan(ctx, arc, after, opts, fn)
}

// observed is a session that counts the calls of an event loop.
type observed struct {
	*session
	server            *loopServer
	started, finished atomic.Int32
}

func (o *observed) Start(ctx context.Context, in []byte, r *door.Run) bool {
	o.server.inLoop.Lock()
	defer o.server.inLoop.Unlock()
	defer o.started.Add(1)
	return o.session.Start(ctx, in, r)
}

func (o *observed) Finish(r *door.Run) (taken int, ok bool) {
	o.server.inLoop.Lock()
	defer o.server.inLoop.Unlock()
	taken, ok = o.session.Finish(r)
	if ok {
		o.finished.Add(1)
	}
	return taken, ok
}

// socketClient is a client of a loopServer.
type socketClient struct {
	net.Conn
	t       *testing.T
	replies *bufio.Reader
	session *observed // nil if only the connection's goroutine serves it
}

// dial connects, and sends a command with a reply of one line.
func (s *loopServer) dial(inLoop bool, first string) *socketClient {
	s.t.Helper()
	c := &socketClient{t: s.t}
	if inLoop {
		c.session = &observed{server: s}
	}
	s.sessions <- func(conn net.Conn) door.Session {
		if !inLoop {
			return struct{ door.Session }{s.door.Session(conn)}
		}
		c.session.session = s.door.session(conn, false)
		return c.session
	}
	var err error
	c.Conn, err = net.Dial("tcp", s.listener.Addr().String())
	if err != nil {
		s.t.Fatal(err)
	}
	_ = c.SetDeadline(time.Now().Add(time.Minute)) // if it fails, so does the read
	c.replies = bufio.NewReader(c.Conn)
	c.send(first + "\r\n")
	c.line()
	return c
}

func (c *socketClient) send(text string) {
	c.t.Helper()
	_, err := io.WriteString(c, text)
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *socketClient) await(what string, holds func() bool) {
	c.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(20 * time.Microsecond) {
		if time.Since(began) > time.Minute {
			c.t.Fatal("timed out waiting until", what)
		}
	}
}

func (c *socketClient) line() string {
	c.t.Helper()
	line, err := c.replies.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.TrimSpace(line)
}

// park makes the event loop serve the next request. Once Finish has ended a run, the connection stays in its loop.
func (c *socketClient) park() {
	c.t.Helper()
	if c.session == nil {
		return
	}
	before := c.session.finished.Load()
	c.await("Finish ends a PING", func() bool {
		c.send("ping\r\n")
		c.line()
		return c.session.finished.Load() > before
	})
}

// request sends a request to a parked connection, and returns when Start has seen it.
func (c *socketClient) request(text string) {
	c.t.Helper()
	if c.session == nil {
		c.send(text)
		return
	}
	before := c.session.started.Load()
	c.send(text)
	c.await("Start has returned for "+text, func() bool { return c.session.started.Load() > before })
}

// expect reads replies, whose lines are separated by spaces in want.
func (c *socketClient) expect(want string) {
	c.t.Helper()
	for word := range strings.FieldsSeq(want) {
		if got := c.line(); got != word {
			c.t.Fatalf("got %.100q, want %.100q of %.100q", got, word, want)
		}
	}
}

// varying lists the commands whose replies depend on time, randomness or the connection.
var varying = strings.Fields(`hrandfield srandmember zrandmember spop randomkey xadd xinfo|consumers xinfo|stream xpending
	client|id client|info client|list hello info time lastsave slowlog|get slowlog|len cluster|nodes config|resetstat`)

// outcomeOf runs a request on fresh keys, and describes the replies, the statistics and the keys afterward.
func (s *loopServer) outcomeOf(c talk, sample sample, inLoop bool, first string, wrap func(string) string) string {
	var keys []string
	for _, name := range append(strings.Split(keyTypes, ""), "n", "n1", "count") {
		if name == "count" || slices.ContainsFunc(sample.words, func(word string) bool { return strings.HasPrefix(word, "$"+name[:1]) }) {
			keys = append(keys, "{t}"+name)
		}
	}
	defer c.ask(append([]string{"del"}, keys...)...)
	for _, kind := range keyTypes {
		if slices.Contains(sample.words, "$"+string(kind)) {
			fillKey(c, kind, "{t}"+string(kind), 3, "long")
		}
	}
	sha := strings.Fields(c.ask("script", "load", "return(redis.call([[get]],KEYS[1]):rep(100))"))[1]
	words := strings.NewReplacer("$", "{t}", "BIG", "long", "MAX", "5", "GLOB", "*", "LASTBYTE", "9", "LASTBIT", "9", "SHA", sha, "170000", "2")
	client := s.dial(inLoop, first)
	defer client.await("its subscriptions have ended", func() bool { return s.clients() == 1 })
	defer client.Close()
	client.park()
	stats := &s.door.stats
	calls, hits, misses := s.door.commandsProcessed(), stats.hits.Load(), stats.misses.Load()
	client.request(wrap(bulks(sample.expand(1, words.Replace)...)))
	_, _ = io.WriteString(client, "quit\r\n") // the sample may have closed the connection
	replies, err := io.ReadAll(client.replies)
	if err != nil {
		s.t.Fatalf("%s: %v", sample.name, err)
	}
	if slices.Contains(varying, sample.name) {
		return string(replies[:1])
	}
	calls, hits, misses = s.door.commandsProcessed()-calls, stats.hits.Load()-hits, stats.misses.Load()-misses
	outcome := fmt.Sprintf("%q, %d calls, %d hits, %d misses", replies, calls, hits, misses)
	reads := map[string]string{
		"+string": "get $", "+hash": "hgetall $", "+list": "lrange $ 0 -1", "+set": "smembers $", "+zset": "zrange $ 0 -1 withscores",
		"+stream": "xrange $ - +",
	}
	for _, key := range keys {
		if read := reads[c.ask("type", key)]; read != "" {
			outcome += "; " + key + " " + c.say(strings.Replace(read, "$", key, 1)+"\r\n")
		}
	}
	return outcome
}

// Every command has the same outcome in an event loop as on the connection's goroutine, and none blocks the loop.
func TestLoopAndGoroutineAgree(t *testing.T) {
	asItIs := func(request string) string { return request }
	for n, variant := range []struct {
		name, first string
		wrap        func(string) string
	}{
		{"alone", "select 0", asItIs},
		{"in MULTI", "select 0", func(request string) string { return inMulti("incr {t}count\r\n", request) }},
		{"READONLY", "readonly", asItIs},
		{"single shard", "select 16", func(request string) string { return "incr {t}count\r\n" + request }},
	} {
		t.Run(variant.name, func(t *testing.T) {
			s := startLoopServer(t)
			c := s.door.direct(t)
			c.say(variant.first + "\r\nreadwrite\r\n")
			for i, sample := range allSamples(t, s.door) {
				if !testtier.Full() && i%16 != n {
					continue
				}
				want := s.outcomeOf(c, sample, false, variant.first, variant.wrap)
				got := s.outcomeOf(c, sample, true, variant.first, variant.wrap)
				if got != want {
					t.Errorf("%s:\n loop      %.500s\n goroutine %.500s", sample.name, got, want)
				}
			}
		})
	}
}

func TestCommonCommandsEndInFinish(t *testing.T) {
	s := startLoopServer(t)
	c := s.dial(true, "ping")
	defer c.Close()
	const script = "return redis.call('incr', KEYS[1])"
	sha := strings.Fields(s.door.talk(t).ask("script", "load", script))[1]
	value := strings.Repeat("v", 4<<10)
	c.park()
	for _, test := range []struct {
		request, replies string
		handedOver       bool
	}{
		{request: "set k v\r\n", replies: "+OK"},
		{request: "get k\r\n", replies: "$1 v"},
		{request: "incr n\r\n", replies: ":1"},
		{request: bulks("eval", script, "1", "n"), replies: ":2"},
		{request: bulks("evalsha", sha, "1", "n"), replies: ":3"},
		{request: inMulti("hset h f v\r\n", "expire h 1000\r\n"), replies: "+OK +QUEUED +QUEUED *2 :1 :1"},
		{request: "multi\r\n", replies: "+OK"},
		{request: "lpush l a\r\n", replies: "+QUEUED"},
		{request: "exec\r\n", replies: "*1 :1"},
		{request: "lpush l b\r\n", replies: ":2"},
		{request: "brpop l 0\r\n", replies: "*2 $1 l $1 a"},
		{request: "brpop l 0\r\n", replies: "*2 $1 l $1 b"},
		{request: "get k\r\nset j w\r\nlpush l c\r\nget k\r\n", replies: "$1 v +OK :1 $1 v"},
		{request: "set k " + value + "\r\n", replies: "+OK"},
		// The reads share one small result, but their replies could have to wait for memory.
		{request: strings.Repeat("get k\r\n", 30), replies: strings.Repeat("$4096 "+value+" ", 30), handedOver: true},
	} {
		before := c.session.finished.Load()
		c.request(test.request)
		c.expect(test.replies)
		if finished := c.session.finished.Load() > before; finished == test.handedOver {
			t.Fatalf("%.60q ended in Finish: %t", test.request, finished)
		}
	}
}

func TestDeferredPopBlocks(t *testing.T) {
	s := startLoopServer(t)
	worker, producer := s.dial(true, "ping"), s.dial(true, "ping")
	defer worker.Close()
	defer producer.Close()
	worker.park()
	producer.park()
	worker.request("brpop l 0\r\n")
	worker.await("the worker is blocked", func() bool { return s.door.waitQueues.waiting() == 1 })
	producer.request("lpush l a\r\nrpop l\r\n")
	producer.expect(":1 $-1") // the worker goes first
	worker.expect("*2 $1 l $1 a")
}

func TestDeferredPopLosesItsResponse(t *testing.T) {
	s := startLoopServer(t)
	c := s.dial(true, "rpush l a b")
	defer c.Close()
	c.park()
	lose := func(run func() (node.Result, error)) (node.Result, error) {
		_, _ = run() // the response is lost
		return node.Result{}, node.ErrUnknown
	}
	s.intercept.Store(&lose)
	c.request("blpop l 0\r\n")
	c.expect("*2 $1 l $1 a")
	c.send("lrange l 0 -1\r\n")
	c.expect("*1 $1 b")
}

// The attempt of a client that has left takes no element, even if it reaches the owner later.
func TestDeferredPopOfClientThatLeaves(t *testing.T) {
	s := startLoopServer(t)
	c := s.dial(true, "rpush l a")
	c.park()
	attempts, done := make(chan func() (node.Result, error)), make(chan struct{})
	defer close(done)
	hold := func(run func() (node.Result, error)) (node.Result, error) {
		attempts <- run
		<-done
		return node.Result{}, node.ErrUnknown
	}
	s.intercept.Store(&hold)
	c.request("blpop l 0\r\n")
	attempt := <-attempts
	_ = c.Close() // on purpose
	c.await("the session has ended", func() bool { return s.clients() == 0 })
	_, _ = attempt() // the owner may reject it, or repeat the reply to the revised attempt
	s.door.talk(t).want(":1", "llen", "l")
}
