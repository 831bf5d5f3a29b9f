package wire

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// Wire simulates the encoding of RPCs, for a simulator that has no real connections. It converts the arguments and
// results of node.Peers methods to protobuf messages and back, with the same conversions and validation as Peers and
// Server.
//
// Each method returns the values as the receiving server would see them, and the encoded size in bytes. The size
// excludes gRPC and HTTP/2 framing, which adds a few bytes on an open connection. If Peers would send a call in a
// batch, the size is that of a batch with only this call. The size of a Neighbors response is always the full size,
// although a real server omits a response that has not changed.
//
// The zero Wire is ready to use and safe for concurrent use.
type Wire struct{}

// wireAddr is the server address in errors that Wire has decoded.
const wireAddr = "peer"

// roundTrip encodes a message, and decodes it into a new one.
func roundTrip[M proto.Message](m M) (arrived M, size int, err error) {
	data, err := Codec{}.Marshal(m)
	if err != nil {
		return arrived, 0, err
	}
	defer data.Free()
	arrived = m.ProtoReflect().New().Interface().(M)
	return arrived, data.Len(), Codec{}.Unmarshal(data, arrived)
}

// NeighborsRequest round-trips a Neighbors request, including the hash of an earlier response.
func (Wire) NeighborsRequest(to ring.Ref) (ring.Ref, int, error) {
	m, size, err := roundTrip(&chordv1.NeighborsRequest{Node: IdToProto(to.ID), Known: 1})
	if err != nil {
		return ring.Ref{}, 0, err
	}
	to.ID, err = IdFromProto("node", m.GetNode())
	return to, size, err
}

// NeighborsResponse round-trips a Neighbors response.
func (Wire) NeighborsResponse(v ring.View) (ring.View, int, error) {
	answer := ViewToProto(v)
	answer.Hash = HashView(v)
	m, size, err := roundTrip(answer)
	if err != nil {
		return ring.View{}, 0, err
	}
	view, err := ViewFromProto(v.Self.ID, m)
	return view, size, err
}

// NotifyRequest round-trips a Notify request.
func (Wire) NotifyRequest(to, from ring.Ref) (gotTo, gotFrom ring.Ref, size int, err error) {
	return roundTripNotify(to, from, false)
}

// NotifyResponse round-trips a Notify response.
func (Wire) NotifyResponse() (int, error) { return roundTripEmpty() }

// ChangedRequest round-trips a Changed request.
func (Wire) ChangedRequest(to, from ring.Ref) (gotTo, gotFrom ring.Ref, size int, err error) {
	return roundTripNotify(to, from, true)
}

// ChangedResponse round-trips a Changed response.
func (Wire) ChangedResponse() (int, error) { return roundTripEmpty() }

func roundTripNotify(to, from ring.Ref, changed bool) (gotTo, gotFrom ring.Ref, size int, err error) {
	m, size, err := roundTrip(&chordv1.NotifyRequest{Node: IdToProto(to.ID), From: RefToProto(from), Changed: changed})
	if err != nil {
		return gotTo, gotFrom, 0, err
	}
	if m.GetChanged() != changed {
		return gotTo, gotFrom, size, BadField("changed", "the value must be %v, but is %v", changed, m.GetChanged())
	}
	if to.ID, err = IdFromProto("node", m.GetNode()); err != nil {
		return gotTo, gotFrom, size, err
	}
	gotFrom, err = RefFromProto("from", m.GetFrom())
	return to, gotFrom, size, err
}

func roundTripEmpty() (int, error) {
	_, size, err := roundTrip(&chordv1.NotifyResponse{})
	return size, err
}

