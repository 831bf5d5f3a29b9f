package program

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/node"
)

// callArgs is a script that runs its arguments as a command.
const callArgs = "return redis.pcall(unpack(ARGV))"

func TestScriptsCallCommands(t *testing.T) {
	o := newOwner(t, Config{Command: func(w *redis.Reply, _ Rights, _ string, args [][]byte) error {
		if string(args[0]) != "pubsub" {
			return ErrNotAllowed
		}
		w.Integer(7)
		return nil
	}})
	o.batch(lines("sadd {t}a 1 2", "sadd {t}b 2 3", "zadd {t}z 1 m", "rpush {t}l x y"))
	for _, c := range []struct{ line, want string }{
		{"SINTER {t}a {t}b", "*1 $1 2"},
		{"sintercard 2 {t}a {t}b", ":1"},
		{"zdiff 2 {t}z {t}none withscores", "*2 $1 m $1 1"},
		{"brpop {t}none {t}l 0", "*2 $4 {t}l $1 y"},
		{"bzmpop 0 2 {t}none {t}z min", "*2 $4 {t}z *1 *2 $1 m $1 1"},
		{"brpoplpush {t}l {t}m 0", "$1 x"},
		{"time", "*2 $10 1800000000 $6 123456"},
		{"ping", "+PONG"},
		{"echo hello", "$5 hello"},
		{"pubsub numpat", ":7"},
		{"multi", "-" + string(ErrNotAllowed)},
		{"get", "-" + string(ErrArity)},
		{"del {t}a {u}a", "-" + string(redis.ErrCrossSlot)},
		{"del t", "-" + string(redis.ErrCrossSlot)},
		{"get \x00chord.reply\x00{t}", "-" + string(ErrReservedKey)},
		{"scard {t}a", ":2"},
	} {
		o.expect(c.want, steps(eval(callArgs, "{t}", c.line)))
	}
	o.expect("-"+string(redis.ErrCrossSlot), steps(eval(callArgs, "", "get {other}a")))
	o.expect("-"+string(redis.ErrCrossSlot), steps(eval(callArgs, "", "mget {t}a {u}a")))
}

func TestReadOnlyScripts(t *testing.T) {
	o := newOwner(t, Config{})
	for _, line := range []string{"set k v", "publish c m"} {
		flagged := eval(callArgs, "k", line)
		flagged.ReadOnly = true
		o.expect("-"+string(errReadOnly), steps(flagged))
		o.expect("-"+string(errReadOnly), steps(eval("#!lua flags=no-writes\n"+callArgs, "k", line)))
	}
}

func TestScriptThatRaisesAnErrorKeepsItsWrites(t *testing.T) {
	o := newOwner(t, Config{})
	if got := show(o.batch(steps(eval("redis.call('incr', KEYS[1]) error('no')", "k", "")))[0].Value); !strings.HasPrefix(got, "-ERR") {
		t.Errorf("got %s", got)
	}
	o.expect("$1 1", lines("get k"))
}

func TestStoppedScriptIsUndoneAlone(t *testing.T) {
	o := newOwner(t, Config{})
	greedy := eval("redis.call('incrby', KEYS[1], 100) redis.call('publish', 'c', 'm') return string.rep('x', 1e10)", "k", "")
	replies := o.batch(lines("incr k"), steps(command("incr k"), greedy, command("incr k"), greedy), lines("incr k"))
	if len(replies) != 2 {
		t.Fatalf("%d replies, want the batch to end at the stopped script", len(replies))
	}
	r, err := DecodeResult(replies[1].Value)
	if got := show(replies[1].Value); err != nil || len(r.Messages) > 0 || strings.Count(got, "not enough memory") != 2 || string(r.Replies[2]) != ":3\r\n" {
		t.Errorf("got %s with messages %v", got, r.Messages)
	}
	o.expect("$1 3", lines("get k"))
}

func TestSourceIsNeededOnlyOnce(t *testing.T) {
	o, full := newOwner(t, Config{}), eval("return 5", "k", "")
	bare := full
	bare.Source = nil
	o.expect("failed: "+ErrNoSource.Error()+" | :5 | :5 :1", steps(command("incr k"), bare), steps(full), steps(bare, command("incr k")))
}

