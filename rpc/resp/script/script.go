package script

import "github.com/chordkv/chord/internal/redis/lua"

// Version keeps its released value for the programs that use it. Scripts and clients are told version 7.2.0.
const Version = "7.4.0"

// Call holds the inputs of one run of a script: its keys, its arguments, and the function that executes its commands.
type Call = lua.Call

// Command executes a command for a script and appends the reply to out, in the given RESP version.
type Command = lua.Command

// Error is a script compilation error. Its message has the same wording as in Redis.
type Error = lua.Error

// Program is a compiled script. Several goroutines may run it at the same time.
type Program = lua.Program

// Scripts caches compiled scripts and runs them on a pool of interpreters.
type Scripts = lua.Scripts

// Compile compiles the source of a script without caching it.
func Compile(source []byte) (p *Program, err error) { return lua.Compile(source) }

// New returns an empty script cache.
func New() *Scripts { return lua.New() }