// RouteRequest round-trips a Route request. Like Peers, it truncates avoid to the message limit.
func (Wire) RouteRequest(to ring.Ref, id ring.ID, avoid []ring.ID) (gotTo ring.Ref, gotID ring.ID, gotAvoid []ring.ID, size int, err error) {
	request := &chordv1.RouteRequest{Id: IdToProto(id), Avoid: IdsToProto(avoid[:min(len(avoid), MaxRefs)]), Newest: BallotProtocol}
	if !to.ID.IsZero() {
		request.Node = IdToProto(to.ID)
	}
	m, size, err := roundTrip(request)
	if err != nil {
		return gotTo, gotID, nil, 0, err
	}
	if to.ID, err = OptionalID("node", m.GetNode()); err != nil {
		return gotTo, gotID, nil, size, err
	}
	if gotID, err = IdFromProto("id", m.GetId()); err != nil {
		return gotTo, gotID, nil, size, err
	}
	gotAvoid, err = IdsFromProto("avoid", m.GetAvoid())
	return to, gotID, gotAvoid, size, err
}

// RouteResponse round-trips a Route response.
func (Wire) RouteResponse(s ring.Step) (ring.Step, int, error) {
	m, size, err := roundTrip(StepToProto(s))
	if err != nil {
		return ring.Step{}, 0, err
	}
	step, err := StepFromProto(m)
	return step, size, err
}

// ForwardRequest round-trips a Forward request.
func (Wire) ForwardRequest(to ring.Ref, q node.Query) (gotTo ring.Ref, got node.Query, size int, err error) {
	m, size, err := roundTrip(QueryToProto(to.ID, q))
	if err != nil {
		return gotTo, got, 0, err
	}
	to.ID, got, err = QueryFromProto(m)
	return to, got, size, err
}

// ForwardResponse round-trips a Forward response.
func (Wire) ForwardResponse() (int, error) { return roundTripEmpty() }

// ArrivedRequest round-trips an Arrived request, which is addressed to a server rather than a virtual node.
func (Wire) ArrivedRequest(to ring.Ref, a node.Arrival) (gotTo ring.Ref, got node.Arrival, size int, err error) {
	m, size, err := roundTrip(ArrivalToProto(a))
	if err != nil {
		return gotTo, got, 0, err
	}
	got, err = ArrivalFromProto(m)
	to.ID = ring.ID{}
	return to, got, size, err
}

// ArrivedResponse round-trips an Arrived response.
func (Wire) ArrivedResponse() (int, error) { return roundTripEmpty() }

// Failure round-trips an error in both of its encodings: as the status of a unary RPC, and as an item in a batch. The
// returned size is the size of the status. Failure returns a non-nil err if the two encodings decode to different
// errors.
func (Wire) Failure(answer error) (got error, size int, err error) {
	st, size, err := roundTrip(status.Convert(ErrorToStatus(answer)).Proto())
	if err != nil {
		return nil, 0, err
	}
	item, _, err := roundTrip(ErrorToItem(answer))
	if err != nil {
		return nil, 0, err
	}
	// The context matters only for statuses from the transport, and this status comes from a handler.
	got = ErrorFromStatus(context.Background(), wireAddr, status.ErrorProto(st), true)
	inBatch := ItemErrorFromProto(wireAddr, item)
	for _, e := range errorTable {
		if errors.Is(got, e.err) != errors.Is(inBatch, e.err) {
			return nil, 0, fmt.Errorf("the error %w was decoded as %w from a gRPC status, but as %w from a batch response", answer, got, inBatch)
		}
	}
	if hintOf(got) != hintOf(inBatch) {
		return nil, 0, fmt.Errorf("the owner hint was decoded as %v from a gRPC status, but as %v from a batch response", hintOf(got), hintOf(inBatch))
	}
	if newerBallot(got) != newerBallot(inBatch) {
		return nil, 0, fmt.Errorf("the ballot in a SupersededError was decoded as %v from a gRPC status, but as %v from a batch response", newerBallot(got), newerBallot(inBatch))
	}
	if a, b := conditionOf(got), conditionOf(inBatch); a != b && (a == nil || b == nil || *a != *b) {
		return nil, 0, fmt.Errorf("an error detail was decoded as %v from a gRPC status, but as %v from a batch response", a, b)
	}
	return got, size, nil
}
