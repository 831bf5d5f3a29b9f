// Package lua runs Lua scripts as Redis does, within limits on steps, memory and time. It knows nothing about the
// ring: a script reaches the store through one callback.
//
// The interpreter is gopher-lua, which can count steps but cannot limit memory. Each script is therefore rewritten
// before it is compiled, so that concatenations, tables, table writes and closures go through functions that count
// their memory. The package also has its own standard libraries, because those of gopher-lua have no limits and differ
// from Lua 5.1.
//
// The compiler can be neither interrupted nor limited, so compilations wait for their memory and for a CPU beforehand
// (compiler.go), and a script that would need too much of either is refused (compilememory.go, compilecost.go).
package lua
