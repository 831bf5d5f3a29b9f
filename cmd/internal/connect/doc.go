// Package connect holds what chord and chordsim share when they connect to a ring: the syntax of addresses, and the
// choice of credentials.
package connect
