// Package connect holds what the commands share to find a ring: the syntax of addresses, the configuration of the
// server on this machine, the choice of servers and credentials, and the prompt for a token.
package connect
