// Package sentinel answers the discovery protocol of Redis Sentinel, so that applications find a working server without
// a load balancer.
//
// Each master name stands for a single-shard database, and its address is the stand-alone Redis port of the server that
// owns the database. Every server serves every database, so a stale answer costs a forwarding hop or a reconnect, but
// never data. The Sentinels therefore need no agreement of their own: each one follows the ring.
package sentinel
