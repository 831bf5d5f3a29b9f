// Package channels implements publish/subscribe across the servers of a ring.
//
// Unlike a key, a channel has no owner. Each server tells all other servers what its clients subscribe to. When a
// client publishes a message, its server sends the message directly to each server that has a subscriber. A server
// confirms a subscription to its client once all reachable servers know about the subscription. Delivery is at most
// once.
//
// Keyspace notifications are delivered like other messages. When a key is deleted or expires, the server that owns the
// key publishes the notification, provided that some client in the ring has subscribed to keyspace notifications.
package channels
