// Package roles connects the packages that describe a ring to Redis clients as a master with replicas. It exists so that
// rpc/resp and rpc/gossip need not add to their public API. See docs/decisions/0047-sentinel-replicas.md.
package roles