func TestScriptsPublish(t *testing.T) {
	o := newOwner(t, Config{Receivers: func(m Message) int { return len(m.Text) }})
	r, err := DecodeResult(o.batch(steps(eval(callArgs, "k", "publish a one"), command("get k"), eval(callArgs, "k", "SPUBLISH b four")))[0].Value)
	want := []Message{{Channel: []byte("a"), Text: []byte("one")}, {Channel: []byte("b"), Text: []byte("four"), Shard: true, Step: 2}}
	if err != nil || fmt.Sprint(r.Messages) != fmt.Sprint(want) || string(r.Replies[2]) != ":4\r\n" {
		t.Errorf("got %+v, %v", r, err)
	}
	o.expect("-"+string(redis.ErrStringTooLong), steps(eval("return redis.pcall('publish', 'c', string.rep('x', 20000))", "k", "")))
}

func TestProbe(t *testing.T) {
	o := newOwner(t, Config{})
	step := eval("redis.pcall('get', ARGV[1]) redis.call('get', 'second')", "", "first")
	step.Prefix = "\x00chord.db\x002\x00"
	key, result, err := o.Probe(context.Background(), encodeAll([]Program{steps(step)})[0], o.now)
	if string(key) != step.Prefix+"first" || result != nil || err != nil {
		t.Errorf("got %q, %q, %v", key, result, err)
	}
	key, result, err = o.Probe(context.Background(), encodeAll([]Program{steps(eval(callArgs, "", "echo a"))})[0], o.now)
	if key != nil || show(result) != "$1 a" || err != nil {
		t.Errorf("got %q, %q, %v", key, result, err)
	}
}

// More scripts than CPUs must be able to wait for their keys at the same time. Otherwise this test deadlocks.
func TestWaitingScriptsDoNotHoldUpOthers(t *testing.T) {
	scripts, n := lua.New(), runtime.GOMAXPROCS(0)+1
	var reading, done sync.WaitGroup
	reading.Add(n)
	for range n {
		o := newOwner(t, Config{Scripts: scripts})
		o.onGet = func([]byte) error {
			reading.Done()
			reading.Wait()
			return nil
		}
		done.Go(func() { o.expect(":1", steps(eval(callArgs, "k", "incr k"))) })
	}
	done.Wait()
}

func TestScriptCannotCatchFailures(t *testing.T) {
	const stubborn = "redis.call('set', '{t}a', 1) pcall(redis.call, unpack(ARGV)) return redis.call('set', '{t}c', 1)"
	o := newOwner(t, Config{Command: func(*redis.Reply, Rights, string, [][]byte) error { panic("bug") }})
	o.expect("failed: "+ErrPanic.Error(), steps(eval(stubborn, "", "buggy")))

	o.onGet = func(key []byte) error {
		if string(key) == "{t}b" {
			return node.ErrConsistency
		}
		return nil
	}
	if _, err := o.Run(o, encodeAll([]Program{lines("incr {t}a"), steps(eval(stubborn, "", "get {t}b"))})); err != node.ErrConsistency {
		t.Errorf("got %v, want the error of the read", err)
	}
	if len(o.records) > 0 {
		t.Errorf("the store holds %v", o.records)
	}
}

// The simulator ends a task by making the call in which it waits panic.
func TestPanicOfTheTagPassesThrough(t *testing.T) {
	type unwound struct{}
	o := newOwner(t, Config{})
	o.onGet = func([]byte) error { panic(unwound{}) }
	for range runtime.GOMAXPROCS(0) + 1 { // each would otherwise keep a CPU's place in the semaphore
		for _, step := range []Step{command("get k"), eval("pcall(redis.call, 'get', 'k')", "", "")} {
			func() {
				defer func() {
					if cause := recover(); cause != (unwound{}) {
						t.Errorf("recovered %v", cause)
					}
				}()
				o.batch(steps(step))
			}()
		}
	}
}
