package lua

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// store is a Redis with ECHO, PING and a few replies of each sort, for scripts.
func store(out []byte, resp int, args [][]byte) []byte {
	switch name := string(bytes.ToLower(args[0])); {
	case name == "ping":
		return append(out, "+PONG\r\n"...)
	case name == "echo" && len(args) == 2:
		return fmt.Appendf(out, "$%d\r\n%s\r\n", len(args[1]), args[1])
	case name == "raw":
		return append(out, args[resp-1]...)
	}
	return append(out, "-ERR Unknown Redis command called from script\r\n"...)
}

func eval(t testing.TB, s *Scripts, resp int, source string, keys, args [][]byte) string {
	t.Helper()
	p, err := s.Load([]byte(source))
	if err != nil {
		return fmt.Sprintf("-ERR %v\r\n", err)
	}
	out, _ := s.Run(context.Background(), nil, p, Call{Keys: keys, Args: args, Command: store, RESP: resp})
	return string(out)
}

// Scripts without an assignment to a global run without the guard, so every form of assignment must be recognized.
func TestGlobalsStayReadOnly(t *testing.T) {
	s := New()
	for _, source := range []string{
		"redis = 1", "function redis() end", "local a; a, redis = 1, 2", "_G.redis = 1", "loadstring('redis = 1')()",
		"local function f() return function() redis = 1 end end f()()",
		"assert(pcall(function() loadstring('redis = 1')() end))",
	} {
		if got := eval(t, s, 2, source, nil, nil); !strings.Contains(got, "readonly table") {
			t.Errorf("%s: %q", source, got)
		}
		if got := eval(t, s, 2, "return type(redis)", nil, nil); got != "$5\r\ntable\r\n" {
			t.Fatalf("after %s: %q", source, got)
		}
	}
}

// named finds the names of variables in errors. The interpreter does not say them.
var named = regexp.MustCompile(`(?:local|field|method) '[^']*' \(a (\w+) value\)`)

// testdata/redis.txt has scripts of a line, and what Redis 7.0.15 replied to each in RESP2, and in RESP3 if that
// differs.
func TestAsRedis(t *testing.T) {
	text, err := os.ReadFile("testdata/redis.txt")
	if err != nil {
		t.Fatal(err)
	}
	s := New()
	source := ""
	for line := range strings.Lines(string(text)) {
		want, reply := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "\t")
		if !reply {
			source = want
			continue
		}
		got := eval(t, s, int(want[0]-'0'), source, nil, nil)
		got = strings.Replace(got, " script: "+sum([]byte(source))+", on @user_script:", " SUM:", 1)
		var b strings.Builder
		for _, c := range []byte(got) {
			switch {
			case c == '\r':
				b.WriteString(`\r`)
			case c == '\n':
				b.WriteString(`\n`)
			case c == '\\':
				b.WriteString(`\\`)
			case c < ' ' || c >= 0x7f:
				fmt.Fprintf(&b, `\x%02x`, c)
			default:
				b.WriteByte(c)
			}
		}
		if want = named.ReplaceAllString(want[2:], "a $1 value"); b.String() != want {
			t.Errorf("%s\n\tgot  %s\n\twant %s", source, b.String(), want)
		}
	}
}

// TestClock: later versions than that of testdata/redis.txt have os.clock.
func TestClock(t *testing.T) {
	if got := eval(t, New(), 2, "return os.clock() >= 0", nil, nil); got != ":1\r\n" {
		t.Errorf("got %q", got)
	}
}

