package sim

import (
	"github.com/chordkv/chord/node"
)

// The size of a message by the model of p2psim, with which published figures are compared: a header, and 4 bytes for
// each node or identifier named in it. Their Chord carries no data; keys, values and versions are counted as they are.
const (
	headerBytes  = 20
	nodeBytes    = 4
	versionBytes = 16
	hashBytes    = 8
	ballotBytes  = 8 + nodeBytes
)

// message is what the network knows of a request or a response.
type message struct {
	method      Method
	request     bool
	lookup      bool // it is part of a lookup of the workload
	duplicate   bool // the network has made this copy, so no server has sent it
	size, wired int  // see requestSize
}

// countHop counts one hop of a message. Nothing else counts sent messages, so the totals agree with the hosts' traffic.
func (w *World) countHop(from *Host, m message) {
	from.traffic.Sent += uint64(m.size)
	if m.request {
		w.stats.Requests[m.method].add(m.size, m.wired)
	} else {
		w.stats.Answers[m.method].add(m.size, m.wired)
	}
	if m.lookup {
		w.stats.Lookups.add(m.size, m.wired)
	}
}

func (c *Count) add(size, wired int) {
	c.Messages++
	c.Bytes += uint64(size)
	if wired > 0 {
		c.Wired++
		c.WireBytes += uint64(wired)
	}
}

// requestSize returns a request's size by the model, and that on the wire, 0 if it did not go through it.
func (w *World) requestSize(c *call) (size, wired int) {
	if w.wires() {
		wired = w.wireRequest(c)
	}
	q := &c.request
	switch c.method {
	case MethodNotify, MethodChanged:
		return headerBytes + nodeBytes, wired
	case MethodRoute:
		return headerBytes + nodeBytes*(1+len(q.avoid)), wired
	case MethodForward:
		return headerBytes + nodeBytes*(2+len(q.query.Hops)), wired
	case MethodArrived:
		return headerBytes + nodeBytes*(1+len(q.arrival.Owner.Succs)+len(q.arrival.Hops)), wired
	}
	if q.data == nil {
		return headerBytes, wired
	}
	return headerBytes + q.data.size(), wired
}

func (d *dataRequest) size() (size int) {
	size = replicaRequestSize(d.ballot, d.records, d.wants) + (ballotBytes+2*nodeBytes)*len(d.ranges)
	for _, part := range d.parts {
		size += replicaRequestSize(part.By, part.Records, part.Wants)
	}
	if d.batch != nil {
		for _, op := range d.batch.ops {
			size += len(op.Key) + len(op.Value)
		}
	}
	for i := range d.unnamed {
		size += nodeBytes + hashBytes*len(d.unnamed[i].Hashes)
	}
	if d.detail != (node.Detail{}) {
		size -= nodeBytes * len(d.arcs) // they are blocks, of which one number tells both ends
	}
	if d.limit > 0 {
		size += 2*nodeBytes + len(d.cursor.Key)
	}
	for i := range d.promises {
		size += promiseSize(&d.promises[i])
	}
	return size + 2*nodeBytes*len(d.arcs) + versionBytes*len(d.replaces) + len(d.op.Key) + len(d.op.Value)
}

func replicaRequestSize(by node.Ballot, records []node.Record, wants []node.Want) (size int) {
	for i := range records {
		size += recordSize(&records[i])
	}
	for i := range wants {
		size += len(wants[i].Key) + versionBytes
	}
	if !by.IsZero() {
		size += ballotBytes
	}
	return size
}

// promiseSize counts the key range, three ballots, and the members of both replica sets.
func promiseSize(d *node.Promise) int {
	return 2*nodeBytes + 3*ballotBytes + nodeBytes*(len(d.Group)+len(d.Before))
}

func recordSize(r *node.Record) int {
	return len(r.Key) + len(r.Value) + len(r.History) + len(r.Receipts) + versionBytes
}

// answerSize is requestSize for the answer.
func (w *World) answerSize(c *call) (size, wired int) {
	if c.answer.err != errRefused && c.answer.err != errReset && w.wires() {
		wired = w.wireAnswer(c)
	}
	a := &c.answer
	switch {
	case a.err != nil || c.method == MethodHello:
		return headerBytes, wired
	case c.method == MethodNeighbors:
		return headerBytes + nodeBytes*(1+len(a.view.Succs)), wired
	case c.method == MethodRoute:
		return headerBytes + nodeBytes*len(a.step.Nodes), wired
	case a.data == nil:
		return headerBytes, wired
	}
	return headerBytes + a.data.size(), wired
}

func (d *dataAnswer) size() int {
	size := replicaAnswerSize(d.versions, d.found) + 16*len(d.sums) + len(d.result.Value) + answersSize(d.answers)
	size += 16*len(d.lent.Summaries) + 32*len(d.lent.Entries) + replicaRequestSize(node.Ballot{}, d.lent.Records, nil)
	for _, part := range d.parts {
		size += replicaAnswerSize(part.Versions, part.Found)
	}
	for i := range d.granted.Holdings {
		size += promiseSize(&d.granted.Holdings[i].Deed) + 2*hashBytes
	}
	for i := range d.outlines {
		size += hashBytes * len(d.outlines[i].Hashes)
	}
	for i := range d.entries {
		size += len(d.entries[i].Key) + versionBytes
	}
	return size
}

func replicaAnswerSize(versions []node.Version, found []node.Found) int {
	size := versionBytes * len(versions)
	for i := range found {
		size += recordSize(&found[i].Record)
	}
	return size
}

func answersSize(answers []node.Answer) (size int) {
	for i := range answers {
		size += len(answers[i].Result.Value)
	}
	return size
}
