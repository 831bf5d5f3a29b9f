package resp

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/ring"
)

// At the door for clients of Redis Cluster, a command on a slot that another process has is sent there: -MOVED. Clients
// that have asked for the slots do not notice, and remember where the slot is. Everybody else is served at any process.

// route is how a command on keys gets to their owner.
type route int

const (
	atOwner   route = iota // it came there
	forwarded              // by this process
	moved                  // by the client, which is told where to go
)

var routeNames = [...]string{"owner", "forwarded", "moved"}

// redirect returns the reply that sends the client to the owner of the keys of a command, nil if it is carried out
// here. It is if the keys are in several slots, and within transactions: not all clients start one over.
func (s *session) redirect(cmd *command, args [][]byte) error {
	slot := slotOf(cmd, args)
	if slot < 0 || cmd.Flags&redis.PubSub != 0 || s.pipeline.atomic {
		return nil // channels are everywhere, and of what EXEC carries out this was asked when it came
	}
	how := forwarded
	switch {
	case slot == ring.Slots || !s.slots.ordered: // there is no one owner, or nobody knows it
	case s.slots.owners[slot] == 0:
		how = atOwner
	case !s.tx.open && s.tx.watch == nil && s.introduced():
		how = moved
	}
	s.door.routes[how].Add(1)
	if how != moved {
		return nil
	}
	host, port := s.at(&s.slots.processes[s.slots.owners[slot]])
	return redis.Error(fmt.Sprintf("MOVED %d %s:%d", slot, host, port))
}

// introduced reports whether the client has said which library it is. Those that do not are old, and phpredis, which
// breaks down when it is sent to a process that it does not know yet: they are served where they are.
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

// Metrics returns what counts how commands of cluster clients got to the owners of their keys.
func (d *Door) Metrics() (all []prometheus.Collector) {
	for how, name := range routeNames {
		all = append(all, prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_resp_cluster_operations_total", ConstLabels: prometheus.Labels{"way": name},
			Help: "Commands on keys by clients of Redis Cluster: that came to the owner at once, were forwarded to it, or sent there.",
		}, func() float64 { return float64(d.routes[how].Load()) }))
	}
	return all
}