// Whatever a script does, it ends, with an error that says why.
func TestBounds(t *testing.T) {
	s := New()
	s.steps, s.bytes = maxSteps/50, maxBytes/15
	const lastOfMany = `local t = cmsgpack.unpack('\220\255\255' .. string.rep('\192', 65534) .. '\1') `
	for _, c := range []struct{ source, want string }{
		{"while true do end", "too many steps"},
		{"local function f() return f() end return f()", "too many steps"},
		{"while true do pcall(function() while true do end end) end", "too many steps"},
		{"local s = 'x' while true do s = s .. s end", "not enough memory"},
		{"return string.rep('x', 1e10)", "not enough memory"},
		{"return string.rep('x', 2^62)", "not enough memory"},
		{"return #string.rep('', 1e10)", ":0"},
		{"local t = {} while true do t[#t+1] = {} end", "not enough memory"},
		{"local t = {} while true do t = {t} end", "not enough memory"},
		{"while true do loadstring(string.rep(' ', 1e5)) end", "not enough memory"},
		{"while true do loadstring('return 1') end", "too many steps"},
		{"local t, f = {}, function() end for i = 1, 1e9 do t[i] = {i, f, x = i} end", "not enough memory"},
		{"local t = {} t[6e7] = 1 return #t", ":0"},
		{"return #{[6e7] = 1}", ":0"},
		{"local i = 6e7 return #{[i] = 1}", ":0"},
		{lastOfMany + "while true do for _ in pairs(t) do end end", "too many steps"},
		{lastOfMany + "while true do cmsgpack.pack(t) end", "too many steps"},
		{"local s, t = string.rep('a', 1e6), {} for i = 1, 100 do t[i] = select(2, pcall(error, s)) end", "not enough memory"},
		{"local s, t = string.rep('a', 1e6), {} for i = 1, 100 do t[i] = select(2, pcall(function() return _G[s] end)) end", "not enough memory"},
		{"local s, t = string.rep('a', 1e6), {} for i = 1, 100 do t[i] = redis.error_reply(s) end", "not enough memory"},
		{"return string.format('%q', string.rep('\\0', 1e6))", "not enough memory"},
		{"local function f() return pcall(f) end return f()", "not enough memory"},
		{"local t = {} t[6e7] = nil return #t", ":0"},
		{"local t = {} table.insert(t, -1e15, 1)", "too many steps"},
		{"local t = {} table.insert(t, 2^62, 1) return #t", ":0"},
		{"local f while true do local g = f f = function() return g end end", "too many steps"},
		{"local t = {} for i = 1, 7000 do t[i] = i end local l = {} while true do l = {l, unpack(t)} end", "not enough memory"},
		{"local function f(...) local l while true do l = {l, ...} end end f(1, 2, 3)", "not enough memory"},
		{"local s = string.rep('a', 1e6) local t = {} for i = 1, 1e4 do t[i] = s end return t", "not enough memory"},
		{"local s = string.rep('a', 1e6) local t = {} for i = 1, 1e4 do t[i] = s end return table.concat(t)", "not enough memory"},
		{"local s = string.rep('a', 1e6) local t = {} for i = 1, 1e4 do t[i] = s end return cjson.encode(t)", "not enough memory"},
		{"local s = string.rep('a', 1e6) local t = {} for i = 1, 1e4 do t[i] = s end return cmsgpack.pack(t)", "not enough memory"},
		{"local t = {} for i = 1, 100 do t[i] = t end return cmsgpack.pack(t)", "too many steps"},
		{`return cmsgpack.unpack('\221\255\255\255\255')`, "Missing bytes"},
		{`return cmsgpack.unpack('\221\255\255\255\255' .. string.rep('\144', 1e5))`, "not enough memory"},
		{`return cmsgpack.unpack('\129\206\3\255\255\255\1')[2^26 - 1]`, ":1"},
		{`return cmsgpack.unpack(string.rep('\145', 1e6))`, "stack overflow"},
		{`return cmsgpack.unpack(string.rep('\1', 1e6))`, "too many return values"},
		{"local s = string.rep('a', 1e6) return struct.pack(string.rep('s', 200), " + strings.Repeat("s, ", 100) + "s)", "not enough memory"},
		{"return struct.pack('c2000000000', 'x')", "string too short"},
		{"return struct.unpack(string.rep('b', 1e5), string.rep('a', 1e5))", "too many results"},
		{"local f = string.rep(' ', 1e5) while true do struct.size(f) end", "too many steps"},
		{"local s = string.rep('a', 1e6) return (s:gsub('a', s))", "not enough memory"},
		{"local s = string.rep('a', 1e6) return (s:gsub('a', '%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0%0'))", "not enough memory"},
		{"local s = string.rep('a', 1e6) return string.format(string.rep('%s', 200), " + strings.Repeat("s, ", 100) + "s)", "not enough memory"},
		{"return string.rep('a', 3e4):match('.-.-.-.-.-.-b')", "too many steps"},
		{"return string.rep('a', 1e6):find(string.rep('a?', 1e4)..'b')", "pattern too complex"},
		{"return string.rep('(', 1e6):match(string.rep('%b()', 1e3))", "too many steps"},
		{"local function f() return 1 + f() end return f()", "stack overflow"},
		{"local t = setmetatable({}, {}) getmetatable(t).__index = function(t, k) return t[k+1] end return t[1]", "stack overflow"},
		{"local t = {} t[1] = t return t", "lua stack limit"},
		{"local t = {} for i = 1, 1e5 do t[i] = i end while true do table.sort(t, function() return true end) end", "too many steps"},
		{"local t = {} for i = 1, 1e5 do t[i] = i end while true do table.insert(t, 1, 1) table.remove(t, 1) end", "too many steps"},
		{"return " + strings.Repeat("(", 1e5) + "1" + strings.Repeat(")", 1e5), ":1"},
		{"return " + strings.Repeat("{", 1e4) + strings.Repeat("}", 1e4), "too many syntax levels"},
		{"return " + strings.Repeat("-", 1e5) + "1", "1"},
		{"return " + strings.Repeat("not ", 6e4) + "1", "too many syntax levels"},
		{strings.Repeat("do ", 3e4) + strings.Repeat("end ", 3e4), "too many syntax levels"},
		{"return #{" + strings.Repeat("1,", maxItems) + "}", ":25550"},
		{"return #{" + strings.Repeat("1,", maxItems+1) + "}", "more than 25550 items"},
		{strings.Repeat("x", maxSource+1), "too long"},
	} {
		if got := eval(t, s, 2, c.source, nil, nil); !strings.Contains(got, c.want) {
			t.Errorf("%.200s\n\tgot %.200q, want %s", c.source, got, c.want)
		}
	}
}

