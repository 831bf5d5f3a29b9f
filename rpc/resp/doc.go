// Package resp answers clients of Redis: it reads their commands, in RESP2 and RESP3, has the ring carry them out, and
// replies as Redis does. What it knows is in the table of commands, from which docs/redis.md is made too.
package resp
