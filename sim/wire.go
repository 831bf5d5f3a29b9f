package sim

import (
	"fmt"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Wire encodes messages for the network and decodes them again. It has one method per message type. Each method returns
// the decoded value and the encoded size in bytes. The decoded value shares no memory with the input.
//
// If a method returns an error, the simulation fails, because a value that cannot be encoded indicates a bug in the
// conversion or in the sender.
type Wire interface {
	NeighborsRequest(to ring.Ref) (ring.Ref, int, error)
	NeighborsResponse(v ring.View) (ring.View, int, error)
	NotifyRequest(to, from ring.Ref) (gotTo, gotFrom ring.Ref, size int, err error)
	NotifyResponse() (int, error)
	ChangedRequest(to, from ring.Ref) (gotTo, gotFrom ring.Ref, size int, err error)
	ChangedResponse() (int, error)
	RouteRequest(to ring.Ref, id ring.ID, avoid []ring.ID) (gotTo ring.Ref, gotID ring.ID, gotAvoid []ring.ID, size int, err error)
	RouteResponse(s ring.Step) (ring.Step, int, error)
	ForwardRequest(to ring.Ref, q node.Query) (gotTo ring.Ref, got node.Query, size int, err error)
	ForwardResponse() (int, error)
	ArrivedRequest(to ring.Ref, a node.Arrival) (gotTo ring.Ref, got node.Arrival, size int, err error)
	ArrivedResponse() (int, error)
	GrantRequest(to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Member, node.Ballot, []ring.Arc, int, error)
	GrantResponse(from string, g node.Granted) (node.Granted, int, error)
	SettleRequest(to node.Member, promises []node.Promise) (gotTo node.Member, got []node.Promise, size int, err error)
	SettleResponse() (int, error)
	// Terms encodes and decodes the header of a request to a replica (ApplyRequest or FetchRequest). The header
	// consists of the intended recipient and the sender's ballot, which identifies the election that made the sender
	// the owner.
	Terms(to node.Member, by node.Ballot) (node.Member, node.Ballot, int, error)
	ApplyRequest(records []node.Record, replaces []node.Version) (got []node.Record, gotReplaces []node.Version, size int, err error)
	ApplyResponse(versions []node.Version) ([]node.Version, int, error)
	FetchRequest(wants []node.Want) ([]node.Want, int, error)
	FetchResponse(found []node.Found) ([]node.Found, int, error)
	DigestRequest(arcs []ring.Arc) ([]ring.Arc, int, error)
	DigestResponse(sums []node.Summary) ([]node.Summary, int, error)
	OutlineRequest(arcs []ring.Arc, detail node.Detail) (gotArcs []ring.Arc, gotDetail node.Detail, size int, err error)
	OutlineResponse(outlines []node.Outline) ([]node.Outline, int, error)
	NameRequest(unnamed []node.Unnamed) ([]node.Unnamed, int, error)
	NameResponse(entries []node.Entry) ([]node.Entry, int, error)
	ListRequest(arc ring.Arc, from node.Cursor, limit int) (gotArc ring.Arc, gotFrom node.Cursor, gotLimit, size int, err error)
	ListResponse(entries []node.Entry) ([]node.Entry, int, error)
	DoRequest(op node.Op) (node.Op, int, error)
	DoResponse(r node.Result) (node.Result, int, error)
	// Failure encodes and decodes an error response. The first result is the decoded error, and the last result reports
	// whether the conversion itself failed.
	Failure(answer error) (got error, size int, err error)
}

// wires draws whether a message goes through Options.Wire.
func (w *World) wires() bool { return w.options.Wire != nil && w.wired.chance(w.options.WireShare) }

// wireRequest replaces a request by what arrives of it and returns its encoded size.
func (w *World) wireRequest(c *call) (size int) {
	var err error
	switch d := c.request.data; {
	case d != nil && d.batch != nil:
		size, err = w.wireOps(d.batch.ops)
	case d != nil && d.parts != nil:
		size, err = w.wireParts(d)
	default:
		size, err = w.wireSingle(c)
	}
	if err != nil {
		w.Fail(fmt.Errorf("convert the request of the %v RPC: %w", c.method, err))
	}
	return size
}

// wireSingle is wireRequest for a request that is not a batch.
func (w *World) wireSingle(c *call) (size int, err error) {
	q, x := &c.request, w.options.Wire
	switch c.method {
	case MethodNeighbors:
		q.to, size, err = x.NeighborsRequest(q.to)
	case MethodNotify:
		q.to, q.from, size, err = x.NotifyRequest(q.to, q.from)
	case MethodChanged:
		q.to, q.from, size, err = x.ChangedRequest(q.to, q.from)
	case MethodRoute:
		q.to, q.id, q.avoid, size, err = x.RouteRequest(q.to, q.id, q.avoid)
	case MethodForward:
		q.to, *q.query, size, err = x.ForwardRequest(q.to, *q.query)
	case MethodArrived:
		q.to, *q.arrival, size, err = x.ArrivedRequest(q.to, *q.arrival)
	case MethodGrant:
		q.data.member, q.data.ballot, q.data.arcs, size, err = x.GrantRequest(q.data.member, q.data.ballot, q.data.arcs)
	case MethodSettle:
		q.data.member, q.data.promises, size, err = x.SettleRequest(q.data.member, q.data.promises)
	case MethodApply:
		terms := w.wireTerms(q.data)
		q.data.records, q.data.replaces, size, err = x.ApplyRequest(q.data.records, q.data.replaces)
		size += terms
	case MethodFetch:
		if size = w.wireTerms(q.data); len(q.data.wants) > 0 { // else owners are to be confirmed, for which Wire was published without a form
			var keys int
			q.data.wants, keys, err = x.FetchRequest(q.data.wants)
			size += keys
		}
	case MethodDigest:
		q.data.arcs, size, err = x.DigestRequest(q.data.arcs)
	case MethodOutline:
		q.data.arcs, q.data.detail, size, err = x.OutlineRequest(q.data.arcs, q.data.detail)
	case MethodName:
		q.data.unnamed, size, err = x.NameRequest(q.data.unnamed)
	case MethodList:
		q.data.arc, q.data.cursor, q.data.limit, size, err = x.ListRequest(q.data.arc, q.data.cursor, q.data.limit)
	case MethodDo:
		q.data.op, size, err = x.DoRequest(q.data.op)
	}
	return size, err
}

// wireTerms replaces what an owner says with a call about records, and returns its encoded size.
func (w *World) wireTerms(q *dataRequest) (size int) {
	var err error
	if q.member, q.ballot, size, err = w.options.Wire.Terms(q.member, q.ballot); err != nil {
		w.Fail(fmt.Errorf("convert a replica request's recipient and ballot to the wire format and back: %w", err))
	}
	return size
}

// wireAnswer replaces an answer by what arrives of it and returns its encoded size.
func (w *World) wireAnswer(c *call) (size int) {
	var err error
	a, x := &c.answer, w.options.Wire
	switch {
	case a.err != nil:
		a.err, size, err = x.Failure(a.err)
	case a.data != nil && c.request.data != nil && c.request.data.batch != nil:
		size, err = w.wireAnswers(a.data.answers)
	case a.data != nil && a.data.parts != nil:
		size, err = w.wirePartAnswers(c.method, a.data.parts)
	case c.method == MethodNeighbors:
		a.view, size, err = x.NeighborsResponse(a.view)
	case c.method == MethodNotify:
		size, err = x.NotifyResponse()
	case c.method == MethodChanged:
		size, err = x.ChangedResponse()
	case c.method == MethodRoute:
		a.step, size, err = x.RouteResponse(a.step)
	case c.method == MethodForward:
		size, err = x.ForwardResponse()
	case c.method == MethodArrived:
		size, err = x.ArrivedResponse()
	case c.method == MethodGrant:
		a.data.granted, size, err = x.GrantResponse(w.hosts[c.to].addr, a.data.granted)
	case c.method == MethodSettle:
		size, err = x.SettleResponse()
	case c.method == MethodApply:
		a.data.versions, size, err = x.ApplyResponse(a.data.versions)
	case c.method == MethodFetch:
		a.data.found, size, err = x.FetchResponse(a.data.found)
	case c.method == MethodDigest:
		a.data.sums, size, err = x.DigestResponse(a.data.sums)
	case c.method == MethodOutline:
		a.data.outlines, size, err = x.OutlineResponse(a.data.outlines)
	case c.method == MethodName:
		a.data.entries, size, err = x.NameResponse(a.data.entries)
	case c.method == MethodList:
		a.data.entries, size, err = x.ListResponse(a.data.entries)
	case c.method == MethodDo:
		a.data.result, size, err = x.DoResponse(a.data.result)
	}
	if err != nil {
		w.Fail(fmt.Errorf("convert the response of the %v RPC: %w", c.method, err))
	}
	return size
}

// wireEach converts the items of a batch, which the real wire also encodes one by one, and returns their total size.
func wireEach[T any](items []T, convert func(item *T) (int, error)) (size int, err error) {
	for i := range items {
		n, err := convert(&items[i])
		if err != nil {
			return 0, err
		}
		size += n
	}
	return size, nil
}

func (w *World) wireOps(ops []node.Op) (int, error) {
	return wireEach(ops, func(op *node.Op) (size int, err error) {
		*op, size, err = w.options.Wire.DoRequest(*op)
		return size, err
	})
}

func (w *World) wireAnswers(answers []node.Answer) (int, error) {
	return wireEach(answers, func(a *node.Answer) (size int, err error) {
		if a.Err != nil {
			a.Err, size, err = w.options.Wire.Failure(a.Err)
		} else {
			a.Result, size, err = w.options.Wire.DoResponse(a.Result)
		}
		return size, err
	})
}

func (w *World) wireParts(q *dataRequest) (int, error) {
	x := w.options.Wire
	return wireEach(q.parts, func(part *node.Part) (size int, err error) {
		var terms int
		if q.member, part.By, terms, err = x.Terms(q.member, part.By); err != nil {
			return 0, err
		}
		if len(part.Wants) > 0 {
			part.Wants, size, err = x.FetchRequest(part.Wants)
		} else {
			part.Records, _, size, err = x.ApplyRequest(part.Records, nil)
		}
		return terms + size, err
	})
}

func (w *World) wirePartAnswers(method Method, answers []node.PartAnswer) (int, error) {
	x := w.options.Wire
	return wireEach(answers, func(a *node.PartAnswer) (size int, err error) {
		switch {
		case a.Err != nil:
			a.Err, size, err = x.Failure(a.Err)
		case method == MethodFetch:
			a.Found, size, err = x.FetchResponse(a.Found)
		default:
			a.Versions, size, err = x.ApplyResponse(a.Versions)
		}
		return size, err
	})
}
