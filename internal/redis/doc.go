// Package redis implements what Redis commands do to values: strings, keys, hashes, lists, sets and sorted sets. It has
// no sockets and no retries, and it does not decide where a command runs. Package rpc/resp adds the protocol,
// connections, MULTI and publish/subscribe.
//
// Running a command takes four steps:
//
//  1. Find its [Command] in [Commands] and parse the arguments, which yields a [Change], a [Txn] or a [Query].
//  2. Read each key and load the result into a [Value].
//  3. Call the parsed command with the values and a [Reply]. More commands may follow on the same values.
//  4. Check [Value.Err], and apply the operation from [Value.Write] on the condition that the key has not changed. If
//     it has, drop the replies and start again at step 2.
//
// The only I/O is reading and writing the pages of large collections, through the function in a value's [Backing].
// [Replay] runs commands with no store at all.
//
// Start reading at command.go and value.go. Each data type has a file with its rows of the command table, such as
// hashes.go. Subpackage collection encodes collections, subpackage lua runs scripts, and subpackage program runs
// batches of commands at the owner of their keys.
package redis
