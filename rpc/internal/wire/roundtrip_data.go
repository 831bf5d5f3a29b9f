package wire

import (
	"slices"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// This file has the methods of Wire for RPCs on records and ballots.

// parts splits a list into messages of at most limit entries, and round-trips each with send. It returns the
// reassembled list and the total size.
func parts[T, U any](list []T, limit int, send func(part []T) ([]U, int, error)) (got []U, size int, err error) {
	got = make([]U, 0, len(list))
	for part := range slices.Chunk(list, limit) {
		arrived, bytes, err := send(part)
		if err != nil {
			return nil, size, err
		}
		if len(arrived) != len(part) {
			return nil, size, BadField("list", "the list has %d entries, but should have %d", len(arrived), len(part))
		}
		got = append(got, arrived...)
		size += bytes
	}
	return got, size, nil
}

// roundTripItem round-trips a batched call or reply as a batch of one.
func roundTripItem[T any, P Item[T]](item P) (P, int, error) {
	item.Head().Seq = 1
	sent, arrived := Batch[T, P]{Items: []P{item}}, Batch[T, P]{}
	data := sent.AppendTo(nil)
	if err := arrived.Decode(data); err != nil {
		return nil, 0, err
	}
	return arrived.Items[0], len(data), nil
}

// GrantRequest round-trips a Grant request.
func (Wire) GrantRequest(to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Member, node.Ballot, []ring.Arc, int, error) {
	m, size, err := roundTrip(GrantRequestToProto(to, ballot, arcs))
	if err != nil {
		return node.Member{}, node.Ballot{}, nil, 0, err
	}
	gotTo, gotBallot, gotArcs, err := GrantRequestFromProto(m)
	gotTo.Addr = to.Addr
	return gotTo, gotBallot, gotArcs, size, err
}

// GrantResponse round-trips a Grant response. The argument from is the address of the responding replica.
func (Wire) GrantResponse(from string, g node.Granted) (node.Granted, int, error) {
	m, size, err := roundTrip(GrantedToProto(g))
	if err != nil {
		return node.Granted{}, 0, err
	}
	got, err := GrantedFromProto(from, m)
	return got, size, err
}

// SettleRequest round-trips a Settle request.
func (Wire) SettleRequest(to node.Member, promises []node.Promise) (gotTo node.Member, got []node.Promise, size int, err error) {
	got, size, err = parts(promises, MaxArcs, func(part []node.Promise) ([]node.Promise, int, error) {
		m, size, err := roundTrip(&chordv1.SettleRequest{To: MemberToProto(to), Deeds: PromisesToProto(part)})
		if err != nil {
			return nil, 0, err
		}
		if gotTo, err = MemberFromProto("to", m.GetTo()); err != nil {
			return nil, size, err
		}
		got, err := PromisesFromProto(m.GetDeeds())
		return got, size, err
	})
	return gotTo, got, size, err
}

// SettleResponse round-trips a Settle response.
func (Wire) SettleResponse() (int, error) { return roundTripEmpty() }

// Terms round-trips the target replica and the ballot of an Apply or Fetch request.
func (Wire) Terms(to node.Member, by node.Ballot) (node.Member, node.Ballot, int, error) {
	sent := ReplicaCall{Terms: Terms{to, by}}
	data := sent.appendTo(nil)
	var got ReplicaCall
	if err := got.readFields(data); err != nil {
		return node.Member{}, node.Ballot{}, 0, err
	}
	got.Terms.To.Addr = to.Addr
	return got.Terms.To, got.Terms.By, len(data), nil
}

// ApplyRequest round-trips an Apply request, except for the fields that Terms handles.
func (Wire) ApplyRequest(records []node.Record, replaces []node.Version) (got []node.Record, gotReplaces []node.Version, size int, err error) {
	got, size, err = parts(records, MaxItems, func(part []node.Record) ([]node.Record, int, error) {
		call := &ReplicaCall{Records: part}
		if replaces != nil {
			call.Replaces, replaces = replaces[:len(part)], replaces[len(part):]
		}
		m, size, err := roundTripItem(call)
		if err != nil {
			return nil, 0, err
		}
		gotReplaces = append(gotReplaces, m.Replaces...)
		return m.Records, size, m.Err
	})
	return got, gotReplaces, size, err
}

// ApplyResponse round-trips an Apply response.
func (Wire) ApplyResponse(versions []node.Version) ([]node.Version, int, error) {
	m, size, err := roundTripItem(&ReplicaReply{Versions: versions})
	if err != nil {
		return nil, 0, err
	}
	return m.Versions, size, m.Err
}

// FetchRequest round-trips a Fetch request, except for the fields that Terms handles. Like Peers, it truncates wants to
// the message limit. The caller must request the remaining keys later.
func (Wire) FetchRequest(wants []node.Want) ([]node.Want, int, error) {
	wants = wants[:min(len(wants), MaxItems)]
	m, size, err := roundTripItem(&ReplicaCall{Wants: wants})
	if err != nil {
		return nil, 0, err
	}
	return m.Wants, size, m.Err
}

// FetchResponse round-trips a Fetch response.
func (Wire) FetchResponse(found []node.Found) ([]node.Found, int, error) {
	m, size, err := roundTripItem(&ReplicaReply{Found: found})
	if err != nil {
		return nil, 0, err
	}
	return m.Found, size, m.Err
}

// DigestRequest round-trips a Digest request.
func (Wire) DigestRequest(arcs []ring.Arc) ([]ring.Arc, int, error) {
	return parts(arcs, MaxArcs, func(part []ring.Arc) ([]ring.Arc, int, error) {
		m, size, err := roundTrip(&chordv1.DigestRequest{Arcs: ArcsToProto(part)})
		if err != nil {
			return nil, 0, err
		}
		got, err := ArcsFromProto("arcs", m.GetArcs())
		return got, size, err
	})
}

// DigestResponse round-trips a Digest response.
func (Wire) DigestResponse(sums []node.Summary) ([]node.Summary, int, error) {
	return parts(sums, MaxArcs, func(part []node.Summary) ([]node.Summary, int, error) {
		m, size, err := roundTrip(&chordv1.DigestResponse{Summaries: SummariesToProto(part)})
		if err != nil {
			return nil, 0, err
		}
		return SummariesFromProto(m.GetSummaries()), size, nil
	})
}

// OutlineRequest round-trips an Outline request.
func (Wire) OutlineRequest(arcs []ring.Arc, detail node.Detail) (gotArcs []ring.Arc, gotDetail node.Detail, size int, err error) {
	m, size, err := roundTrip(OutlineRequestToProto(arcs, detail))
	if err != nil {
		return nil, node.Detail{}, 0, err
	}
	gotArcs, gotDetail, err = OutlineRequestFromProto(m)
	return gotArcs, gotDetail, size, err
}

// OutlineResponse round-trips an Outline response.
func (Wire) OutlineResponse(outlines []node.Outline) ([]node.Outline, int, error) {
	m, size, err := roundTrip(OutlinesToProto(outlines))
	if err != nil {
		return nil, 0, err
	}
	got, err := OutlinesFromProto(m)
	return got, size, err
}

// NameRequest round-trips a Name request.
func (Wire) NameRequest(unnamed []node.Unnamed) ([]node.Unnamed, int, error) {
	m, size, err := roundTrip(NameRequestToProto(unnamed))
	if err != nil {
		return nil, 0, err
	}
	got, err := NameRequestFromProto(m)
	return got, size, err
}

// NameResponse round-trips a Name response.
func (Wire) NameResponse(entries []node.Entry) ([]node.Entry, int, error) {
	m, size, err := roundTrip(&chordv1.NameResponse{Entries: EntriesToProto(entries)})
	if err != nil {
		return nil, 0, err
	}
	got, err := EntriesFromProto(m.GetEntries())
	return got, size, err
}

// ListRequest round-trips a List request. If Peers would request several pages, only the first request is counted.
func (Wire) ListRequest(arc ring.Arc, from node.Cursor, limit int) (gotArc ring.Arc, gotFrom node.Cursor, gotLimit, size int, err error) {
	m, size, err := roundTrip(&chordv1.ListRequest{Arc: ArcToProto(arc), FromKey: from.Key, Limit: uint32(limit)})
	if err != nil {
		return ring.Arc{}, node.Cursor{}, 0, 0, err
	}
	gotArc, err = ArcFromProto("arc", m.GetArc())
	if len(m.GetFromKey()) > 0 {
		gotFrom.Key = m.GetFromKey()
	}
	return gotArc, gotFrom, int(m.GetLimit()), size, err
}

// ListResponse round-trips a List response.
func (Wire) ListResponse(entries []node.Entry) ([]node.Entry, int, error) {
	return parts(entries, MaxPage, func(part []node.Entry) ([]node.Entry, int, error) {
		m, size, err := roundTrip(&chordv1.ListResponse{Entries: EntriesToProto(part)})
		if err != nil {
			return nil, 0, err
		}
		got, err := EntriesFromProto(m.GetEntries())
		return got, size, err
	})
}

// DoRequest round-trips a Do request, assuming a timeout of one second.
func (Wire) DoRequest(op node.Op) (node.Op, int, error) {
	call := Forward(&op, ring.ID{}, 1000)
	m, size, err := roundTripItem(&call)
	if err != nil {
		return node.Op{}, 0, err
	}
	if err = m.Err; err == nil && !m.Direct {
		err = BadField("direct", "the value must be true, but is false")
	}
	return m.Op, size, err
}

// DoResponse round-trips a Do response. The encoding depends on the kind of operation, which DoResponse infers from the
// fields of r. The first case that matches applies:
//
//   - A program, if r has a value in a combination that no get returns.
//   - A get, if r has a field that only a get sets, or has only an expiry.
//   - An increment, if r has a number or an expiry.
//   - A put, in all other cases.
//
// Responses to other kinds of operation have the same fields as these.
func (Wire) DoResponse(r node.Result) (node.Result, int, error) {
	op := &node.Op{Kind: node.OpPut}
	hasGetFields := r.Value != nil || r.Size != 0 || r.Flags != 0 || r.Form != node.Plain || r.Left != 0 || r.Manifest
	hasOnlyExpiry := r.Expires != 0 && r.Number == 0 && r.Replaced == nil
	switch {
	case r.Value != nil && (!r.Found || r.Fresh):
		op.Kind = node.OpProgram
	case hasGetFields, hasOnlyExpiry:
		op.Kind, op.Bare = node.OpGet, r.Value == nil
	case r.Number != 0, r.Expires != 0:
		op.Kind = node.OpIncrement
	}
	reply := ReplyTo(op, r, false)
	m, size, err := roundTripItem(&reply)
	if err != nil {
		return node.Result{}, 0, err
	}
	got, err := ResultOf(wireAddr, op, m)
	return got, size, err
}
