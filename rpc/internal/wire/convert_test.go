package wire

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// wire sends a message through its encoding, as a connection would.
func wire[M proto.Message](t testing.TB, m M) M {
	t.Helper()
	out, _, err := roundTrip(m)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// generator makes random values of this project's types.
type generator struct{ *rand.Rand }

func (g generator) bytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(g.Uint32())
	}
	return b
}

func (g generator) id() ring.ID { return ring.ID(g.bytes(20)) }

func (g generator) ref() ring.Ref {
	return ring.Ref{ID: g.id(), Zone: ring.Zone(g.Uint32()), Addr: strings.Repeat("h", g.IntN(20)) + ":7400"}
}

func (g generator) refs() []ring.Ref {
	refs := make([]ring.Ref, g.IntN(17))
	for i := range refs {
		refs[i] = g.ref()
	}
	return refs
}

func (g generator) hops() []node.Hop {
	hops := make([]node.Hop, g.IntN(9))
	for i := range hops {
		hops[i] = node.Hop{Node: g.ref(), Covered: g.IntN(2) == 0, Via: ring.Via(i % 6)}
		if g.IntN(3) == 0 {
			hops[i].RTT, hops[i].Err = time.Duration(g.IntN(1e9)), node.ErrPassedOver
		}
	}
	return hops
}

func (g generator) arc() ring.Arc { return ring.Arc{After: g.id(), Through: g.id()} }

func (g generator) ballot() node.Ballot {
	return node.Ballot{Epoch: 1 + g.Uint64N(maxEpoch), Owner: g.id()}
}

func (g generator) member() node.Member {
	return node.Member{Process: g.id(), Birth: 1 + g.Uint64N(100), Addr: g.ref().Addr}
}

func (g generator) promise() node.Promise {
	d := node.Promise{Arc: g.arc(), Promised: g.ballot()}
	if g.IntN(3) > 0 {
		d.Settled, d.Filled, d.Group = g.ballot(), g.ballot(), []node.Member{g.member(), g.member()}
	}
	if g.IntN(3) == 0 {
		d.Before = []node.Member{g.member()}
	}
	return d
}

func (g generator) version() node.Version {
	return node.Version{Time: g.Uint64()>>1 + 1, Origin: g.Uint64()}
}

func (g generator) request() (r node.RequestID) {
	if g.IntN(3) > 0 {
		copy(r[:], g.bytes(16))
	}
	return r
}

func (g generator) record() node.Record {
	r := node.Record{Key: g.bytes(1 + g.IntN(30)), Version: g.version(), Request: g.request(), Tombstone: g.IntN(4) == 0}
	if !r.Tombstone {
		r.Value = g.bytes(g.IntN(3) * 10)
	}
	if g.IntN(3) == 0 {
		r.History = "\x01" + node.History(g.bytes(41*g.IntN(17)))
		r.Receipts = node.Receipts(g.bytes(g.IntN(3) * 20))
		r.Manifest = !r.Tombstone && g.IntN(2) == 0
	}
	if g.IntN(3) == 0 {
		r.Expires = 1 + g.Int64N(1<<48-1)
	}
	if g.IntN(3) == 0 {
		r.Flags, r.Form = g.Uint64(), node.Form(g.IntN(5))
	}
	return r
}

func (g generator) op() node.Op {
	op := node.Op{Kind: node.Kind(1 + g.IntN(7)), Key: g.bytes(1 + g.IntN(9)), Level: node.Level(g.IntN(3))}
	switch op.Kind {
	case node.OpGet:
		op.Bare = g.IntN(2) == 0
	case node.OpPut, node.OpManifest:
		op.Value = g.bytes(g.IntN(3))
		op.Flags, op.Form = g.Uint64(), node.Form(g.IntN(5))
		op.Shrinks = g.IntN(2) == 0
	case node.OpAppend, node.OpPrepend:
		op.Value = g.bytes(1 + g.IntN(3))
	case node.OpIncrement:
		op.Add, op.Initial = int64(g.Uint64()), int64(g.Uint64())
		op.Strict, op.Unsigned = g.IntN(2) == 0, g.IntN(2) == 0
	}
	switch {
	case op.Kind == node.OpGet:
		op.Bare = g.IntN(3) == 0
	case g.IntN(3) == 0:
		op.TTL = time.Duration(g.Int64N(int64(node.MaxTTL)+2) - 1)
	case g.IntN(3) == 0:
		op.Expires = g.Int64N(1 << 48)
	}
	if op.Kind != node.OpGet {
		op.Request, op.If = g.request(), node.Condition(g.IntN(4))
		if g.IntN(2) == 0 {
			op.Again(time.Duration(1+g.IntN(1000)) * time.Millisecond)
		}
	}
	if op.If == node.IfVersion {
		op.Version = g.version()
	}
	return op
}

