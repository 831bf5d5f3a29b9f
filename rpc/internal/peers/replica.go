package peers

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// callReplica sends a call to a replica as part of a batch, and waits for the reply.
func (p *Peers) callReplica(ctx context.Context, addr string, call *wire.ReplicaCall, bytes int) (*wire.ReplicaReply, error) {
	r, err := p.acquire(addr)
	if err != nil {
		return nil, err
	}
	defer r.release()
	reply, err := r.replica.Call(ctx, call, bytes)
	return reply, p.replyError(r, reply, err)
}

// replyError returns the error of a call to r that has ended with the given reply or with err.
func (p *Peers) replyError(r *remote, reply *wire.ReplicaReply, err error) error {
	switch {
	case err != nil:
		return p.explain(r, err)
	case reply.Error != nil:
		err = wire.ItemErrorFromProto(r.addr, reply.Error)
		r.conn.Failed(err)
		return err
	case reply.Err != nil:
		return wire.Malformed(r.addr, reply.Err)
	}
	return nil
}

// Grant implements node.Peers.
func (p *Peers) Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error) {
	ctx, cancel := withDeadline(ctx, p.local.Config.ReplicaTimeout)
	defer cancel()
	m, err := ask(ctx, p, refOf(to), chordv1.NewReplicaServiceClient, chordv1.ReplicaServiceClient.Grant, wire.GrantRequestToProto(to, ballot, arcs))
	if err != nil {
		return node.Granted{}, err
	}
	if err := p.checkResponder(to.Addr, m.GetMember().GetAddr()); err != nil {
		return node.Granted{}, err
	}
	granted, err := wire.GrantedFromProto(to.Addr, m)
	if err != nil {
		return node.Granted{}, wire.Malformed(to.Addr, err)
	}
	return granted, nil
}

// Settle implements node.Peers. If the promises do not fit in one message, Settle sends several messages in sequence.
func (p *Peers) Settle(ctx context.Context, to node.Member, promises []node.Promise) error {
	ctx, cancel := withDeadline(ctx, p.local.Config.ReplicaTimeout)
	defer cancel()
	for part := range slices.Chunk(promises, wire.MaxArcs) {
		_, err := ask(ctx, p, refOf(to), chordv1.NewReplicaServiceClient, chordv1.ReplicaServiceClient.Settle,
			&chordv1.SettleRequest{To: wire.MemberToProto(to), Deeds: wire.PromisesToProto(part)})
		if err != nil {
			return err
		}
	}
	return nil
}

// refOf returns the virtual node to which RPCs for a member of a replica set are addressed.
func refOf(m node.Member) ring.Ref { return ring.Ref{ID: m.Process, Addr: m.Addr} }

// Apply implements node.Peers. If the records do not fit in one message, Apply sends several messages in sequence. If a
// message fails, the records in the earlier messages have already been applied.
func (p *Peers) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	ctx, cancel := withDeadline(ctx, p.local.Config.ReplicaTimeout)
	defer cancel()
	r, err := p.acquire(to.Addr)
	if err != nil {
		return nil, err
	}
	defer r.release()
	stream, limit := r.replica, wire.MaxBatchBytes
	if bulk.Marked(ctx) {
		stream, limit = r.bulk, wire.BulkLimit(min(p.local.Config.MaxValueBytes, r.conn.MaxValueBytes()))
	}
	versions := make([]node.Version, 0, len(records))
	terms := wire.Terms{To: to, By: by}
	for len(records) > 0 {
		call, n, bytes := applyCall(terms, records, limit)
		if replaces != nil {
			call.Replaces, replaces = replaces[:n], replaces[n:]
		}
		reply, err := stream.Call(ctx, &call, bytes)
		if err = p.replyError(r, reply, err); err != nil {
			return nil, err
		}
		got, err := versionsIn(reply, to, n)
		if err != nil {
			return nil, err
		}
		versions = append(versions, got...)
		records = records[n:]
	}
	return versions, nil
}

// applyCall builds a call that stores as many of the records as fit in limit bytes, and at least one. It also returns
// the number of records in the call and the call's size.
func applyCall(terms wire.Terms, records []node.Record, limit int) (call wire.ReplicaCall, n, bytes int) {
	bytes = wire.ItemOverhead
	for n < len(records) && n < wire.MaxItems {
		size := records[n].Size()
		if n > 0 && bytes+size > limit {
			break
		}
		bytes += size
		n++
	}
	return wire.ReplicaCall{Records: records[:n], Terms: terms}, n, bytes
}

// versionsIn returns the versions in the reply to a call that stored n records.
func versionsIn(reply *wire.ReplicaReply, from node.Member, n int) ([]node.Version, error) {
	if got := len(reply.Versions); got != n {
		return nil, wire.Malformed(from.Addr, wire.BadField("versions", "the list has %d entries, but should have %d", got, n))
	}
	return reply.Versions, nil
}

