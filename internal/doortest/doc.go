// Package doortest provides a real in-memory ring for tests of the Redis and memcached frontends. It also checks that
// docs/redis.md and docs/memcached.md list the commands that the frontends implement.
package doortest
