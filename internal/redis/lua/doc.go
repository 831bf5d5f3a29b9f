// Package lua runs the Lua scripts of Redis's clients, as Redis does, and knows nothing of the ring: what a script
// asks of the store goes through one function. Steps and memory of a run are bounded.
//
// The interpreter is gopher-lua's. It can count steps, and nothing bounds its memory, so a script is rewritten before
// it is compiled: what takes memory (joining strings, tables, writes to them, functions) goes through functions of
// ours. The libraries are ours too, as theirs differ from Lua 5.1 where scripts notice, and have no bounds.
package lua
