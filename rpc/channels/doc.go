// Package channels implements publish/subscribe across the servers of a ring.
//
// Unlike a key, a channel has no owner. Each server announces its clients' subscriptions to all other servers. A server
// replies to a client's subscribe request once all reachable servers know about the subscription. When a client
// publishes a message, the client's server sends the message directly to each server that has a subscriber. Delivery is
// at most once. Only a server with subscribers keeps in touch with all others (contacts.go).
//
// A message stays in the sender's queue until the other server has acknowledged it, and a failed call is repeated. If
// the queue gets too long or too old, the sender drops messages and reports their topics in its next call. The other
// server then disconnects the subscribers of those topics. See docs/decisions/0051-many-clients.md.
//
// The sender cannot report that it has crashed, or that it did not know of a subscription. Each server therefore keeps
// track of the topics on which each peer has published, and of the subscriptions that the peer has not acknowledged
// (gaps.go). A sender also announces its topics to third servers, which inform the servers that it cannot reach or does
// not know (witness.go). All of these sets hold hashes, so their size is bounded. See
// docs/decisions/0069-missed-messages.md.
//
// Keyspace notifications are delivered like other messages. When a key is deleted or expires, the server that owns the
// key publishes the notification, provided that some client in the ring has subscribed to keyspace notifications.
// If clients have enabled more events than those two, their server reads all events from the change feed instead.
package channels
