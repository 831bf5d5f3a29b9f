// Package doortest gives tests of the front doors a real ring in memory: processes with their protocol, their stores
// and their services. It also compares docs/redis.md and docs/memcached.md with the commands of a door.
package doortest
