// Package program runs Redis commands at the owner of their keys.
//
// The server that receives the commands encodes them as a [Program], and sends it in a [node.OpProgram]. The owner
// passes all waiting programs of a hash tag to [Runner.Run], which executes them in order on values in memory, and
// returns the writes to commit. The sender decodes its reply with [DecodeResult].
//
// The package has no sockets and no goroutines. Keys, time and random numbers all come from the [node.Tag], so the
// simulator runs the same code as a server.
package program
