// Package take reads a point-in-time snapshot from a running ring. It finds the servers, repeats the protocol of package
// cut until an attempt succeeds, and then reads each key range from its owner.
package take