// result returns a random result for an operation.
func (g generator) result(op node.Op) node.Result {
	r := node.Result{Found: g.IntN(2) == 0, Version: g.version(), Acks: g.IntN(4)}
	if op.Kind == node.OpGet && g.IntN(3) == 0 {
		r.Expires = 1 + g.Int64N(1<<48)
	}
	if op.Kind == node.OpGet && r.Found {
		if r.Expires != 0 {
			r.Left = time.Duration(1+g.IntN(1000)) * time.Millisecond
		}
		if r.Manifest = g.IntN(2) == 0; !op.Bare {
			r.Value = g.bytes(g.IntN(2) * 5)
		}
		r.Flags, r.Form, r.Size = g.Uint64(), node.Form(g.IntN(5)), len(r.Value)
		if op.Bare {
			r.Size = g.IntN(100)
		}
	}
	if op.Kind != node.OpGet && g.IntN(2) == 0 {
		r.Replaced = g.bytes(5)
	}
	if op.Conditional() || op.Expiring() {
		r.Number, r.Expires = int64(g.Uint64()|1), g.Int64N(1<<48)
	}
	return r
}

func TestConvertRoundTrip(t *testing.T) {
	for seed := range uint64(200) {
		g := generator{rand.New(rand.NewPCG(1, seed))}
		check := func(what string, got, want any, err error) {
			t.Helper()
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: %s:\ngot  %+v (%v)\nwant %+v", seed, what, got, err, want)
			}
		}
		ref := g.ref()
		gotRef, err := RefFromProto("ref", wire(t, RefToProto(ref)))
		check("ref", gotRef, ref, err)

		arcs := []ring.Arc{g.arc(), g.arc(), ring.FullArc()}
		gotArcs, err := ArcsFromProto("arcs", wire(t, &chordv1.DigestRequest{Arcs: ArcsToProto(arcs)}).Arcs)
		check("arcs", gotArcs, arcs, err)

		view := ring.View{Self: g.ref(), Pred: g.ref(), Succs: g.refs()}
		gotView, err := ViewFromProto(view.Self.ID, wire(t, ViewToProto(view)))
		check("view", gotView, view, err)

		step := ring.Step{Covered: seed%2 == 0, Fingers: uint8(seed), Successors: ^uint8(seed), Nodes: g.refs()}
		gotStep, err := StepFromProto(wire(t, StepToProto(step)))
		check("step", gotStep, step, err)

		ids := []ring.ID{g.id(), g.id()}
		gotIDs, err := IdsFromProto("avoid", wire(t, &chordv1.RouteRequest{Avoid: IdsToProto(ids)}).Avoid)
		check("ids", gotIDs, ids, err)

		records := []node.Record{g.record(), g.record(), g.record()}
		stores := crossed(t, new(chordv1.ReplicaBatch), &ReplicaCall{Header: Header{Seq: 1}, Terms: Terms{node.Member{Process: g.id(), Birth: 5}, g.ballot()}, Records: records})
		check("records", stores.Records, records, stores.Err)

		wants := []node.Want{{Key: g.bytes(3), Place: g.id(), Have: g.version()}, {Key: g.bytes(1)}, {Key: g.bytes(2), Bare: true, Request: node.RequestID{1}, Age: time.Second, Clock: 7, TraceFrom: g.version()}}
		reads := crossed(t, new(chordv1.ReplicaBatch), &ReplicaCall{Header: Header{Seq: 2}, Wants: wants})
		check("wants", reads.Wants, wants, reads.Err)

		found := []node.Found{{}, {Version: g.version(), Title: g.ballot(), Members: 3, Young: true, Busy: true, Trace: node.History("").With(kv.Outcome{Number: 1})}, {Version: records[0].Version, Record: records[0]}}
		answers := crossed(t, new(chordv1.ReplicaBatchReply), &ReplicaReply{Header: Header{Seq: 1}, Found: found})
		check("found", answers.Found, found, answers.Err)

		entries := []node.Entry{{Key: g.bytes(4), Version: g.version()}}
		gotEntries, err := EntriesFromProto(wire(t, &chordv1.ListResponse{Entries: EntriesToProto(entries)}).Entries)
		check("entries", gotEntries, entries, err)

		stored := node.Stored{Entries: append(entries, node.Entry{Key: g.bytes(2)}), Listed: true, Around: []string{"a:1", "b:2"}}
		gotStored, err := StoredFromProto(wire(t, StoredToProto(stored, node.ClusterID{1})))
		check("stored", gotStored, stored, err)

		summaries := []node.Summary{{}, {Count: g.Uint64(), Hash: g.Uint64()}}
		gotSummaries := SummariesFromProto(wire(t, &chordv1.DigestResponse{Summaries: SummariesToProto(summaries)}).Summaries)
		check("summaries", gotSummaries, summaries, nil)

		versions := []node.Version{{}, g.version()}
		keeps := crossed(t, new(chordv1.ReplicaBatchReply), &ReplicaReply{Header: Header{Seq: 1}, Versions: versions})
		check("versions", keeps.Versions, versions, keeps.Err)

		op, direct := g.op(), seed%3 == 0
		call := crossed(t, new(chordv1.OpBatch), &OpCall{Header: Header{Seq: 3}, Timeout: 7, Op: op, Direct: direct, WantServed: !direct, AwaitElection: direct, LargeValueKey: op.Key})
		check("large value key", call.LargeValueKey, op.Key, nil)
		check("op", call.Op, op, call.Err)
		check("the rest of the call", []any{call.Seq, call.Timeout, call.Direct, call.WantServed, call.AwaitElection}, []any{uint64(3), uint32(7), direct, !direct, direct}, nil)

		result := g.result(op)
		if !direct {
			result.Owner, result.Arc = g.ref(), g.arc()
		}
		reply := ReplyTo(&op, result, direct)
		gotResult, err := ResultOf("peer", &op, crossed(t, new(chordv1.OpBatchReply), &reply))
		check("result", gotResult, result, err)

		identity := node.Identity{Process: [16]byte(g.bytes(16)), VNodes: 1 + g.IntN(9), Incarnation: g.Uint64(), Zone: ring.Zone(g.Uint32())}
		gotIdentity, addr, err := IdentityFromProto("self", wire(t, IdentityToProto(identity, ref.Addr)))
		check("identity", gotIdentity, identity, err)
		check("identity's address", addr, ref.Addr, nil)
	}
}

