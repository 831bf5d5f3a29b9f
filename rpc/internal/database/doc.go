// Package database defines the key prefixes of the Redis databases, for the frontends and for access control.
package database
