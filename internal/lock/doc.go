// Package lock implements the distributed lock of chord.Client.Lock and of "chord lock". It is separate from package
// chord so that the command-line client does not link a server.
//
// A lock uses two keys. The lease key has a TTL, and its holder renews it, which changes its version. The lock's own
// key is written once per holder, so its version can serve as the fencing token and as a condition in transactions.
package lock
