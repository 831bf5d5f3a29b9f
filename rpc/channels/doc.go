// Package channels implements publish/subscribe across the servers of a ring.
//
// Unlike a key, a channel has no owner. Each server tells all other servers what its clients subscribe to. When a
// client publishes a message, its server sends the message directly to each server that has a subscriber. A
// subscription is confirmed once all reachable servers know about it. Delivery is at most once.
//
// Keyspace notifications are delivered in the same way. The owner of a key publishes the event, provided that some
// client in the ring has subscribed to such events.
package channels
