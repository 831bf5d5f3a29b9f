package lua

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// functions returns a script that defines n functions and returns id.
func functions(n, id int) []byte {
	return fmt.Appendf(nil, "local t = {%s} return %d", strings.Repeat("function()end,", n), id)
}

// allocated returns how many bytes f allocates, and by how many it grows the live heap.
func allocated(f func()) (total, kept int64) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	runtime.ReadMemStats(&before)
	f()
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc), int64(after.HeapAlloc) - int64(before.HeapAlloc)
}

// The bound that admits a compilation, the count that can refuse it, and the size in the cache each cover what
// gopher-lua really allocates for the densest scripts.
func TestCompileMemoryIsCounted(t *testing.T) {
	var names []string
	for i := range 150 {
		names = append(names, fmt.Sprint("v", i))
	}
	list := strings.Join(names, ",")
	passedOn := "do " + strings.Repeat("local function f() ", 50) + "return " + list + strings.Repeat(" end", 51) + " "
	for name, source := range map[string]string{
		"functions":   string(functions(500, 0)),
		"loops":       strings.Repeat("repeat until function()end ", 300),
		"empty loops": strings.Repeat("for a in b do end ", 1000),
		"upvalues":    "local " + list + " " + strings.Repeat(passedOn, 5),
		"tables":      "return {" + strings.Repeat("{},", 5000) + "}",
		"indexes":     "return {" + strings.Repeat("{[a]=a,a()},", 2000) + "}",
		"assignments": strings.Repeat("a,b=c ", 3000),
		"fields":      strings.Repeat("a.b,a.c=d ", 2000),
		"blocks":      strings.Repeat("do end ", 3000),
		"calls":       strings.Repeat("a()", 5000),
		"string":      "return '" + strings.Repeat("x", 100_000) + "'",
	} {
		var p *Program
		var err error
		total, kept := allocated(func() { p, err = Compile([]byte(source)) })
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var w rewriter
		var tree []ast.Stmt
		var proto *lua.FunctionProto
		_, peak := allocated(func() {
			tree, _ = parse.Parse(strings.NewReader(source), sourceName)
			tree = w.block(tree)
			proto, _ = lua.Compile(tree, sourceName)
		})
		runtime.KeepAlive(tree)
		runtime.KeepAlive(proto)
		counted, most := w.compileBytes(len(source)), mostCompileBytes([]byte(source))
		size := int64(p.code.Load().bytes + len(p.Source))
		if total > most {
			t.Errorf("%s: the compilation allocated %d bytes, but %d were admitted", name, total, most)
		}
		if peak > counted {
			t.Errorf("%s: the compilation held %d bytes, but %d were counted", name, peak, counted)
		}
		if kept > size+size/8 { // the allocator rounds sizes up
			t.Errorf("%s: the script takes %d bytes, but %d were counted", name, kept, size)
		}
	}
}

// The cache keeps its compiled code within its budget, and every loaded script still runs.
func TestCacheDropsCodeAndKeepsSources(t *testing.T) {
	const scripts, reads = 100, 4 << 20
	s := New()
	SetBudget(s, reads)
	var loaded []*Program
	_, kept := allocated(func() {
		for i := range scripts {
			p, err := s.Load(functions(20, i))
			if err != nil {
				t.Fatal(err)
			}
			loaded = append(loaded, p)
		}
	})
	if kept > reads/4 {
		t.Errorf("the cache takes %d bytes, want about %d", kept, reads/8)
	}
	for i, p := range loaded {
		found := s.Find(p.Sum)
		if found == nil {
			t.Fatalf("script %d is gone", i)
		}
		if got, _ := s.Run(t.Context(), nil, found, Call{}); string(got) != fmt.Sprintf(":%d\r\n", i) {
			t.Errorf("script %d: got %q", i, got)
		}
	}
	s.Flush()
	if got, _ := s.Run(t.Context(), nil, loaded[0], Call{}); string(got) != ":0\r\n" {
		t.Errorf("a script that was found before a flush: got %q", got)
	}
}

// A script that cannot be compiled within the server's memory is refused before the compiler allocates that memory.
func TestScriptThatCannotFitIsRefused(t *testing.T) {
	s := New()
	SetBudget(s, 64<<20)
	source := functions(18_000, 0)
	total, _ := allocated(func() {
		if _, err := s.Load(source); !TooLarge(err) {
			t.Errorf("got %v", err)
		}
	})
	if total > 32<<20 {
		t.Errorf("the refusal allocated %d bytes", total)
	}
	s.compiler.Load().maxBytes = 1 << 20 // loadstring runs out of steps before it reaches the real limit
	got := eval(t, s, 2, "return select(2, loadstring(ARGV[1]))", nil, [][]byte{functions(100, 0)})
	if !strings.Contains(got, tooLarge) {
		t.Errorf("loadstring: got %q", got)
	}
}

// A run reserves large code, which stays in memory even if the cache drops it.
func TestRunReservesLargeCode(t *testing.T) {
	s := New()
	p, err := s.Load(fmt.Appendf(nil, "if false then %s end", functions(300, 0)))
	if err != nil {
		t.Fatal(err)
	}
	reserved := 0
	s.Run(t.Context(), nil, p, Call{Reserve: func(bytes int) error { reserved += bytes; return nil }})
	if want := p.code.Load().bytes; reserved < want {
		t.Errorf("reserved %d bytes, want at least %d", reserved, want)
	}
}

// While long scripts fill their lane, every way of compiling another one waits, and a short script does not.
func TestCompilationsTakeTurns(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := New()
		long := func(id int) []byte { return fmt.Appendf(bytes.Repeat([]byte(" "), shortSource), "return %d", id) }
		dropped, err := s.Load(long(1))
		if err != nil {
			t.Fatal(err)
		}
		s.Flush()
		var running []func()
		for range max(runtime.GOMAXPROCS(0)/2, 1) {
			done, _ := s.compiler.Load().admit(t.Context(), NoDeadline{}, long(0))
			running = append(running, done)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := LoadUntil(ctx, s, NoDeadline{}, long(2), true); !errors.Is(err, ErrBusy) {
			t.Errorf("a load whose time runs out: got %v, want %v", err, ErrBusy)
		}
		replies := make(chan string, 3)
		go func() { replies <- eval(t, s, 2, string(long(1)), nil, nil) }()
		go func() { replies <- eval(t, s, 2, "return loadstring(ARGV[1])()", nil, [][]byte{long(1)}) }()
		go func() {
			reply, _ := s.Run(t.Context(), nil, dropped, Call{})
			replies <- string(reply)
		}()
		synctest.Wait()
		if got := eval(t, s, 2, "return 3", nil, nil); got != ":3\r\n" || len(replies) > 0 {
			t.Errorf("the short script returned %q, and %d long ones did not wait", got, len(replies))
		}
		for _, done := range running {
			done()
		}
		for range cap(replies) {
			if got := <-replies; got != ":1\r\n" {
				t.Errorf("after the wait: got %q", got)
			}
		}
	})
}
