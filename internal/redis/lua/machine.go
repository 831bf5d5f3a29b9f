package lua

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const (
	maxFrames = 10_000  // functions that are running, one called by another
	maxValues = 1 << 16 // that these have at hand: unpack and the like
	maxNested = 50      // pcalls, one in another, each with a tenth of the frames

	maxResults = 8000 // values that a library function can return, as in Redis

	maxError = 1 << 20 // bytes of the error that ends a script
)

// machine is an interpreter with our libraries. Scripts change nothing in it, so it is good for any number of them.
type machine struct {
	state   *lua.LState
	globals *lua.LTable
	fixed   map[*lua.LTable]struct{} // tables that scripts cannot write to
	entry   *lua.LFunction           // the function start

	// Each run reuses this memory.
	spare       *run
	main        lua.LFunction     // the script
	replies     [256]byte         // the first buffer for the replies of commands
	commandArgs [shortList][]byte // for a command with few arguments
	keys, args  reusedList
}

func newMachine() *machine {
	L := lua.NewState(lua.Options{
		SkipOpenLibs: true, MinimizeStackMemory: true, CallStackSize: maxFrames,
		RegistrySize: 1024, RegistryMaxSize: maxValues, RegistryGrowStep: 4096,
	})
	m := &machine{state: L, fixed: map[*lua.LTable]struct{}{}, entry: L.NewFunction(start), spare: new(run)}
	m.keys.init(L)
	m.args.init(L)
	m.globals = m.table()
	m.open("", baseLib, baseValues)
	texts := m.open("string", stringLib, nil)
	m.open("table", tableLib, nil)
	m.open("math", mathLib, mathValues)
	m.open("os", osLib, nil)
	m.open("bit", bitLib, nil)
	m.open("cjson", jsonLib, jsonValues)
	m.open("cmsgpack", msgpackLib, msgpackValues)
	m.open("struct", structLib, nil)
	m.open("redis", redisLib, redisValues)
	m.operators(texts)

	missing := m.table()
	missing.RawSetString("__index", L.NewFunction(noGlobal))
	m.globals.Metatable = missing

	// Scripts see an empty table in front of the globals, so that the interpreter asks for every write.
	front, meta := m.table(), m.table()
	meta.RawSetString("__index", m.globals)
	meta.RawSetString("__newindex", L.NewFunction(readOnly))
	front.Metatable = meta
	m.globals.RawSetString("_G", front)
	m.globals.RawSetString("KEYS", m.keys.table)
	m.globals.RawSetString("ARGV", m.args.table)
	L.Env = front
	return m
}

// table makes one that scripts cannot write to.
func (m *machine) table() *lua.LTable {
	t := m.state.CreateTable(0, 8)
	m.fixed[t] = struct{}{}
	return t
}

// open adds a library. What has no library's name is global.
func (m *machine) open(name string, functions map[string]lua.LGFunction, values map[string]lua.LValue) *lua.LTable {
	t := m.globals
	if name != "" {
		t = m.table()
		m.globals.RawSetString(name, t)
	}
	for _, key := range slices.Sorted(maps.Keys(functions)) { // the order shows in pairs
		t.RawSetString(key, m.state.NewFunction(functions[key]))
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		t.RawSetString(key, values[key])
	}
	return t
}

func readOnly(L *lua.LState) int {
	fail(L, "Attempt to modify a readonly table")
	return 0
}

func noGlobal(L *lua.LState) int {
	name, _ := str(L.Get(2))
	of(L).take(L, errorCopies*len(name))
	fail(L, "Script attempted to access nonexistent global variable '%s'", name)
	return 0
}

// run carries out a program and appends the reply to out.
func (m *machine) run(r *run, p *Program, c Call, out []byte) (reply []byte) {
	defer func() {
		if cause := recover(); cause != nil { // while the interpreter was busy with an error
			r.unsound = true
			reply = fmt.Appendf(out, "-ERR the interpreter failed: %s\r\n", oneLine.Replace(fmt.Sprint(cause)))
		}
	}()
	L := m.state
	L.SetContext(r)
	r.machine, r.reply = m, m.replies[:0]
	r.keys, r.args, r.writer = c.Keys, c.Args, writer{L: L, out: out, resp: c.RESP}
	L.Push(m.entry)
	err := L.PCall(0, 0, nil)
	if err == nil {
		return r.writer.out
	}
	v := r.caught(err)
	text, ok := failure(v)
	switch {
	case ok:
	case v.Type() == lua.LTTable:
		text = "ERR unknown error"
	default:
		text = "ERR " + toString(L, v)
	}
	text = text[:min(len(text), maxError)]
	if line := inScript.FindString(err.(*lua.ApiError).StackTrace); line != "" {
		text = fmt.Sprintf("%s script: %s, on @%s.", text, p.Sum, line)
	}
	return append(append(append(out, '-'), oneLine.Replace(text)...), '\r', '\n')
}

// start calls the program of a run, and writes its reply.
func start(L *lua.LState) int {
	defer trace(L)
	r := of(L)
	r.machine.keys.fill(L, r.keys)
	r.machine.args.fill(L, r.args)
	main := &r.machine.main
	main.Proto, main.Env = r.code.proto, L.Env
	if !r.code.setsGlobals { // it needs no guard against writes, which triples the cost of reading a global
		main.Env = r.machine.globals
	}
	L.Push(main)
	L.Call(0, 1)
	r.writer.value(L.Get(-1))
	return 0
}

// reset drops the references to the last run, so that an idle machine does not keep its arguments and values alive.
func (m *machine) reset() {
	m.state.RemoveContext()
	m.main.Proto = nil
	m.keys.reset()
	m.args.reset()
	clear(m.commandArgs[:])
	if m.spare.timer != nil { // it may be firing
		m.spare = new(run)
	} else {
		*m.spare = run{}
	}
}

// inScript finds the innermost function of the script in the list of those that were running.
var inScript = regexp.MustCompile(sourceName + ":[0-9]+")

// caught returns the value of an error.
func (r *run) caught(err error) lua.LValue {
	e := err.(*lua.ApiError)
	text, ok := str(e.Object)
	switch {
	case e.Type == lua.ApiErrorPanic: // the interpreter has not raised it, but failed
		r.unsound = true
		if text == "lua callstack overflow" {
			text = "stack overflow"
		}
		return lua.LString(inScript.FindString(e.StackTrace) + ": " + text)
	case ok:
		return lua.LString(ours.Replace(text))
	}
	return e.Object
}

// ours has Lua's words for errors of the interpreter.
var ours = strings.NewReplacer(
	"attempt to compare table with table", "attempt to compare two table values",
	"attempt to call a non-function object", "attempt to call a table value",
	"__unm undefined", "attempt to perform arithmetic on a table value",
	"cannot perform add operation between table and table", "attempt to perform arithmetic on a table value",
	"cannot perform sub operation between table and table", "attempt to perform arithmetic on a table value",
	"cannot perform mul operation between table and table", "attempt to perform arithmetic on a table value",
	"cannot perform div operation between table and table", "attempt to perform arithmetic on a table value",
	"cannot perform mod operation between table and table", "attempt to perform arithmetic on a table value",
	"cannot perform pow operation between table and table", "attempt to perform arithmetic on a table value",
)
