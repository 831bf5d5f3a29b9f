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

// Compiling takes so much for each byte of the source.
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
	p, err := Compile([]byte(source))
	if err != nil {
		why := err.Error()
		if e := Error(""); errors.As(err, &e) {
			why = strings.TrimPrefix(why, string(notCompiled("")))
		}
		L.Push(lua.LNil)
		L.Push(lua.LString(strings.Replace(why, sourceName, chunkName(source), 1)))
		return 2
	}
	L.Push(L.NewFunctionFromProto(p.proto))
	return 1
}

// chunkName is how errors of Lua name a text: by its first line.
func chunkName(source string) string {
	begin, _, more := strings.Cut(source, "\n")
	if more {
		begin += "..."
	}
	return `[string "` + begin + `"]`
}
