package wire

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"time"
	"unicode/utf8"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// Incoming messages are untrusted. Every length is checked, and each error names the invalid field.

// Limits on the contents of a message. They are far above what a correct peer sends, and low enough that a malicious
// message is cheap to process.
const (
	MaxRefs      = 1024            // entries in a successor list, a route, an avoid set or a list of servers
	MaxArcs      = 1024            // key ranges in a Digest
	MaxItems     = 16 << 10        // records, wants or entries in a message
	maxAddrBytes = 261             // a DNS name, a colon and a port
	MaxWireKey   = node.LongestKey // bytes of a stored key, regardless of the configured limit for new keys
	MaxVNodes    = 1 << 16         // virtual nodes of one server
)

// fieldError reports which field of a message is invalid, and why.
type fieldError struct{ field, problem string }

func (e *fieldError) Error() string { return e.field + ": " + e.problem }

// BadField returns the error for an invalid field. format and args describe the problem.
func BadField(field, format string, args ...any) error {
	return &fieldError{field, fmt.Sprintf(format, args...)}
}

// inField prefixes the field name in err with the name of the enclosing field.
func inField(err error, format string, args ...any) error {
	outer := fmt.Sprintf(format, args...)
	if e, ok := err.(*fieldError); ok { // this package never wraps a fieldError before calling inField
		return &fieldError{outer + "." + e.field, e.problem}
	}
	return &fieldError{outer, err.Error()}
}

// IdFromProto decodes the ID in the named field.
func IdFromProto(field string, b []byte) (ring.ID, error) {
	if len(b) != len(ring.ID{}) {
		return ring.ID{}, BadField(field, "the field must have %d bytes, but has %d", len(ring.ID{}), len(b))
	}
	return ring.ID(b), nil
}

// IdToProto encodes an ID.
func IdToProto(id ring.ID) []byte { return id[:] }

// OptionalID decodes an optional ID. An empty field is the zero ID.
func OptionalID(field string, b []byte) (ring.ID, error) {
	if len(b) == 0 {
		return ring.ID{}, nil
	}
	return IdFromProto(field, b)
}

// IdsFromProto decodes the IDs in the named field.
func IdsFromProto(field string, list [][]byte) ([]ring.ID, error) {
	if err := checkCount(field, len(list), MaxRefs); err != nil {
		return nil, err
	}
	ids := make([]ring.ID, len(list))
	for i, b := range list {
		id, err := IdFromProto(field, b)
		if err != nil {
			return nil, err
		}
		ids[i] = id
	}
	return ids, nil
}

// IdsToProto encodes IDs.
func IdsToProto(ids []ring.ID) [][]byte {
	list := make([][]byte, len(ids))
	for i := range ids {
		list[i] = IdToProto(ids[i])
	}
	return list
}

func checkCount(field string, n, limit int) error {
	if n > limit {
		return BadField(field, "the list has %d entries, but the limit is %d", n, limit)
	}
	return nil
}

func checkAddr(field, addr string) error {
	if len(addr) > maxAddrBytes {
		return BadField(field, "the field has %d bytes, but the limit is %d", len(addr), maxAddrBytes)
	}
	if !utf8.ValidString(addr) { // the generated decoder does not check this
		return BadField(field, "%q is not UTF-8", addr)
	}
	return nil
}

// RefToProto encodes a virtual node. It returns nil for the zero Ref.
func RefToProto(r ring.Ref) *chordv1.Ref {
	if r.IsZero() {
		return nil
	}
	return &chordv1.Ref{Id: IdToProto(r.ID), Zone: uint32(r.Zone), Addr: r.Addr}
}

// RefFromProto decodes the virtual node in a required field.
func RefFromProto(field string, m *chordv1.Ref) (ring.Ref, error) {
	if m == nil {
		return ring.Ref{}, BadField(field, "missing, although the field is required")
	}
	id, err := IdFromProto(field+".id", m.Id)
	if err != nil {
		return ring.Ref{}, err
	}
	if err := checkAddr(field+".addr", m.Addr); err != nil {
		return ring.Ref{}, err
	}
	return ring.Ref{ID: id, Zone: ring.Zone(m.Zone), Addr: m.Addr}, nil
}

// optionalRef decodes an optional virtual node. A missing field is the zero Ref.
func optionalRef(field string, m *chordv1.Ref) (ring.Ref, error) {
	if m == nil {
		return ring.Ref{}, nil
	}
	return RefFromProto(field, m)
}

// RefsToProto encodes virtual nodes. Unlike RefToProto, it also encodes the zero Ref.
func RefsToProto(refs []ring.Ref) []*chordv1.Ref {
	list := make([]*chordv1.Ref, len(refs))
	for i := range refs {
		list[i] = &chordv1.Ref{Id: IdToProto(refs[i].ID), Zone: uint32(refs[i].Zone), Addr: refs[i].Addr}
	}
	return list
}

