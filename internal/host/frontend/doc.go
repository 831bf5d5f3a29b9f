// Package frontend has what stands behind the doors of a process for clients of Redis and memcached: what they speak
// there, their way into the ring, and what clients of Redis Cluster are told of its processes.
package frontend