// Fetch implements node.Peers. It requests only as many keys as fit in one message, so the result may cover only a
// prefix of wants.
func (p *Peers) Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error) {
	if len(wants) == 0 {
		return nil, nil
	}
	ctx, cancel := withDeadline(ctx, p.local.Config.ReplicaTimeout)
	defer cancel()
	call, n, bytes := fetchCall(wire.Terms{To: to, By: by}, wants)
	reply, err := p.callReplica(ctx, to.Addr, &call, bytes)
	if err != nil {
		return nil, err
	}
	return foundIn(reply, to, n)
}

// fetchCall builds a call that reads as many of the wanted keys as fit in a message, and at least one. It also returns
// the number of keys in the call and the call's size.
func fetchCall(terms wire.Terms, wants []node.Want) (call wire.ReplicaCall, n, bytes int) {
	bytes = wire.ItemOverhead
	for n < len(wants) && n < wire.MaxItems && (n == 0 || bytes < wire.MaxBatchBytes/2) {
		bytes += len(wants[n].Key) + wire.ItemOverhead
		n++
	}
	return wire.ReplicaCall{Wants: wants[:n], Terms: terms}, n, bytes
}

// foundIn returns the results in the reply to a call that requested n keys. The replica may answer only a prefix of the
// keys.
func foundIn(reply *wire.ReplicaReply, from node.Member, n int) ([]node.Found, error) {
	if got := len(reply.Found); got < 1 || got > n {
		return nil, wire.Malformed(from.Addr, wire.BadField("found", "the list has %d entries, but should have between 1 and %d", got, n))
	}
	return reply.Found, nil
}

var _ node.Confirmer = (*Peers)(nil)

// Confirm implements node.Confirmer.
func (p *Peers) Confirm(ctx context.Context, to node.Member, ranges []node.OwnedRange) (refused []bool, err error) {
	ctx, cancel := withDeadline(ctx, p.local.Config.ReplicaTimeout)
	defer cancel()
	reply, err := p.callReplica(ctx, to.Addr, &wire.ReplicaCall{Terms: wire.Terms{To: to}, Ranges: ranges}, wire.ItemOverhead*len(ranges))
	if err != nil {
		return nil, err
	}
	return reply.Refused, nil
}

var _ node.Exchanger = (*Peers)(nil)

// Exchange implements node.Exchanger. Each part becomes an Apply or Fetch call, and the calls are sent as one batch.
// Records that do not fit in a part's call are sent afterward.
func (p *Peers) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	ctx, cancel := withDeadline(ctx, p.local.Config.ReplicaTimeout)
	defer cancel()
	answers := make([]node.PartAnswer, len(parts))
	r, err := p.acquire(to.Addr)
	if err != nil {
		for i := range answers {
			answers[i].Err = err
		}
		return answers
	}
	defer r.release()
	calls := make([]*wire.ReplicaCall, len(parts))
	bytes := make([]int, len(parts))
	for i := range parts {
		calls[i] = new(wire.ReplicaCall)
		*calls[i], bytes[i] = partCall(to, &parts[i])
	}
	r.replica.CallAll(ctx, calls, bytes, func(i int, reply *wire.ReplicaReply, err error) {
		answers[i] = p.partAnswer(r, to, calls[i], reply, err)
	})
	for i := range parts {
		if a, n := &answers[i], len(calls[i].Records); a.Err == nil && n < len(parts[i].Records) {
			var rest []node.Version
			rest, a.Err = p.Apply(ctx, to, parts[i].By, parts[i].Records[n:], nil)
			a.Versions = append(a.Versions, rest...)
		}
	}
	return answers
}

// partCall builds the call for as much of a part as fits in a message, and returns the call's size.
func partCall(to node.Member, part *node.Part) (call wire.ReplicaCall, bytes int) {
	terms := wire.Terms{To: to, By: part.By}
	if len(part.Wants) > 0 {
		call, _, bytes = fetchCall(terms, part.Wants)
	} else {
		call, _, bytes = applyCall(terms, part.Records, wire.MaxBatchBytes)
	}
	return call, bytes
}

// partAnswer converts the outcome of a call from partCall.
func (p *Peers) partAnswer(
	r *remote, to node.Member, call *wire.ReplicaCall, reply *wire.ReplicaReply, err error,
) (a node.PartAnswer) {
	a.Err = p.replyError(r, reply, err)
	switch {
	case a.Err != nil:
	case len(call.Wants) > 0:
		a.Found, a.Err = foundIn(reply, to, len(call.Wants))
	default:
		a.Versions, a.Err = versionsIn(reply, to, len(call.Records))
	}
	return a
}
