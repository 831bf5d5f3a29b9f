// Package channels implements publish/subscribe across the servers of a ring.
//
// Channels have no owner. Each server tells all others what its clients subscribe to, and the publishing server sends a
// message directly to each server that has a subscriber. A subscription is confirmed once all reachable servers know
// about it. Delivery is at most once.
//
// Keyspace notifications use the same path: the owner of a key publishes the event, if any client in the ring has
// subscribed to such events.
package channels
