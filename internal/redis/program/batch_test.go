package program

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
)

func repeat(p Program, n int) []Program { return slices.Repeat([]Program{p}, n) }

// fill returns a program that adds n fields to a hash. 1,000 of them need pages.
func fill(key string, n int) Program {
	args := words("hset " + key)
	for i := range n {
		args = append(args, fmt.Appendf(nil, "field%d", i), bytes.Repeat([]byte("v"), 20))
	}
	return steps(Step{Args: args})
}

func TestWatch(t *testing.T) {
	o := newOwner(t, Config{})
	o.batch(lines("set {t}k 1"))
	exec := lines("incr {t}n")
	exec.Watch = []Watch{{Key: []byte("{t}k"), Found: true, Version: o.records["{t}k"].Version}, {Key: []byte("{t}none")}}
	changed := "failed: " + ErrChanged.Error()
	o.expect("$1 1 | :1 | :1 $1 x | "+changed, lines("get {t}k"), exec, lines("lpush {t}none x", "lpop {t}none"), exec)
	o.expect(":2 | :2 | "+changed+" | $1 2", exec, lines("incr {t}k"), exec, lines("get {t}n"))
	o.expect(changed, exec)
	exec.Watch = []Watch{{Key: []byte("\x00chord.journal\x00{t}")}}
	o.expect("failed: a watched key is empty or reserved", exec)
}

// A program that reports a write gets a receipt, which gives the key a new version and so aborts those who watch it.
func TestDeletingAMissingKeyIsNoWrite(t *testing.T) {
	o := newOwner(t, Config{})
	exec := lines("get {t}k")
	exec.Watch = []Watch{{Key: []byte("{t}k")}}
	for _, line := range []string{"getdel {t}k", "del {t}k", "sinterstore {t}k {t}a {t}b", "zrangestore {t}k {t}a 0 -1"} {
		if replies := o.batch(lines(line), exec); replies[0].Wrote || show(replies[1].Value) != "$-1" {
			t.Errorf("%s: wrote is %v, and then EXEC returned %s", line, replies[0].Wrote, show(replies[1].Value))
		}
	}
}

// prefixRights allows reading keys that begin with r or w, and writing keys that begin with w.
type prefixRights struct{}

func (prefixRights) AllowRead(key []byte) error {
	if key[0] != 'r' && key[0] != 'w' {
		return errors.New("may not read")
	}
	return nil
}

func (r prefixRights) AllowPublish(channel []byte) error { return r.AllowWrite(channel) }

func (prefixRights) AllowWrite(key []byte) error {
	if key[0] != 'w' {
		return errors.New("may not write")
	}
	return nil
}

func TestRights(t *testing.T) {
	o := newOwner(t, Config{Rights: func([]byte) (Rights, error) { return prefixRights{}, nil }})
	limited := func(all ...Step) Program { return Program{Rights: []byte("limited"), Steps: all} }
	watching := limited()
	watching.Watch = []Watch{{Key: []byte("secret{t}")}}

	// Another client's program has already read and modified the keys.
	other := lines("set secret{t} 1", "set r{t} 1")
	for _, c := range []struct {
		Program
		want string
	}{
		{limited(command("get r{t}"), command("set w{t} 1")), "$1 1 +OK"},
		{limited(command("incr w{t}"), command("get secret{t}")), "failed: may not read"},
		{limited(command("incr w{t}"), command("incr r{t}")), "failed: may not write"},
		{limited(command("rename r{t} w{t}")), "failed: may not write"},
		{limited(command("expire r{t} 10")), "failed: may not write"},
		{limited(eval(callArgs, "w{t}", "get secret{t}")), "failed: may not read"},
		{limited(eval(callArgs, "w{t}", "del r{t}")), "failed: may not write"},
		{limited(eval("return 1", "secret{t}", "")), "failed: may not read"},
		{limited(eval(callArgs, "w{t}", "publish r m")), "-NOPERM may not write"},
		{watching, "failed: may not read"},
	} {
		o.expect("+OK +OK | "+c.want, other, c.Program)
		o.expect("*2 $1 1 $1 1 :-1", lines("mget r{t} w{t}", "ttl r{t}"))
	}
	if _, err := DecodeResult(newOwner(t, Config{}).batch(limited(command("get r")))[0].Value); !errors.Is(err, ErrDenied) {
		t.Errorf("without Config.Rights: got %v", err)
	}
}