func refsFromProto(field string, list []*chordv1.Ref) ([]ring.Ref, error) {
	if err := checkCount(field, len(list), MaxRefs); err != nil {
		return nil, err
	}
	refs := make([]ring.Ref, len(list))
	for i, m := range list {
		ref, err := RefFromProto(field, m)
		if err != nil {
			return nil, err
		}
		refs[i] = ref
	}
	return refs, nil
}

// ArcToProto encodes a key range.
func ArcToProto(a ring.Arc) *chordv1.Arc {
	return &chordv1.Arc{After: IdToProto(a.After), Through: IdToProto(a.Through)}
}

// ArcFromProto decodes the key range in a required field.
func ArcFromProto(field string, m *chordv1.Arc) (ring.Arc, error) {
	if m == nil {
		return ring.Arc{}, BadField(field, "missing, although the field is required")
	}
	after, err := IdFromProto(field+".after", m.After)
	if err != nil {
		return ring.Arc{}, err
	}
	through, err := IdFromProto(field+".through", m.Through)
	if err != nil {
		return ring.Arc{}, err
	}
	return ring.Arc{After: after, Through: through}, nil
}

// ArcsToProto encodes key ranges.
func ArcsToProto(arcs []ring.Arc) []*chordv1.Arc {
	list := make([]*chordv1.Arc, len(arcs))
	for i, a := range arcs {
		list[i] = ArcToProto(a)
	}
	return list
}

// ArcsFromProto decodes the key ranges in the named field.
func ArcsFromProto(field string, list []*chordv1.Arc) ([]ring.Arc, error) {
	if err := checkCount(field, len(list), MaxArcs); err != nil {
		return nil, err
	}
	arcs := make([]ring.Arc, len(list))
	for i, m := range list {
		arc, err := ArcFromProto(field, m)
		if err != nil {
			return nil, err
		}
		arcs[i] = arc
	}
	return arcs, nil
}

// ViewToProto encodes a Neighbors response, except for its hash.
func ViewToProto(v ring.View) *chordv1.NeighborsResponse {
	return &chordv1.NeighborsResponse{Addr: v.Self.Addr, Zone: uint32(v.Self.Zone), Predecessor: RefToProto(v.Pred), Successors: RefsToProto(v.Succs)}
}

// ViewFromProto decodes a Neighbors response from the virtual node with the given ID.
func ViewFromProto(id ring.ID, m *chordv1.NeighborsResponse) (ring.View, error) {
	if err := checkAddr("addr", m.Addr); err != nil {
		return ring.View{}, err
	}
	pred, err := RefFromProto("predecessor", m.Predecessor)
	if err != nil {
		return ring.View{}, err
	}
	succs, err := refsFromProto("successors", m.Successors)
	if err != nil {
		return ring.View{}, err
	}
	return ring.View{Self: ring.Ref{ID: id, Zone: ring.Zone(m.Zone), Addr: m.Addr}, Pred: pred, Succs: succs}, nil
}

// StepToProto encodes a Route response.
func StepToProto(s ring.Step) *chordv1.RouteResponse {
	return &chordv1.RouteResponse{Covered: s.Covered, Nodes: RefsToProto(s.Nodes), Fingers: uint32(s.Fingers), Successors: uint32(s.Successors)}
}

// StepFromProto decodes a Route response.
func StepFromProto(m *chordv1.RouteResponse) (ring.Step, error) {
	nodes, err := refsFromProto("nodes", m.Nodes)
	return ring.Step{Covered: m.Covered, Nodes: nodes, Fingers: uint8(m.Fingers), Successors: uint8(m.Successors)}, err
}

func hopsToProto(hops []node.Hop) []*chordv1.PassedHop {
	list := make([]*chordv1.PassedHop, len(hops))
	for i := range hops {
		h := &hops[i]
		list[i] = &chordv1.PassedHop{Node: RefToProto(h.Node), Covered: h.Covered, Failed: h.Err != nil, WaitedNs: h.RTT.Nanoseconds(), Via: chordv1.Via(h.Via)}
	}
	return list
}

func hopsFromProto(field string, list []*chordv1.PassedHop) ([]node.Hop, error) {
	if err := checkCount(field, len(list), MaxRefs); err != nil {
		return nil, err
	}
	hops := make([]node.Hop, len(list))
	for i, m := range list {
		at, err := RefFromProto(field+".node", m.GetNode())
		if err != nil {
			return nil, err
		}
		hops[i] = node.Hop{Node: at, Covered: m.GetCovered(), Via: ring.Via(m.GetVia()), RTT: time.Duration(m.GetWaitedNs())}
		if m.GetFailed() {
			hops[i].Err = node.ErrPassedOver
		}
	}
	return hops, nil
}

