// Package frontend connects a server to the Redis and memcached protocols. It configures each listener, and maintains
// the directory of servers that Redis Cluster clients see.
package frontend