// The default limits leave room for scripts that process many keys, and for deep or repeated pcalls.
func TestLimitsAreAboveOrdinaryUse(t *testing.T) {
	calls := testtier.Pick("2000", "200000")
	for _, c := range []struct{ source, want string }{
		{"local n = 0 for i = 1, " + calls + " do if redis.call('ping', 'job:' .. i).ok then n = n + 1 end end return n", ":" + calls},
		{"local n = 0 for i = 1, 7000 do if not pcall(cjson.decode, '?') then n = n + 1 end end return n", ":7000"},
		{"local f = {} for i = 1, 2 do pcall(function() local n = i f[i] = function() return n end error() end) end return f[1]()", ":1"},
		{"local function f() return pcall(f) end return f()", ":1"},
		{"local function f() local ok, e = pcall(f) if not ok then return e end return e end return f()", "stack overflow"},
	} {
		if got := eval(t, New(), 2, c.source, nil, nil); !strings.Contains(got, c.want) {
			t.Errorf("%s\n\tgot %.200q, want %s", c.source, got, c.want)
		}
	}
}

// until is a Deadline in real time.
type until time.Time

func (u until) TimeLeft() time.Duration { return time.Until(time.Time(u)) }

// A script ends at its deadline however it spends its time. Without a limit on steps, each of these would run for days.
func TestDeadline(t *testing.T) {
	s := New()
	s.steps = min(1<<50, math.MaxInt)
	const (
		holes = `local t = cmsgpack.unpack('\220\255\255' .. string.rep('\192', 65535)) `
		long  = "local a = string.rep('1', 1e6) local b = a .. '1' "
		many  = long + "local t = {} for i = 1, 7000 do t[i] = i % 2 == 0 and a or b end "
	)
	for _, source := range []string{
		holes + "while true do local n = #t end",
		holes + "while true do next(t) end",
		holes + "while true do pcall(table.insert, t, 1) table.remove(t) t[1e5] = 1 t[1e5] = nil end",
		holes + "local all = {} for i = 1, 1e4 do all[i] = t end while true do cjson.encode(all) end",
		holes + "local all = {} for i = 1, 1e4 do all[i] = t end while true do cmsgpack.pack(all) end",
		long + "while a < b do end",
		long + "while true do local n = a + b end",
		long + "local t = {x = 1} while true do local v = t[a] end",
		long + "a:find('[' .. string.rep('a', 1e5) .. '1]*x')",
		many + "while true do table.sort(t) end",
		many + "while true do math.max(unpack(t)) end",
		"while true do pcall(function() while true do end end) end",
	} {
		p, err := s.Load([]byte(source))
		if err != nil {
			t.Fatal(err)
		}
		out, ended := RunUntil(t.Context(), s, until(time.Now().Add(10*time.Millisecond)), nil, p, Call{})
		if ended || !strings.Contains(string(out), errTime.Error()) {
			t.Errorf("%s\n\tgot %.200q", source, out)
		}
	}
}