// QueryToProto encodes the request that forwards a recursive lookup to a virtual node.
func QueryToProto(to ring.ID, q node.Query) *chordv1.ForwardRequest {
	return &chordv1.ForwardRequest{
		Node: IdToProto(to), Number: q.Number, Id: IdToProto(q.ID), Asker: q.Asker, Last: q.Last, Hops: hopsToProto(q.Hops),
	}
}

// QueryFromProto decodes the output of QueryToProto.
func QueryFromProto(m *chordv1.ForwardRequest) (to ring.ID, q node.Query, err error) {
	q = node.Query{Number: m.GetNumber(), Asker: m.GetAsker(), Last: m.GetLast()}
	if to, err = IdFromProto("node", m.GetNode()); err != nil {
		return to, q, err
	}
	if q.ID, err = IdFromProto("id", m.GetId()); err != nil {
		return to, q, err
	}
	if q.Asker == "" {
		return to, q, BadField("asker", "missing, although the field is required")
	}
	if err = checkAddr("asker", q.Asker); err != nil {
		return to, q, err
	}
	q.Hops, err = hopsFromProto("hops", m.GetHops())
	return to, q, err
}

// ArrivalToProto encodes the request that returns the result of a recursive lookup to its originator.
func ArrivalToProto(a node.Arrival) *chordv1.ArrivedRequest {
	m := &chordv1.ArrivedRequest{Number: a.Number, Hops: hopsToProto(a.Hops)}
	if !a.Owner.Self.IsZero() {
		m.Owner, m.Predecessor, m.Successors = RefToProto(a.Owner.Self), RefToProto(a.Owner.Pred), RefsToProto(a.Owner.Succs)
	}
	return m
}

// ArrivalFromProto decodes the output of ArrivalToProto.
func ArrivalFromProto(m *chordv1.ArrivedRequest) (a node.Arrival, err error) {
	a.Number = m.GetNumber()
	if a.Hops, err = hopsFromProto("hops", m.GetHops()); err != nil || m.GetOwner() == nil {
		return a, err
	}
	if a.Owner.Self, err = RefFromProto("owner", m.GetOwner()); err != nil {
		return a, err
	}
	if a.Owner.Pred, err = RefFromProto("predecessor", m.GetPredecessor()); err != nil {
		return a, err
	}
	a.Owner.Succs, err = refsFromProto("successors", m.GetSuccessors())
	return a, err
}

// StyleFromProto decodes a lookup style.
func StyleFromProto(m chordv1.LookupStyle) (node.Style, error) {
	switch m {
	case chordv1.LookupStyle_LOOKUP_STYLE_ITERATIVE:
		return node.Iterative, nil
	case chordv1.LookupStyle_LOOKUP_STYLE_RECURSIVE:
		return node.Recursive, nil
	}
	return 0, BadField("style", "%d is not a known lookup style", m)
}

// IdentityToProto encodes a server's identity and address.
func IdentityToProto(id node.Identity, addr string) *chordv1.Process {
	return &chordv1.Process{Id: id.Process[:], Vnodes: uint32(id.VNodes), Addr: addr, Incarnation: id.Incarnation, Zone: uint32(id.Zone)}
}

// IdentityFromProto decodes a server's identity and address.
func IdentityFromProto(field string, m *chordv1.Process) (node.Identity, string, error) {
	if m == nil {
		return node.Identity{}, "", BadField(field, "missing, although the field is required")
	}
	id := node.Identity{VNodes: int(m.Vnodes), Incarnation: m.Incarnation, Zone: ring.Zone(m.Zone)}
	if len(m.Id) != len(id.Process) {
		return node.Identity{}, "", BadField(field+".id", "the field must have %d bytes, but has %d", len(id.Process), len(m.Id))
	}
	copy(id.Process[:], m.Id)
	if m.Vnodes < 1 || m.Vnodes > MaxVNodes {
		return node.Identity{}, "", BadField(field+".vnodes", "the value must be between 1 and %d, but is %d", MaxVNodes, m.Vnodes)
	}
	if m.Addr == "" {
		return node.Identity{}, "", BadField(field+".addr", "missing, although the field is required")
	}
	return id, m.Addr, checkAddr(field+".addr", m.Addr)
}

// viewSeed is random for each run of the program, so a hash that a caller has cached before a restart matches nothing.
var viewSeed = maphash.MakeSeed()

// HashView returns a hash of a view. The hash is never 0, which stands for no cached view.
func HashView(v ring.View) uint64 {
	var h maphash.Hash
	h.SetSeed(viewSeed)
	add := func(r ring.Ref) {
		_, _ = h.Write(r.ID[:])
		_, _ = h.Write(binary.BigEndian.AppendUint32(make([]byte, 0, 4), uint32(r.Zone)))
		_, _ = h.WriteString(r.Addr)
		_ = h.WriteByte(0)
	}
	add(v.Self)
	add(v.Pred)
	for _, succ := range v.Succs {
		add(succ)
	}
	return max(h.Sum64(), 1)
}