// crossed round-trips an item, and checks that its encoding equals that of the generated message.
func crossed[T any, P Item[T]](t *testing.T, generated proto.Message, item P) P {
	t.Helper()
	sent, arrived := Batch[T, P]{Items: []P{item}}, Batch[T, P]{}
	data := sent.AppendTo(nil)
	if err := proto.Unmarshal(data, generated); err != nil {
		t.Fatal(err)
	}
	if again, err := (Codec{}).Marshal(generated); err != nil || !bytes.Equal(again.Materialize(), data) {
		t.Fatalf("%T is encoded as\n%x, generated code makes\n%x (%v)", item, data, again.Materialize(), err)
	}
	if err := arrived.Decode(data); err != nil {
		t.Fatal(err)
	}
	return arrived.Items[0]
}

// come decodes an item that generated code has encoded.
func come[T any, P Item[T]](batch proto.Message) P {
	data, err := proto.Marshal(batch)
	var arrived Batch[T, P]
	if err = cmp.Or(err, arrived.Decode(data)); err != nil {
		panic(err) // the test builds no corrupt messages
	}
	return arrived.Items[0]
}

// TestConvertRefuses has one invalid message for every check, with the name of the field that the error must contain.
func TestConvertRefuses(t *testing.T) {
	id := make([]byte, 20)
	good := &chordv1.Version{Time: 1}
	many := func(n int) []*chordv1.Ref { return make([]*chordv1.Ref, n) }
	ref := func(m *chordv1.Ref) error { _, err := RefFromProto("ref", m); return err }
	replica := func(m *chordv1.ReplicaCall) error {
		return come[ReplicaCall](&chordv1.ReplicaBatch{Calls: []*chordv1.ReplicaCall{m}}).Err
	}
	rec := func(m *chordv1.Record) error { return replica(&chordv1.ReplicaCall{Records: []*chordv1.Record{m}}) }
	found := func(m *chordv1.Found) error {
		return come[ReplicaReply](&chordv1.ReplicaBatchReply{Replies: []*chordv1.ReplicaReply{{Found: []*chordv1.Found{m}}}}).Err
	}
	op := func(m *chordv1.OpCall) error { return come[OpCall](&chordv1.OpBatch{Calls: []*chordv1.OpCall{m}}).Err }
	reply := func(m *chordv1.OpReply) error {
		return second(ResultOf("peer", &node.Op{Kind: node.OpGet}, come[OpReply](&chordv1.OpBatchReply{Replies: []*chordv1.OpReply{m}})))
	}
	change := func(m *chordv1.ChangeRequest) error {
		return op(&chordv1.OpCall{Op: &chordv1.OpCall_Change{Change: m}})
	}
	proc := func(m *chordv1.Process) error { _, _, err := IdentityFromProto("self", m); return err }
	outline := func(m *chordv1.OutlineRequest) error { _, _, err := OutlineRequestFromProto(m); return err }
	for field, err := range map[string]error{
		"ref: missing":                                        ref(nil),
		"ref.id: the field must have 20 bytes":                ref(&chordv1.Ref{Id: id[:19]}),
		"ref.addr: the field has 262 bytes":                   ref(&chordv1.Ref{Id: id, Addr: strings.Repeat("x", 262)}),
		"nodes: the list has 1025 entries":                    second(StepFromProto(&chordv1.RouteResponse{Nodes: many(1025)})),
		"predecessor: missing":                                second(ViewFromProto(ring.ID{}, &chordv1.NeighborsResponse{})),
		"avoid: the field must have 20 bytes":                 second(IdsFromProto("avoid", [][]byte{{1}})),
		"arc.after: the field must have 20":                   second(ArcFromProto("arc", &chordv1.Arc{After: id[1:], Through: id})),
		"arc.through: the field must have 20":                 second(ArcFromProto("arc", &chordv1.Arc{After: id})),
		"call: exactly one of the lists":                      replica(&chordv1.ReplicaCall{}),
		"replaces: the list must be empty or have 1":          replica(&chordv1.ReplicaCall{Records: []*chordv1.Record{{Key: id, Version: good}}, Replaces: []*chordv1.Version{good, good}}),
		"terms: 20 bytes":                                     replica(&chordv1.ReplicaCall{Terms: id, Wants: []*chordv1.Want{{Key: id}}}),
		"record.key: 0 bytes":                                 rec(&chordv1.Record{Version: good}),
		"record.key: 65537 bytes":                             rec(&chordv1.Record{Key: make([]byte, 65537), Version: good}),
		"record.version: missing":                             rec(&chordv1.Record{Key: id}),
		"record.request: the field must be empty or have 16":  rec(&chordv1.Record{Key: id, Version: good, Request: id}),
		"record.value: a tombstone must have no value":        rec(&chordv1.Record{Key: id, Version: good, Tombstone: true, Value: id}),
		"found.record.key: 0 bytes":                           found(&chordv1.Found{Record: &chordv1.Record{Version: good}}),
		"wants.key: 0 bytes":                                  replica(&chordv1.ReplicaCall{Wants: []*chordv1.Want{{}}}),
		"entries.key: 0 bytes":                                second(EntriesFromProto([]*chordv1.Entry{{}})),
		"around: the field has 262 bytes":                     second(StoredFromProto(&chordv1.WatchPrefixResponse{Around: []string{strings.Repeat("x", 262)}})),
		"around: the list has 16385 entries":                  second(StoredFromProto(&chordv1.WatchPrefixResponse{Around: make([]string, 16385)})),
		"around: \"\\xff\" is not":                            second(StoredFromProto(&chordv1.WatchPrefixResponse{Around: []string{"\xff"}})),
		"entries.key: 65537 bytes":                            second(StoredFromProto(&chordv1.WatchPrefixResponse{Entries: []*chordv1.Entry{{Key: make([]byte, 65537)}}})),
		"blocks: 0 is not a valid":                            second(blocksFromProto([]uint64{1, 0}, nil)),
		"blocks: 9223372036854":                               second(blocksFromProto([]uint64{1 << 63}, nil)),
		"arcs: the list has 1 entries too many":               second(blocksFromProto([]uint64{1}, []*chordv1.Arc{{After: id, Through: id}})),
		"blocks: the list has 1025 entries":                   second(blocksFromProto(make([]uint64, 1025), nil)),
		"bits: the value must be 2 or 4":                      outline(&chordv1.OutlineRequest{Blocks: []uint64{1}, Bits: 3, Records: 1}),
		"records: the request asks for 0 ":                    outline(&chordv1.OutlineRequest{Blocks: []uint64{1}, Bits: 2}),
		"records: the request asks for 8193 ":                 outline(&chordv1.OutlineRequest{Blocks: []uint64{1, 1}, Bits: 2, Records: 8193}),
		"counts: an entry announces 2 hashes":                 second(OutlinesFromProto(&chordv1.OutlineResponse{Counts: []uint32{4}, Hashes: []uint64{1}})),
		"hashes: the list has 2 entries":                      outline(&chordv1.OutlineRequest{Blocks: []uint64{1}, Bits: 2, Records: 1, Hashes: []uint64{1, 2}}),
		"explained: the list has 1 entries":                   second(OutlinesFromProto(&chordv1.OutlineResponse{Explained: []uint32{1}})),
		"explained: an entry announces 1 changes":             second(OutlinesFromProto(&chordv1.OutlineResponse{Counts: []uint32{1}, Explained: []uint32{2}})),
		"replaces: the list has 1 entries, but should have 0": second(OutlinesFromProto(&chordv1.OutlineResponse{Replaces: []*chordv1.Version{{}}})),
		"hashes: the list has 1 entries too many":             second(OutlinesFromProto(&chordv1.OutlineResponse{Hashes: []uint64{1}})),
		"counts: the list has 0 entries":                      second(NameRequestFromProto(&chordv1.NameRequest{Blocks: []uint64{1}})),
		"counts: an entry announces 3 hashes":                 second(NameRequestFromProto(&chordv1.NameRequest{Blocks: []uint64{1}, Counts: []uint32{3}})),
		"hashes: the list has 2049 entries":                   second(NameRequestFromProto(&chordv1.NameRequest{Hashes: make([]uint64, 2049)})),
		"op: missing":                                         op(&chordv1.OpCall{}),
		"level: 3 is not":                                     op(&chordv1.OpCall{Op: &chordv1.OpCall_Get{Get: &chordv1.GetRequest{Level: 3}}}),
		"level: -1 is not":                                    op(&chordv1.OpCall{Op: &chordv1.OpCall_Put{Put: &chordv1.PutRequest{Level: -1}}}),
		"request: the field must be empty or have 16 bytes":   op(&chordv1.OpCall{Op: &chordv1.OpCall_Delete{Delete: &chordv1.DeleteRequest{Request: id}}}),
		"kind: 0 is not a known kind":                         change(&chordv1.ChangeRequest{}),
		"kind: 11 is not a known kind":                        change(&chordv1.ChangeRequest{Kind: 11}),
		"condition: 4 is no":                                  change(&chordv1.ChangeRequest{Kind: 1, Condition: 4}),
		"condition: missing":                                  change(&chordv1.ChangeRequest{Kind: 1}),
		"record.expires: the value must be between":           rec(&chordv1.Record{Key: id, Version: VersionToProto(node.Version{Time: 1}), Expires: -1}),
		"but is 28147":                                        rec(&chordv1.Record{Key: id, Version: VersionToProto(node.Version{Time: 1}), Expires: 1 << 48}),
		"record.history: inval":                               rec(&chordv1.Record{Key: id, Version: VersionToProto(node.Version{Time: 1}), History: id}),
		"self: missing":                                       proc(nil),
		"self.id: the field must have 16 bytes":               proc(&chordv1.Process{Id: id, Vnodes: 1, Addr: "a"}),
		"self.vnodes: the value must be between 1":            proc(&chordv1.Process{Id: id[:16], Addr: "a"}),
		"self.addr: missing":                                  proc(&chordv1.Process{Id: id[:16], Vnodes: 1}),
		"cluster: the field must be empty or have 16 bytes":   second(ClusterFromProto("cluster", id)),
		"reply: the response is not of the type that a get":   reply(&chordv1.OpReply{Reply: &chordv1.OpReply_Put{Put: &chordv1.PutResponse{}}}),
		"served.owner: missing":                               second(servedError(&chordv1.Served{})),
	} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("got %v, want an error with %q", err, field)
		}
	}
}

