// Package tracking remembers which keys the clients of one server have cached, and sends them Redis's invalidation
// messages. It implements CLIENT TRACKING on the change feed of package follow.
//
// Three rules keep a cache from staying stale:
//
//  1. A key is added to the [Table] before it is read. A change that the read misses is therefore reported later.
//  2. A key stays in the table only while the feed covers it. Whatever removes a key also invalidates it.
//  3. An invalidation that may have overtaken the reply to its read is sent again after that reply.
//
// A fourth rule lets a lock protect a cached read: a reply waits until the feed has delivered the earlier writes to the
// command's hash tag, if the client has cached keys of that tag. See [Client.Sync].
package tracking
