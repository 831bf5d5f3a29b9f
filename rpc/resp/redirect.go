package resp

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/ring"
)

// On the cluster port, a command for another server's slot gets a MOVED reply. Cluster clients follow it and update
// their slot map. On the plain port, every server accepts every key.

// route is how a command on keys reaches their owner.
type route int

const (
	atOwner   route = iota // this server is the owner
	forwarded              // this server forwards the command
	moved                  // the client is redirected
)

var routeNames = [...]string{"owner", "forwarded", "moved"}

// redirect returns a MOVED error, or nil if this server executes the command. It never redirects a command whose keys
// are in several slots, or one inside a transaction, because not all clients restart a transaction. The exception
// is a transaction whose WATCH was redirected, which must not commit without it.
func (s *session) redirect(cmd *command, args [][]byte) error {
	slot := slotOf(cmd, args)
	if slot < 0 || cmd.Flags&redis.PubSub != 0 || s.pipeline.atomic {
		return nil // every server has all channels, and queued commands were checked when they arrived
	}
	how := forwarded
	switch {
	case slot == ring.Slots || !s.slots.ordered: // the keys have several owners, or slots do not determine the owner
	case s.slots.owners[slot] == 0:
		how = atOwner
	case s.tx.open && s.tx.watchMoved, !s.tx.open && s.tx.watch == nil && s.introduced():
		how = moved
	}
	s.door.routes[how].Add(1)
	if how != moved {
		return nil
	}
	s.tx.watchMoved = s.tx.watchMoved || cmd.Name == "watch"
	host, port := s.at(&s.slots.processes[s.slots.owners[slot]])
	return redis.Error(fmt.Sprintf("MOVED %d %s:%d", slot, host, port))
}

// introduced reports whether the client has identified its library or uses RESP3. Other clients are never redirected:
// they are old, or they are phpredis, which fails when it is sent to a server that it does not know yet.
func (s *session) introduced() bool { return s.RESP3 || s.client.get().driver != "" }

// slotOf returns the slot of a command's keys, -1 if it has none, ring.Slots if they are in several.
func slotOf(cmd *command, args [][]byte) int {
	if cmd.Keys == oneKey { // nearly all
		return ring.Slot(args[1])
	}
	slot := -1
	for _, key := range cmd.keysIn(args) {
		of := ring.Slot(key)
		if slot >= 0 && of != slot {
			return ring.Slots
		}
		slot = of
	}
	return slot
}

// Metrics returns counters of the commands from Redis Cluster clients, by route: executed on this server, forwarded to
// the key's owner, or redirected with MOVED.
func (d *Door) Metrics() (all []prometheus.Collector) {
	for how, name := range routeNames {
		all = append(all, prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_resp_cluster_operations_total", ConstLabels: prometheus.Labels{"way": name},
			Help: "Commands on keys received on the Redis Cluster port, by route: owner (this server owns the slot), forwarded (passed on to the owner) or moved (redirected with MOVED).",
		}, func() float64 { return float64(d.routes[how].Load()) }))
	}
	return all
}
