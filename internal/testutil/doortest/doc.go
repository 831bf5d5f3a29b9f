// Package doortest provides real in-memory servers and rings, for the tests of the frontends and of the command line. It
// also checks that docs/redis.md and docs/memcached.md list the commands that the frontends implement.
package doortest