func second[T any](_ T, err error) error { return err }

func servedError(m *chordv1.Served) (ring.Ref, error) {
	ref, _, err := servedFromProto(m)
	return ref, err
}

// FuzzMessages feeds arbitrary bytes to every decoder. No decoder may panic, and every accepted message must survive a
// round trip.
func FuzzMessages(f *testing.F) {
	g := generator{rand.New(rand.NewPCG(1, 1))}
	f.Add((&ReplicaCalls{Items: []*ReplicaCall{{Header: Header{Seq: 1}, Records: []node.Record{g.record(), g.record()}}}}).AppendTo(nil))
	f.Add((&OpCalls{Items: []*OpCall{{Op: g.op(), Direct: true, Timeout: 5}, {Op: g.op()}}}).AppendTo(nil))
	f.Add((&OpCalls{Items: []*OpCall{{Op: sampleProgram, Direct: true}}}).AppendTo(nil))
	f.Add((&OpReplies{Items: []*OpReply{{Result: node.Result{Value: []byte("reply")}, Ticket: 9, field: fieldChangeResult}}}).AppendTo(nil))
	neighbors, err := proto.Marshal(ViewToProto(ring.View{Self: g.ref(), Pred: g.ref(), Succs: g.refs()}))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(neighbors)
	f.Fuzz(func(t *testing.T, b []byte) {
		again(t, b, new(OpCalls), new(OpCalls), func(c, again *OpCall) bool {
			return c.Err != nil || reflect.DeepEqual(normal(again.Op), normal(c.Op)) && again.Direct == c.Direct
		})
		again(t, b, new(ReplicaCalls), new(ReplicaCalls), func(c, again *ReplicaCall) bool {
			return c.Err != nil || len(again.Records) == len(c.Records) && len(again.Wants) == len(c.Wants)
		})
		again(t, b, new(OpReplies), new(OpReplies), func(r, again *OpReply) bool { return r.Err != nil || again.Err == nil })
		again(t, b, new(ReplicaReplies), new(ReplicaReplies), func(r, again *ReplicaReply) bool {
			return r.Err != nil || len(again.Found) == len(r.Found) && len(again.Versions) == len(r.Versions)
		})
		var (
			neighbors chordv1.NeighborsResponse
			hello     chordv1.HelloResponse
		)
		if decode(t, b, &neighbors) {
			_, _ = ViewFromProto(ring.ID{}, &neighbors)
		}
		if decode(t, b, &hello) {
			_, _ = HelloFromProto("peer", &hello)
		}
	})
}

