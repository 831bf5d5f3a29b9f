package resp

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
)

// refuseFirst sends a pipeline to a server that is overloaded until it has refused one command. It returns the replies,
// with a space for each end of a line.
func refuseFirst(t *testing.T, d *Door, commands string) string {
	server, admission := admittingServer(t, d)
	free := doortest.Occupy(admission)
	replies := make(chan string, 1)
	go func() { replies <- pipeThrough(server, commands) }()
	for admission.Stats().Refused == 0 && len(replies) == 0 {
		time.Sleep(100 * time.Millisecond)
	}
	free()
	return strings.TrimSpace(strings.ReplaceAll(<-replies, "\r\n", " "))
}

// Every command is given a cost in turn, so that the rules hold whichever commands have one.
func TestRefusalOfEachCommand(t *testing.T) {
	neverRefused := strings.Fields(`asking auth client|caching client|getname client|help client|id client|info client|kill client|no-evict
		client|no-touch client|reply client|setinfo client|setname client|tracking discard hello multi quit readonly readwrite reset select unwatch`)
	// Later writes may depend on these, although they change no key.
	prerequisites := strings.Fields(`config|resetstat config|set eval evalsha script|flush script|load slowlog|reset`)
	const (
		refusal = "-" + string(errOverloaded)
		later   = "incr n\r\nmulti\r\nincr n\r\nexec\r\npublish c m\r\nclient reply skip\r\nincr n\r\nget n\r\n"
	)
	inBubble(t, func(t *testing.T) {
		d := start(t)
		other := d.talk(t)
		for _, s := range allSamples(t, d) {
			args := s.expand(1, strings.NewReplacer("$", "{t}").Replace)
			var request [][]byte
			for _, arg := range args {
				request = append(request, []byte(arg))
			}
			cmd, err := d.commands.resolve(request)
			if err != nil {
				t.Fatalf("%s: %v", s.name, err)
			}
			other.ask("del", "n")
			cost := cmd.cost
			cmd.cost = max(cost, load.Write)
			got := refuseFirst(t, d, bulks(args...)+later)
			cmd.cost = cost

			var want string
			switch {
			case slices.Contains(neverRefused, s.name):
				if strings.HasPrefix(got, refusal) {
					t.Errorf("%s was refused", s.name)
				}
				continue
			case s.name == "watch":
				want = " :1 +OK +QUEUED *-1 :0 $1 2 +OK"
			case s.name == "exec":
				want = " :1 +OK +QUEUED *1 :2 :0 $1 3 +OK"
				got = strings.Replace(got, "-EXECABORT Transaction discarded because of: ", "-", 1)
			case cmd.Flags&(redis.Write|redis.PubSub) != 0, slices.Contains(prerequisites, s.name):
				want = " " + refusal + " +OK +QUEUED -EXECABORT Transaction discarded because of: " + refusal[1:] + " " + refusal + " $1 1 +OK"
			default:
				want = " :1 +OK +QUEUED *1 :2 :0 $1 3 +OK"
			}
			if got != refusal+want {
				t.Errorf("%s: got %s", s.name, strings.ReplaceAll(got, refusal[1:], "OVERLOADED"))
			}
		}
	})
}

func TestWhatFollowsRefusal(t *testing.T) {
	for commands, want := range map[string]string{
		"multi;incr n;exec;incr n;get n":                                                "+OK +QUEUED -ABORT -NO $-1",
		"multi;select 1;get n;exec;incr n":                                              "+OK +QUEUED +QUEUED -ABORT -NO",
		"multi;get n;exec;incr n":                                                       "+OK +QUEUED -ABORT :1",
		"incr n;multi;get n;exec":                                                       "-NO +OK +QUEUED *1 $-1",
		"incr n;select 1;client reply skip;incr n;get n;select 0;get n":                 "-NO +OK $1 1 +OK $-1",
		"incr n;client reply off;incr n;multi;incr n;exec;client reply on;incr n;get n": "-NO +OK -NO $1 2",

		// A refused WATCH counts for one transaction, and ends like any other WATCH.
		"watch n;watch n;multi;incr n;exec;multi;incr n;exec": "-NO +OK +OK +QUEUED *-1 +OK +QUEUED *1 :1",
		"watch n;multi;exec":                      "-NO +OK *-1",
		"watch n;unwatch;multi;incr n;exec":       "-NO +OK +OK +QUEUED *1 :1",
		"watch n;multi;discard;multi;incr n;exec": "-NO +OK +OK +OK +QUEUED *1 :1",
		"watch n;reset;multi;incr n;exec":         "-NO +RESET +OK +QUEUED *1 :1",

		"get n;set n x;lpush n x;incr n;append n y": "-NO +OK -" + string(redis.ErrWrongType) + " -" + string(redis.ErrInteger) + " :2",
	} {
		inBubble(t, func(t *testing.T) {
			got := refuseFirst(t, start(t), strings.ReplaceAll(commands+";", ";", "\r\n"))
			got = strings.NewReplacer("EXECABORT Transaction discarded because of: "+string(errOverloaded), "ABORT", string(errOverloaded), "NO").Replace(got)
			if got != want+" +OK" {
				t.Errorf("%s: got %s, want %s", commands, got, want)
			}
		})
	}
}

// The client's retry is new input, so it runs.
func TestWritesResumeAfterRefusal(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		server, admission := admittingServer(t, start(t))
		ours, theirs := net.Pipe()
		defer ours.Close()
		server.ServeConn(theirs)
		replies := bufio.NewReader(ours)
		exchange := func() (got string) {
			go io.WriteString(ours, "rpush l a\r\nrpush l b\r\n")
			for range 2 {
				line, _ := replies.ReadString('\n') // after an error, the line is wrong
				got += line
			}
			return got
		}
		free := doortest.Occupy(admission)
		refused := exchange()
		free()
		if got := exchange(); refused != strings.Repeat("-"+string(errOverloaded)+"\r\n", 2) || got != ":1\r\n:2\r\n" {
			t.Errorf("got %q, and then %q", refused, got)
		}
	})
}

func TestUnavailableWatchAbortsExec(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var down atomic.Bool
		c, other := withFaults(t, func(op *node.Op) error {
			if down.Load() && bytes.HasSuffix(op.Key, []byte("bad")) {
				return node.ErrStore
			}
			return nil
		})
		for _, keys := range []string{"{t}bad", "{t}good {t}bad"} {
			down.Store(true)
			if got := c.sendWithin(time.Second, "watch "+keys+"\r\n"); !strings.HasPrefix(got, "-UNAVAILABLE ") {
				t.Fatalf("WATCH %s: got %s", keys, got)
			}
			down.Store(false)
			other.ask("set", "{t}bad", "changed")
			c.exec("set {t}bad stale", "*-1")
			c.exec("get {t}bad", "*1 $7 changed")
		}
	})
}
