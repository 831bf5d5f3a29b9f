package lua

import (
	"errors"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// osLib has what scripts of Redis can call of Lua's os.
var osLib = map[string]lua.LGFunction{
	"clock": func(L *lua.LState) int {
		r := of(L)
		L.Push(lua.LNumber(float64(r.limit-r.steps) * stepSeconds))
		return 1
	},
}

// stepSeconds is the typical duration of a step. os.clock is derived from it, so that runs are reproducible.
const stepSeconds = 30e-9

// A script pays at least so much for each byte of a source that it compiles.
const (
	compiledBytes = 100
	compiledSteps = 50
)

// loadstring makes a function of a text, or returns nil and why that is none.
func loadstring(L *lua.LState) int {
	source := stringArg(L, 1)
	r := of(L)
	r.take(L, compiledBytes*len(source))
	// The compiler cannot be interrupted, and it searches a function's constants linearly.
	r.work(L, (compiledSteps+len(source)/1024)*len(source))
	compiled, err := r.compile([]byte(source))
	if errors.Is(err, ErrBusy) {
		r.halt(errTime)
		fail(L, "%s", errTime.Error())
	}
	if err != nil {
		why := err.Error()
		if e := Error(""); errors.As(err, &e) {
			why = strings.TrimPrefix(why, string(notCompiled("")))
		}
		L.Push(lua.LNil)
		L.Push(lua.LString(strings.Replace(why, sourceName, chunkName(source), 1)))
		return 2
	}
	r.take(L, max(compiled.bytes-compiledBytes*len(source), 0))
	L.Push(L.NewFunctionFromProto(compiled.proto))
	return 1
}

// compile compiles a source without caching it. Another script may use the run's CPU meanwhile.
func (r *run) compile(source []byte) (*code, error) {
	r.scripts.Pause()
	defer r.scripts.Resume()
	compiler := r.scripts.compiler.Load()
	done, err := compiler.admit(r.Context, r.deadline, source)
	if err != nil {
		return nil, err
	}
	defer done()
	p, err := compile(source, compiler.maxBytes)
	if err != nil {
		return nil, err
	}
	return p.code.Load(), nil
}

// chunkName is how errors of Lua name a text: by its first line.
func chunkName(source string) string {
	begin, _, more := strings.Cut(source, "\n")
	if more {
		begin += "..."
	}
	return `[string "` + begin + `"]`
}
