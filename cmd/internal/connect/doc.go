// Package connect holds what the commands share to find a ring: the syntax of addresses, the configuration of the
// server on this machine, and the choice of servers and credentials.
package connect
