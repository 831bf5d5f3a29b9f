package resp

import (
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// allocatedBy returns how many bytes the process allocates while f runs, including garbage.
func allocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// heldBy returns by how many bytes the live heap grows at most while f runs. It samples the heap with a garbage
// collection after about every step bytes of allocation.
func heldBy(step int, f func()) int {
	live := func() int64 {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	before := live()
	defer debug.SetGCPercent(debug.SetGCPercent(max(1, 100*step/int(before))))
	var peak atomic.Int64
	var done atomic.Bool
	var record func(*[32]byte)
	record = func(sentinel *[32]byte) {
		if !done.Load() {
			peak.Store(max(peak.Load(), live()))
			runtime.SetFinalizer(sentinel, record)
		}
	}
	runtime.SetFinalizer(new([32]byte), record)
	f()
	done.Store(true)
	return int(max(peak.Load(), live()) - before)
}

// cpuTime returns the CPU time that the process has used, or 0 if the system does not report it. Unlike virtual time it
// passes while a command computes, and unlike real time it does not pass while other processes run.
func cpuTime() (total time.Duration) {
	for _, line := range cpuLines() {
		seconds, _ := time.ParseDuration(fmt.Sprint(line[1], "s"))
		total += seconds
	}
	return total
}

// repeatInScript runs its arguments as a command ARGV[1] times, with a different new key each time. A script can pass
// one long string any number of times, which no client can do without sending it.
const repeatInScript = `
local times, big, new = table.remove(ARGV, 1), string.rep('a', 60000), {}
for i, arg in ipairs(ARGV) do
  if arg == 'BIG' then ARGV[i] = big elseif arg == '{t}n' then new[#new+1] = i end
end
for n = 1, times do
  for _, i in ipairs(new) do ARGV[i] = '{t}n' .. n end
  redis.pcall(unpack(ARGV))
end`

// walksAllKeys lists the commands without a pattern whose work depends on the number of keys.
var walksAllKeys = []string{"dbsize", "flushall", "flushdb", "info", "randomkey", "cluster|countkeysinslot", "cluster|getkeysinslot"}

// The limits of the server in TestEveryCommandStaysWithinLimits.
const (
	limitedValue   = 256 << 10
	limitedBudget  = 2 << 20
	limitedTimeout = 4 * time.Second
	// maxAllocated is a multiple of the budget, because garbage counts too, and a command that waits for memory runs
	// several times. Without the budget, 300 copies of one value would exceed it.
	maxAllocated = 28 * limitedBudget
	// maxHeld limits the live heap, which also contains the request, the stored values and recent garbage.
	maxHeld = 4 * limitedBudget
)

// maxComputed returns the CPU time that a request may use. The race detector makes code up to 20 times slower.
func maxComputed() time.Duration {
	if raced.Enabled {
		return 20 * limitedTimeout
	}
	return limitedTimeout
}

// expensiveRequests returns the requests that run a sample alone, and repeatedly in a transaction and a script.
func expensiveRequests(s sample, sha string) [3]func() string {
	words := func(big, newKey string) func(string) string {
		return strings.NewReplacer(
			"$n", newKey, "$", "{t}", "BIG", big, "SHA", sha, "MAX", strconv.FormatInt(math.MaxInt64, 10), "LASTBYTE", strconv.Itoa(limitedValue-1),
			"LASTBIT", strconv.Itoa(8*limitedValue-1), "GLOB", "*["+strings.Repeat("a", 1000)+"]b",
			"PAYLOAD", payloadOf(node.List, make([][]byte, max(len(big), 1000))...),
		).Replace
	}
	repetitions := 300
	if slices.Contains(s.words, "GLOB") || slices.Contains(walksAllKeys, s.name) {
		repetitions = 2 // the deadline would end them, but virtual time does not pass while a command computes
	}
	return [3]func() string{
		func() string { return bulks(s.expand(4000, words(longString, "{t}n"))...) },
		func() string {
			var queue []string
			for n := range repetitions {
				queue = append(queue, bulks(s.expand(2, words(longString[:1000], fmt.Sprintf("{t}n%d:", n)))...))
			}
			return inMulti(queue...)
		},
		func() string {
			script := []string{"eval", repeatInScript, "1", "{t}", strconv.Itoa(repetitions)}
			return bulks(append(script, s.expand(20, words("BIG", "{t}n"))...)...)
		},
	}
}

var longString = strings.Repeat("a", 60_000)

// Every command, with its most expensive arguments, stays within the memory budget and ends by its deadline. It may be
// refused, but afterward the server has all its memory back. The quick tier runs only some of the commands.
func TestEveryCommandStaysWithinLimits(t *testing.T) {
	for i, s := range allSamples(t, New(Config{Keys: door.NewKeys(nil), MaxValue: limitedValue})) {
		if testtier.Full() || i%40 == 0 || s.name == "setbit" {
			t.Run(s.name, func(t *testing.T) { inBubble(t, func(t *testing.T) { checkLimits(t, s) }) })
		}
	}
}

func checkLimits(t *testing.T, s sample) {
	p, memory := doortest.New(t), door.NewMemoryWithReads(4<<20, limitedBudget)
	d := newDoor(t, p, Config{Keys: door.NewLocalKeys(p, p.Local()), MaxValue: limitedValue, AllowFlush: true})
	p.Core.SetRunner(d.Runner(memory), nil)
	exchange := serveOnce(t, door.Config{Open: d.Session, Timeout: limitedTimeout, Memory: memory, ErrorPrefix: "-ERR "})
	c := d.talk(t)
	sha := strings.Fields(c.ask("script", "load", "return redis.call('get', KEYS[1]):rep(100)"))[1]
	fill := func() {
		for _, kind := range keyTypes {
			long := longString
			if kind == 's' {
				long = strings.Repeat("a", limitedValue)
			}
			if slices.Contains(s.words, "$"+string(kind)) {
				fillKey(c, kind, "{t}"+string(kind), 200, long)
			}
		}
	}
	for _, build := range expensiveRequests(s, sha) {
		fill()
		request, reply, began, cpuBefore := build(), "", time.Now(), cpuTime()
		allocated := allocatedBy(func() { reply = exchange(request) })
		waited, computed := time.Since(began), cpuTime()-cpuBefore
		tooSlow := testtier.Full() && computed > maxComputed() // the quick tier must pass on a machine of any speed
		if allocated > maxAllocated || waited > limitedTimeout || tooSlow {
			t.Errorf("%.60q: allocated %d MiB, waited %v, computed %v, and replied %.100q",
				request, allocated>>20, waited, computed, reply)
		}
		if allocated > maxHeld { // measuring what is live takes a second, slower run
			fill()
			held := heldBy(limitedBudget, func() { exchange(request) })
			if held > maxHeld {
				t.Errorf("%.60q: held %d MiB at once", request, held>>20)
			}
		}
		if strings.Contains(reply, "wrong number of arg") || strings.Contains(reply, "syntax error") {
			t.Errorf("%.60q: the sample is invalid: %.200q", request, reply)
		}
		synctest.Wait()
		if reads, queued := memory.Reads().Used(), d.queued.Load(); reads != 0 || queued != 0 {
			t.Fatalf("%.60q: %d and %d bytes are still held", request, reads, queued)
		}
	}
}

// A script that spends its time within few steps ends at the command's deadline, loses its writes and frees its key.
// Virtual time does not pass while a script computes, so this test uses real time.
func TestScriptEndsAtDeadline(t *testing.T) {
	c := start(t).talk(t)
	c.ask("set", "k", "old")
	const spin = "local t = {} for i = 1, 5e4 do t[i] = 1 end for i = 1, 5e4 do t[i] = nil end while true do local n = #t end"
	for _, request := range []string{`eval "redis.call('set', KEYS[1], 'new') ` + spin + `" 1 k`, `eval "` + spin + `" 0`} {
		if got := c.sendWithin(100*time.Millisecond, request); !hasError(got) || strings.Contains(got, "too many steps") {
			t.Errorf("%s: got %q", request, got)
		}
		c.want("$3 old", "eval", "return redis.call('get', KEYS[1])", "1", "k")
	}
}

// Each limit that a client can exceed has an error that names it, and the connection stays usable.
func TestRefusalsNameTheirCause(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		lua.SetBudget(d.scripts, 4<<20)
		exchange := serveOnce(t, door.Config{Open: d.Session, Memory: door.NewMemoryWithReads(4<<20, 4<<20)})
		c, long := d.talk(t), strings.Repeat("a", 100_000)
		c.ask("sadd", "set", long)
		c.ask("set", long[:1000], "v")
		var watches string
		for i := range 4 {
			watches += bulks(sample{words: strings.Fields("watch ( $# )")}.expand(300, strings.NewReplacer("$", fmt.Sprint("{t}", i, long[:900])).Replace)...)
		}
		for _, c := range []struct{ request, want string }{
			{bulks("client", "setname", long), "-ERR Client names cannot be longer than 1,024 bytes"},
			{bulks("hello", "2", "setname", long), "-ERR Client names cannot be longer than 1,024 bytes"},
			{bulks("client", "setinfo", "lib-ver", long), "-ERR lib-ver cannot be longer than 1,024 bytes"},
			{bulks("sscan", "set", "0", "match", "*["+long[:1000]+"]b"), "-ERR matching the pattern takes too long"},
			{bulks("keys", "*["+long+"]b"), "-ERR matching the pattern takes too long"},
			{bulks("scan", "0", "match", "*["+long+"]b"), "-ERR matching the pattern takes too long"},
			{"select 16\r\n" + bulks("set", long[:900], "v") + bulks("eval", "return redis.call('keys', ARGV[1])", "0", "*["+long+"]b"), "matching the pattern takes too long"},
			{bulks(append([]string{"rpush", "list"}, make([]string, 50_000)...)...), "-ERR the command needs more memory"},
			{bulks("script", "load", "return {"+strings.Repeat("function()end,", 7000)+"}"), "-ERR the script is too large for this server's memory"},
			{watches, "-ERR the watched keys exceed"},
			{"config set slowlog-max-len 10000\r\n", "argument must be between 0 and 1000 inclusive"},
			{inMulti(bulks("set", "k", strings.Repeat(long, 11)), "set other v\r\n"), "-EXECABORT"},
		} {
			if got := exchange(c.request + "ping\r\n"); !strings.Contains(got, c.want) || !strings.HasSuffix(got, "+PONG\r\n+OK\r\n") {
				t.Errorf("%.60q: got %.200q, want %s", c.request, got, c.want)
			}
		}
	})
}