// No script harms the process, or another one that runs after it.
func FuzzScript(f *testing.F) {
	text, err := os.ReadFile("testdata/redis.txt")
	if err != nil {
		f.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "\t") {
			f.Add(strings.TrimSpace(line))
		}
	}
	f.Add(`local a = {} a[""]()`)
	s := New()
	s.steps, s.bytes = 20_000, 1<<20
	const check = "local n = 0 for k, v in pairs({1, 2, a = 3}) do n = n + v end return {n, ('x'):rep(3), cjson.encode({KEYS, ARGV}), redis.call('ping')}"
	want := eval(f, s, 2, check, nil, nil)
	f.Fuzz(func(t *testing.T, source string) {
		got := eval(t, s, 3, source, nil, [][]byte{[]byte("1")})
		if !strings.HasSuffix(got, "\r\n") || strings.Contains(got, "the interpreter failed") {
			t.Errorf("got %q", got)
		}
		if got := eval(t, s, 2, check, nil, nil); got != want {
			t.Errorf("afterwards: got %q, want %q", got, want)
		}
	})
}

func TestRunEndsWithItsContext(t *testing.T) {
	s := New()
	p, err := s.Load([]byte("while true do pcall(redis.call, 'ping') end"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	stop := func(out []byte, _ int, _ [][]byte) []byte {
		cancel()
		return append(out, "+OK\r\n"...)
	}
	if out, ended := s.Run(ctx, nil, p, Call{Command: stop}); ended || !strings.Contains(string(out), errTime.Error()) {
		t.Errorf("got %q, %v", out, ended)
	}
	for range cap(s.running) {
		s.Resume()
	}
	if out, ended := s.Run(ctx, nil, p, Call{Command: stop}); ended || !strings.Contains(string(out), errTime.Error()) {
		t.Errorf("with all CPUs busy: got %q, %v", out, ended)
	}
}

func TestEndlessScriptsDoNotBlockOthers(t *testing.T) {
	s := New()
	s.steps = math.MaxInt / 2
	p, err := s.Load([]byte("redis.call('ping') while true do end"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var started, running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	call := Call{Command: func(out []byte, resp int, args [][]byte) []byte {
		started.Done()
		return store(out, resp, args)
	}}
	for range cap(s.running) {
		started.Add(1)
		running.Go(func() { s.Run(ctx, nil, p, call) })
	}
	started.Wait()
	if got := eval(t, s, 2, "return 1", nil, nil); got != ":1\r\n" || ctx.Err() != nil {
		t.Errorf("got %q; the state of the endless scripts is %v", got, ctx.Err())
	}
}

func TestScriptCannotCatchStop(t *testing.T) {
	s := New()
	p, err := s.Load([]byte("pcall(redis.call, 'ping') return 1"))
	if err != nil {
		t.Fatal(err)
	}
	if out, ended := s.Run(context.Background(), nil, p, Call{Command: store, Stop: func() error { return errTime }}); ended || out[0] != '-' {
		t.Errorf("got %q, %v", out, ended)
	}
}

func TestManyWaitingScriptsReserveTheirInterpreters(t *testing.T) {
	s := New()
	p, err := s.Load([]byte("return redis.call('wait')"))
	if err != nil {
		t.Fatal(err)
	}
	waiting := 0
	call := Call{Reserve: func(bytes int) error {
		if bytes >= machineBytes {
			return errMemory
		}
		return nil
	}}
	call.Command = func(out []byte, _ int, _ [][]byte) []byte {
		s.Pause()
		defer s.Resume()
		if waiting++; waiting <= freeMachines {
			out, _ = s.Run(context.Background(), out, p, call)
			return out
		}
		return append(out, "+OK\r\n"...)
	}
	if out, _ := s.Run(context.Background(), nil, p, call); waiting != freeMachines || !strings.Contains(string(out), errMemory.Error()) {
		t.Errorf("%d scripts have started, and the reply is %.80q", waiting, out)
	}
}

// A script that is run again, because its key has changed meanwhile, draws the same numbers.
func TestRandomNumbersAreThoseOfTheSeed(t *testing.T) {
	s := New()
	p, err := s.Load([]byte("return {math.random(1e9), math.random(1e9)}"))
	if err != nil {
		t.Fatal(err)
	}
	draw := func(seed uint32) string {
		out, _ := s.Run(context.Background(), nil, p, Call{Seed: seed})
		return string(out)
	}
	if one, two, other := draw(1), draw(1), draw(2); one != two || one == other {
		t.Errorf("got %q, %q, and of another seed %q", one, two, other)
	}
}

func TestEvalDoesNotEvictLoadedScripts(t *testing.T) {
	s := New()
	must := func(p *Program, err error) *Program {
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	loaded, once := must(s.Load([]byte("return 'loaded'"))), must(s.LoadOnce([]byte("return 'once'")))
	must(s.LoadOnce([]byte("return 'both'")))
	both := must(s.Load([]byte("return 'both'")))
	for i := range maxScripts {
		must(s.LoadOnce(fmt.Appendf(nil, "return %d", i)))
	}
	if s.Find(loaded.Sum) == nil || s.Find(both.Sum) == nil {
		t.Error("a script of SCRIPT LOAD was evicted")
	}
	if s.Find(once.Sum) != nil || len(s.programs) != maxScripts {
		t.Errorf("%d scripts are cached, want %d, without the oldest one of EVAL", len(s.programs), maxScripts)
	}
}

func TestScriptsAreForgotten(t *testing.T) {
	s := New()
	load := func(i int) *Program {
		p, err := s.Load(fmt.Appendf(nil, "return %d", i))
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	first, second := load(0), load(1)
	for i := 2; i <= maxScripts; i++ {
		s.Find(first.Sum)
		load(i)
	}
	if s.Find(first.Sum) == nil || s.Find(second.Sum) != nil || len(s.programs) != maxScripts {
		t.Errorf("%d scripts are left, the one in use %v, the one that was not used %v", len(s.programs), s.Find(first.Sum) != nil, s.Find(second.Sum) != nil)
	}
	if s.Flush(); s.Find(first.Sum) != nil {
		t.Error("a script is left after Flush")
	}
}