func TestFailedProgramIsDroppedInLinearTime(t *testing.T) {
	runs, panics := 0, 0
	o := newOwner(t, Config{
		Panicked: func(any) { panics++ },
		Command: func(w *redis.Reply, _ Rights, _ string, args [][]byte) error {
			if runs++; string(args[0]) == "bad" {
				panic("bug")
			}
			w.OK()
			return nil
		},
	})
	const script = "redis.call('incr', 'k') return redis.call(ARGV[1])"
	queue := slices.Repeat([]Program{steps(eval(script, "", "good")), steps(eval(script, "", "bad"))}, 50)
	for len(queue) > 0 {
		o.expect("+OK | failed: "+ErrPanic.Error(), queue...)
		queue = queue[2:]
	}
	o.expect("$2 50", lines("get k"))
	if runs != 150 || panics != 50 || o.gets != 51 {
		t.Errorf("%d runs, %d panics and %d reads; want 150, 50 and 51", runs, panics, o.gets)
	}
}

func TestBatchEnds(t *testing.T) {
	manyKeys := func(value string) (all []Program) {
		for i := range 100 {
			all = append(all, lines(fmt.Sprintf("set {t}%d %s", i, value)))
		}
		return all
	}
	for _, c := range []struct {
		name           string
		tick, readTime time.Duration
		programs       []Program
		least, most    int
	}{
		{"never", 0, 0, repeat(lines("incr k"), 100), 100, 100},
		{"after 2 ms", 100 * time.Microsecond, 0, repeat(lines("incr k"), 100), 20, 25},
		{"not after a slow first read", 0, time.Second, repeat(lines("incr k"), 100), 100, 100},
		{"after 50 ms of reads", 0, 5 * time.Millisecond, manyKeys("v"), 10, 15},
		{"before the journal is full", 0, 0, manyKeys(strings.Repeat("v", 1000)), 5, 10},
		{"before the replies are large", 0, 0, repeat(lines("setrange k 9999 v", "get k"), 100), 25, 30},
	} {
		o := newOwner(t, Config{})
		o.tick, o.readTime = c.tick, c.readTime
		if n := len(o.batch(c.programs...)); n < c.least || n > c.most {
			t.Errorf("%s: the batch has %d programs, want %d to %d", c.name, n, c.least, c.most)
		}
	}
}

func TestBatchEndsBeforePagesMove(t *testing.T) {
	o := newOwner(t, Config{})
	o.batch(fill("h", 2000))
	before := slices.Sorted(maps.Keys(o.records))
	var queue []Program
	for i := range 300 {
		queue = append(queue, lines(fmt.Sprintf("hset h field%d %s", i, strings.Repeat("w", 20))))
	}
	for len(queue) > 0 {
		queue = queue[len(o.batch(queue...)):]
	}
	if after := slices.Sorted(maps.Keys(o.records)); !slices.Equal(before, after) {
		t.Errorf("pages have moved to other keys: there were %d keys, and now there are %d", len(before), len(after))
	}
}

// A program that exceeds its ReadLimit stops reading. One that stays below it gets all of its pages.
func TestReadLimit(t *testing.T) {
	const items, itemSize = 100, 10_000
	o, item := newOwner(t, Config{}), strings.Repeat("v", itemSize)
	o.sizes = collection.SizesFor(1 << 20) // so that one page refers to all others
	for range items {
		o.batch(lines("rpush l " + item))
	}
	reads, all := 0, lines("lrange l 0 -1")
	o.onPages = func(node.Op) error { reads++; return nil }
	all.ReadLimit = 2 * itemSize
	if o.expect("failed: "+ErrReplyTooLarge.Error(), all); reads > samplePages {
		t.Errorf("read %d pages", reads)
	}
	all.ReadLimit = items * itemSize * 11 / 10
	o.expect("*100"+strings.Repeat(" $10000 "+item, items), all)
}