// again decodes b, encodes the result, and decodes that again. The items must be equal both times.
func again[T any, P Item[T]](t *testing.T, b []byte, first, second *Batch[T, P], same func(a, b P) bool) {
	t.Helper()
	if first.Decode(b) != nil {
		return
	}
	for _, item := range first.Items {
		one := Batch[T, P]{Items: []P{item}}
		if err := second.Decode(one.AppendTo(nil)); err != nil || !same(item, second.Items[0]) {
			t.Fatalf("%+v became %+v (%v)", item, second.Items[0], err)
		}
	}
}

// decode decodes b as a message. The codec may be stricter than package proto, which keeps a field of the wrong type as
// an unknown field. If both accept a message, their results must be equal.
func decode(t *testing.T, b []byte, m proto.Message) bool {
	t.Helper()
	known := proto.UnmarshalOptions{DiscardUnknown: true}
	want, got := m.ProtoReflect().New().Interface(), m.ProtoReflect().New().Interface()
	if err := (Codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, m); err != nil {
		return false
	}
	if known.Unmarshal(b, want) != nil {
		return true // a string that is not UTF-8, which the FromProto functions check
	}
	again, err := proto.Marshal(m)
	if err == nil {
		err = known.Unmarshal(again, got)
	}
	if err != nil || !proto.Equal(got, want) {
		t.Fatalf("got %v (%v), want %v", got, err, want)
	}
	return true
}

// normal treats an empty key and a missing key as equal.
func normal(op node.Op) node.Op {
	op.Key = bytes.Clone(op.Key)
	if len(op.Key) == 0 {
		op.Key = nil
	}
	return op
}

// A message that consists of empty calls takes no more memory than any other message of the same length.
func TestEmptyCalls(t *testing.T) {
	empty := bytes.Repeat([]byte{0x0a, 0}, 1<<19)
	for name, m := range map[string]Message{"operations": new(OpCalls), "records": new(ReplicaCalls)} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := m.Decode(empty)
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; err == nil || took > 16<<20 {
			t.Errorf("%s: %d bytes took %d bytes of memory (%v)", name, len(empty), took, err)
		}
	}
}
