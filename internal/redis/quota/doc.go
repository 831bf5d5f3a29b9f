// Package quota bounds the memory that the commands of all Redis and memcached clients use together: for the values and
// pages that they read, for scripts, and for replies until the client has read them.
//
// A server has one [Pool]. Each connection has an [Account], and so has each batch of programs that the server runs as
// an owner. Code that is about to allocate memory calls [Scope.Take] on the scope in its context. The first [Allowance]
// bytes of an account are free, so small commands never lock the pool and never wait.
//
// The size of a read is not known in advance, so commands take memory step by step. Three rules keep them from
// deadlocking:
//
//   - Take never blocks. If the pool is short of memory, the attempt fails, releases its memory and its key locks, and
//     only then waits. [Do] implements this loop.
//   - Most of the pool is set aside for one account at a time, which has priority. Waiting accounts get priority in
//     arrival order. The account with priority waits only for clients to read their replies, and the server disconnects
//     clients that do not (see [Pool.Starved]).
//   - An account does not wait for priority on behalf of a reply that another account has yet to produce. It uses
//     [Borrow] instead.
package quota