func TestLimitsOfAProgram(t *testing.T) {
	o := newOwner(t, Config{})
	talkative := lines("incr {t}n", "setrange {t}s 99 v", "get {t}s")
	talkative.ReplyLimit = 100
	o.expect(":1 | failed: "+ErrReplyTooLarge.Error(), lines("incr {t}n"), talkative)

	o.readTime = time.Second
	for _, slow := range []Program{
		lines("incr {t}n", "incr {t}a", "incr {t}b"),
		steps(eval("for _, k in ipairs(KEYS) do redis.pcall('incr', k) end", "{t}n {t}a {t}b", "")),
	} {
		slow.Timeout = 1500 * time.Millisecond
		o.expect("failed: "+ErrTooSlow.Error(), slow)
	}

	o.readTime = 0
	o.onGet = func(key []byte) error {
		if len(key) > 5 {
			return fmt.Errorf("%w: the key is too long", node.ErrInvalid)
		}
		return nil
	}
	o.expect("$1 1 | failed: the key is too long", lines("get {t}n"), lines("get {t}long"))
}

// A limit that programs share must not fail one that would succeed alone.
func TestProgramGetsItsOwnTryAtSharedLimits(t *testing.T) {
	o := newOwner(t, Config{})
	push := command("rpush l")
	push.Args = append(push.Args, slices.Repeat(words(strings.Repeat("v", 100)), 1000)...)
	o.batch(steps(push))
	const length = "return #redis.call('lrange', 'l', ARGV[1], ARGV[2])"
	var reads []Program
	for i := 0; i < 1000; i += 100 {
		reads = append(reads, steps(eval(length, "", fmt.Sprint(i, i+99))))
	}
	o.sizes.Read = 40 << 10
	replies := o.batch(reads...)
	if last := show(replies[len(replies)-1].Value); len(replies) == len(reads) || last != ":100" {
		t.Errorf("%d replies, the last of which is %s", len(replies), last)
	}
	o.expect("failed: "+collection.ErrTooMuch.Error(), lines("lrange l 0 -1"), reads[0])
}

func TestFullStoreFailsOnlyTheProgramThatNeedsPages(t *testing.T) {
	o := newOwner(t, Config{})
	o.sizes.Most = 1 << 20
	o.onPages = func(op node.Op) error {
		if op.Kind == node.OpPut {
			return node.ErrStoreFull
		}
		return nil
	}
	o.expect(":1", lines("incr {t}n"), fill("{t}h", 20000))
	o.expect("failed: "+node.ErrStoreFull.Error(), fill("{t}h", 20000), lines("incr {t}n"))
}

func TestMissingPageConcernsOnlyItsProgram(t *testing.T) {
	o := newOwner(t, Config{})
	o.batch(fill("h", 2000))
	maps.DeleteFunc(o.records, func(key string, _ node.Result) bool { return key != "h" })
	o.expect(":2000", lines("hlen h"), lines("hgetall h"))
	_, err := o.Run(o, encodeAll([]Program{steps(eval(callArgs, "h", "hgetall h"))}))
	if !errors.Is(err, node.ErrCondition) || !errors.Is(err, collection.ErrStale) {
		t.Errorf("got %v", err)
	}
}

func TestNoPagesLeak(t *testing.T) {
	for _, c := range [][]Program{
		{lines("del {t}h")},
		{lines("set {t}h v"), lines("del {t}h")},
		{lines("del {t}h"), fill("{t}h", 1500)},
		{lines("hset {t}h a b"), lines("expire {t}h 0")},
		{lines("expire {t}h 100")},
		{lines("rename {t}h {t}g")},
		{lines("hset {t}h a b"), lines("rename {t}h {t}g"), lines("rename {t}g {t}h")},
		{lines("copy {t}h {t}g"), lines("rename {t}g {t}h")},
	} {
		o := newOwner(t, Config{})
		o.batch(fill("{t}h", 2000))
		for queue := c; len(queue) > 0; {
			queue = queue[len(o.batch(queue...)):]
		}
		o.batch(lines("hgetall {t}h", "hgetall {t}g", "del {t}h {t}g")) // Run fails if pages were freed too early
		if len(o.records) > 0 {
			t.Errorf("%q and more: %d keys are left", c[0].Steps[0].Args[0], len(o.records))
		}
	}
}

func TestDroppedPagesAreDeleted(t *testing.T) {
	o := newOwner(t, Config{})
	push := command("rpush l")
	push.Args = append(push.Args, slices.Repeat(words(strings.Repeat("v", 100)), 1000)...)
	o.batch(steps(push))
	before := len(o.records)
	if o.expect("+OK", lines("ltrim l 0 499")); len(o.records) > before*2/3 {
		t.Errorf("%d of %d keys are left after half of the list was removed", len(o.records), before)
	}
}

