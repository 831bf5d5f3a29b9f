// Package retry holds the rules by which a sender retries an operation without applying it twice, and without reporting
// that a write had no effect when it may have had one.
//
// The package only decides. Its callers choose the server, send, wait and read the clock, so the protocol frontends,
// the Go client, the tools and the simulator all run the same rules.
package retry
