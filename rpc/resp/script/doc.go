// Package script runs Redis Lua scripts with bounded instruction counts and memory. It does no I/O: a script reaches
// the store only through the [Command] function in its [Call].
//
// The implementation is in internal/redis/lua. This package keeps its exported names available to other modules.
package script
