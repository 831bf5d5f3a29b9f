package resp

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc/door"
)

const defaultRespTimeout = 4500 * time.Millisecond

func admittingServer(t *testing.T, d *Door) (*door.Server, *load.Admission) {
	server, admission := door.NewServer(door.Config{Open: d.Session, Timeout: defaultRespTimeout}), new(load.Admission)
	server.Internal(contract.InModule{}).ShareAdmission(admission)
	t.Cleanup(func() { server.Stop(context.Background()) })
	return server, admission
}

// pipeThrough sends commands on a new connection, and returns all replies.
func pipeThrough(server *door.Server, commands string) string {
	ours, theirs := net.Pipe()
	server.ServeConn(theirs)
	go io.WriteString(ours, commands+"quit\r\n")
	replies, _ := io.ReadAll(ours) // after an error, replies are missing
	return string(replies)
}

// A crowd sends more work than fits in the timeout. The server starts a bounded part of it, and finishes all.
func TestCrowdStartsBoundedWork(t *testing.T) {
	const ops, perOp = 10_000, 500 * time.Microsecond
	for _, test := range []struct {
		name, command string // each @ is a new key
		conns, most   int
	}{
		// 2,000 writes fill the initial limit, and the last request may exceed it by its share or its size.
		{"pipelines", "set @ v\r\n", 50, 3100},
		{"programs", "hset @ f v\r\n", 50, 1600},
		{"many keys", "mset" + strings.Repeat(" @ v", 200) + "\r\n", 50, 2400},
		{"transactions", "multi\r\n" + strings.Repeat("incr @\r\n", 100) + "exec\r\n", 100, 2400},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p := doortest.New(t)
				local := &doortest.Limited{Core: p.Core, PerOp: perOp}
				server, _ := admittingServer(t, newDoor(t, p, Config{Keys: door.NewLocalKeys(p, local)}))
				idle, began := runtime.NumGoroutine(), time.Now()
				var clients sync.WaitGroup
				for c := range test.conns {
					parts := strings.Split(strings.Repeat(test.command, ops/test.conns/strings.Count(test.command, "@")), "@")
					for i := range len(parts) - 1 {
						parts[i] += fmt.Sprint(c, ":", i)
					}
					clients.Go(func() {
						got := pipeThrough(server, strings.Join(parts, ""))
						// A single large command may be refused, because it cannot take a short turn.
						refused := strings.Contains(got, string(errOverloaded)) && strings.Count(test.command, "@") > 1
						if hasError(got) && !refused || !strings.HasSuffix(got, "+OK\r\n") {
							t.Errorf("got %.200q", got[max(strings.Index(got, "-"), 0):])
						}
					})
				}
				clients.Wait()
				if took := time.Since(began); took > ops*perOp*11/10 {
					t.Errorf("took %v", took)
				}
				// A connection has two goroutines in the client, and two in the server.
				if started, goroutines := local.Peak(); started > test.most || goroutines-idle > 4*test.conns+100 {
					t.Errorf("%d operations and %d goroutines at once", started, goroutines-idle)
				}
			})
		})
	}
}

func TestOverloadedReplies(t *testing.T) {
	const refusal = string(errOverloaded) + "\r\n"
	for commands, want := range map[string]string{
		"ping\r\n":                             "+PONG\r\n",
		"set k v\r\nping\r\n":                  "-" + refusal + "+PONG\r\n",
		"blpop k 0\r\n":                        "-" + refusal,
		"multi\r\nset k v\r\nexec\r\nping\r\n": "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: " + refusal + "+PONG\r\n",
		"client reply off\r\nincr n\r\nclient reply on\r\nget n\r\n": "+OK\r\n$1\r\n1\r\n", // nobody would see a refusal
	} {
		inBubble(t, func(t *testing.T) {
			server, admission := admittingServer(t, start(t))
			time.AfterFunc(defaultRespTimeout, doortest.Occupy(admission))
			if got := pipeThrough(server, commands); got != want+"+OK\r\n" {
				t.Errorf("%q: got %q", commands, got)
			}
			time.Sleep(defaultRespTimeout)
			if got := pipeThrough(server, "exists k\r\n"); got != ":0\r\n+OK\r\n" {
				t.Errorf("after %q: got %q", commands, got)
			}
		})
	}
}

