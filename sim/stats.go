package sim

// Stats holds the counters of a World. They are cumulative unless marked as current. A message counts each time that a
// server sends it to another host, so a bridged message counts on each of its hops.
type Stats struct {
	Steps    uint64         // steps executed
	Requests [Methods]Count // requests sent, by method
	Answers  [Methods]Count // responses sent, by method
	Timeouts [Methods]uint64
	Lookups  Count  // subset of Requests and Answers: messages of the lookups in a scenario's workload
	Refused  uint64 // requests to a host whose server was not running
	Lost     uint64 // messages lost at random
	Cut      uint64 // messages dropped by partitions, blocks and mutes
	Silent   uint64 // messages that arrived at a machine that was down
	Repeated uint64 // requests that arrived twice

	Pending  int // current number of queued events
	Tasks    int // current number of blocked tasks
	MaxTasks int // peak number of tasks
	Running  int // current number of running servers
}

// Count is a number of messages and their bytes.
type Count struct {
	Messages uint64
	// Bytes is the estimated size of the messages. As in the p2psim simulator, a message counts as 20 bytes, plus 4 bytes
	// for each node that it names. The sizes of keys and values are added. Gossip, the traffic of clients, and real
	// encodings and headers are not counted.
	Bytes     uint64
	Wired     uint64 // messages that passed through Options.Wire
	WireBytes uint64 // encoded size of those messages
}

// Total returns the sum of all requests and responses.
func (s *Stats) Total() Count {
	var sum Count
	for i := range Methods {
		for _, c := range [2]Count{s.Requests[i], s.Answers[i]} {
			sum.Messages += c.Messages
			sum.Bytes += c.Bytes
			sum.Wired += c.Wired
			sum.WireBytes += c.WireBytes
		}
	}
	return sum
}

// Stats returns the counters.
func (w *World) Stats() Stats {
	s := w.stats
	s.Pending = w.queue.len() + w.heldEvents
	s.Tasks = len(w.tasks) - len(w.idle)
	s.Running = w.running
	return s
}