func TestRenameKeepsThePages(t *testing.T) {
	o := newOwner(t, Config{})
	o.batch(fill("{t}h", 2000))
	before := o.version
	if o.expect("+OK", lines("rename {t}h {t}g")); o.version-before > 10 {
		t.Errorf("RENAME has written %d of %d keys", o.version-before, len(o.records))
	}
	o.expect(":2000", steps(eval("return #redis.call('hkeys', KEYS[1])", "{t}g", "")))
}

func TestPagesOfAnUncommittedBatch(t *testing.T) {
	for _, outcome := range []error{node.ErrStoreFull, node.ErrUnknown} {
		o := newOwner(t, Config{})
		b, err := o.Run(o, encodeAll([]Program{fill("h", 2000)}))
		if err != nil || len(o.records) == 0 {
			t.Fatalf("%d pages were written: %v", len(o.records), err)
		}
		if b.Done(outcome); len(o.records) > 0 != (outcome == node.ErrUnknown) {
			t.Errorf("%d pages are left after %v", len(o.records), outcome)
		}
	}
}

func TestBlocksAreFreedAfterTheCommit(t *testing.T) {
	var freed []string
	o := newOwner(t, Config{Free: func(key, replaced []byte) { freed = append(freed, string(key)+" "+string(replaced)) }})
	o.records["k"] = node.Result{Found: true, Manifest: true, Value: []byte("manifest")}
	o.batch(lines("expire k 100"))
	b, err := o.Run(o, encodeAll([]Program{lines("del k")}))
	if b.Done(node.ErrUnknown); err != nil || len(freed) > 0 {
		t.Fatalf("freed %q: %v", freed, err)
	}
	if o.batch(lines("del k")); !slices.Equal(freed, []string{"k manifest"}) {
		t.Errorf("freed %q", freed)
	}
}

func TestMemory(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		pool := quota.NewPool(8 << 20)
		o := newOwner(t, Config{Memory: pool})
		use := func(bytes int) Program {
			return steps(eval("redis.call('incr', 'k') return #string.rep('x', ARGV[1])", "k", fmt.Sprint(bytes)))
		}
		o.expect(":4000000 | :4000000", use(4e6), use(4e6))
		o.expect(":1", use(1), use(6e6))
		o.expect("failed: "+quota.ErrTooLarge.Error(), use(6e6), use(1))

		client := pool.NewAccount()
		if err := quota.Acquire(client.Context(), 4e6); err != nil {
			t.Fatal(err)
		}
		o.expect("failed: "+quota.ErrExhausted.Error(), use(4e6))
		if _, err := o.RunContext(pool.NewAccount().Attempt(), o, encodeAll([]Program{use(4e6)})); !errors.Is(err, quota.ErrExhausted) {
			t.Errorf("RunContext: got %v", err)
		}
		time.AfterFunc(maxMemoryWait/2, func() { client.Settle(0) })
		o.expect(":4000000", use(4e6))
		if o.expect("$1 4", lines("get k")); pool.Used() != 0 {
			t.Errorf("%d bytes are still in use", pool.Used())
		}
	})
}

func TestRunContextEndsWithItsContext(t *testing.T) {
	o := newOwner(t, Config{})
	ctx, cancel := context.WithCancel(context.Background())
	o.onGet = func([]byte) error { cancel(); return nil }
	b, err := o.RunContext(ctx, o, encodeAll([]Program{steps(eval("redis.call('incr', 'k') while true do end", "k", ""))}))
	if err != nil || len(b.Writes) > 0 || show(b.Replies[0].Value) != "failed: "+ErrTooSlow.Error() {
		t.Errorf("got %+v, %v", b, err)
	}
}

func TestRunsAreReproducible(t *testing.T) {
	run := func() string {
		o := newOwner(t, Config{})
		o.batch(fill("h", 2000))
		reply := o.batch(steps(command("hrandfield h 5"), eval(
			"local t = {tostring(os.clock()), math.random(1e9)} for k in pairs(string) do t[#t+1] = k end return t", "", "")))
		return fmt.Sprint(show(reply[0].Value), o.records)
	}
	if first, second := run(), run(); first != second {
		t.Error("two runs differ")
	}
}