// Commands without a cost are never refused, but a pipeline of slow ones is divided, so that its connection can yield.
func TestSlowHousekeepingEndsItsRun(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		d.commands["time"].serve = func(_ context.Context, s *session, _ [][]byte) {
			time.Sleep(load.TimeSlice * 2 / 5)
			s.OK()
		}
		server, admission := admittingServer(t, d)
		defer doortest.Occupy(admission)()
		ours, theirs := net.Pipe()
		defer ours.Close()
		server.ServeConn(theirs)
		go io.WriteString(ours, strings.Repeat("time\r\n", 12))
		replies := make([]byte, 100)
		for range 4 {
			n, err := ours.Read(replies)
			if got := string(replies[:n]); got != strings.Repeat("+OK\r\n", 3) {
				t.Fatalf("a run replied %q, %v", got, err)
			}
		}
	})
}

// The client may have left during the wait, so its write must not get a whole timeout afterward.
func TestWaitCountsTowardTimeout(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		hangs := &doortest.Limited{Core: p.Core, PerOp: time.Hour}
		server, admission := admittingServer(t, newDoor(t, p, Config{Keys: door.NewLocalKeys(p, hangs)}))
		time.AfterFunc(2500*time.Millisecond, doortest.Occupy(admission))
		began := time.Now()
		got := pipeThrough(server, "set k v\r\n")
		if took := time.Since(began); !strings.HasPrefix(got, "-UNKNOWN") || took > defaultRespTimeout+500*time.Millisecond {
			t.Errorf("got %q after %v", got, took)
		}
	})
}

// The commands behind one that has timed out are not applied. Their error names overload only if there is one.
func TestTimeoutUnderOverloadNamesIt(t *testing.T) {
	for _, overloaded := range []bool{false, true} {
		inBubble(t, func(t *testing.T) {
			p := doortest.New(t)
			hangs := &doortest.Limited{Core: p.Core, PerOp: time.Hour}
			server, admission := admittingServer(t, newDoor(t, p, Config{Keys: door.NewLocalKeys(p, hangs)}))
			replies := make(chan string)
			go func() { replies <- pipeThrough(server, "set k v\r\nselect 1\r\nset other v\r\n") }()
			time.Sleep(defaultRespTimeout - time.Second)
			if overloaded {
				defer doortest.Occupy(admission)()
			}
			got := <-replies
			if !strings.HasPrefix(got, "-UNKNOWN") || strings.Contains(got, string(errOverloaded)) != overloaded {
				t.Errorf("overloaded is %t, but got %q", overloaded, got)
			}
		})
	}
}

func TestBlockedClientsHoldNoRoom(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		server, _ := admittingServer(t, start(t))
		var clients sync.WaitGroup
		defer clients.Wait()
		for i := range 10 { // their keys cost more than the limit
			clients.Go(func() { pipeThrough(server, "blpop"+strings.Repeat(fmt.Sprint(" q", i), 200)+" 5\r\n") })
		}
		time.Sleep(500 * time.Millisecond)
		began := time.Now()
		if got := pipeThrough(server, "hset h f v\r\n"); hasError(got) || time.Since(began) > 100*time.Millisecond {
			t.Errorf("got %q after %v", got, time.Since(began))
		}
	})
}

// A client gives up while its writes wait, and overwrites its key 5.5 s later. Only the kernel's TCP shows how the server
// learns of that, so the test needs real time.
func TestAbandonedWritesDoNotWaitOutOverload(t *testing.T) {
	testtier.FullOnly(t)
	d := start(t)
	server, admission := admittingServer(t, d)
	other, _ := admittingServer(t, d)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(l)
	free := doortest.Occupy(admission)
	defer free()
	const write, silent = "set k old\r\n", "client reply off\r\nincr n\r\nclient reply on\r\n"
	for _, writes := range []string{write, strings.Repeat(write, 10), silent + write, strings.Repeat(write, 100_000)} {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // it is open
		_, _ = io.WriteString(c, "ping\r\n"+writes)         // the socket may not take all
		if _, err := bufio.NewReader(c).ReadString('\n'); err != nil {
			t.Fatal(err)
		}
		_ = c.Close() // on purpose
	}
	time.Sleep(defaultRespTimeout + time.Second)
	pipeThrough(other, "set k new\r\n")
	free()
	server.Stop(context.Background()) // which executes the commands that it has read
	if got := pipeThrough(other, "get k\r\n"); got != "$3\r\nnew\r\n+OK\r\n" {
		t.Errorf("got %q", got)
	}
}
