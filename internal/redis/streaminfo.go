package redis

import (
	"cmp"
	"math"

	"github.com/chordkv/chord/internal/redis/stream"
)

// streamInfoCommands are the subcommands of XINFO.
var streamInfoCommands = []Command{
	{
		Name: "xinfo|stream", Syntax: "key [FULL [COUNT count]]", Arity: -3, Flags: ReadOnly, Keys: secondKey, Group: "stream", Since: "5.0.0",
		ParseTxn: describe(describeStream), Differs: "`radix-tree-keys` and `radix-tree-nodes` are estimates",
	},
	{Name: "xinfo|groups", Syntax: "key", Arity: 3, Flags: ReadOnly, Keys: secondKey, Group: "stream", Since: "5.0.0", ParseTxn: describe(describeGroups)},
	{Name: "xinfo|consumers", Syntax: "key group", Arity: 4, Flags: ReadOnly, Keys: secondKey, Group: "stream", Since: "5.0.0", ParseTxn: describe(describeConsumers)},
}

// describe returns the ParseTxn of a subcommand of XINFO.
func describe(do func(s openStream, args [][]byte, w *Reply) error) func([][]byte) ([][]byte, Txn, error) {
	return func(args [][]byte) ([][]byte, Txn, error) {
		return streamSubcommand(args, nil, func(s openStream, w *Reply) error {
			if !s.v.found {
				return ErrNoKey
			}
			return do(s, args, w)
		})
	}
}

// field writes the name of a field of a map, and returns w for the value.
func (w *Reply) field(name string) *Reply {
	w.Text(name)
	return w
}

func describeConsumers(s openStream, args [][]byte, w *Reply) error {
	g := s.Group(args[3])
	if g == nil {
		return errNoGroup(args[2], args[3])
	}
	consumers := g.Consumers()
	w.Array(len(consumers))
	for _, c := range consumers {
		w.Map(4)
		w.field("name").Bulk(c.Name)
		w.field("pending").Integer(int64(g.PendingOf(c.Name).Len()))
		w.field("idle").Integer(max(s.v.now-c.Seen, 0))
		inactive := max(s.v.now-c.Active, 0)
		if c.Active == stream.NeverActive {
			inactive = -1
		}
		w.field("inactive").Integer(inactive)
	}
	return nil
}

func describeGroups(s openStream, _ [][]byte, w *Reply) error {
	groups := s.Groups()
	w.Array(len(groups))
	for _, g := range groups {
		w.Map(6)
		w.field("name").Bulk(g.Name)
		w.field("consumers").Integer(int64(g.ConsumerCount()))
		w.field("pending").Integer(int64(g.AllPending().Len()))
		describePosition(g, w)
	}
	return nil
}

// describePosition writes three fields of a group.
func describePosition(g *stream.Group, w *Reply) {
	w.field("last-delivered-id").streamID(g.LastDelivered)
	w.field("entries-read").integerIf(g.EntriesRead, g.EntriesRead != stream.UnknownCount)
	w.field("lag").integerIf(g.Lag())
}

// integerIf writes an integer if it is known, and null otherwise.
func (w *Reply) integerIf(n int64, known bool) {
	if known {
		w.Integer(n)
	} else {
		w.Null()
	}
}

func describeStream(s openStream, args [][]byte, w *Reply) error {
	options, limit := args[3:], 10
	switch n := len(options); {
	case n == 2, n > 3, n > 0 && !isWord(options[0], "full"), n == 3 && !isWord(options[1], "count"):
		return errSubcommandSyntax(args)
	case n == 3:
		count, ok := ParseInt(options[2])
		if !ok {
			return ErrInteger
		} else if count >= 0 {
			limit = cmp.Or(int(min(count, math.MaxInt)), math.MaxInt)
		}
	}
	full, nodes := len(options) > 0, int64(s.Nodes())
	if full {
		w.Map(9)
	} else {
		w.Map(10)
	}
	w.field("length").Integer(int64(s.Length))
	w.field("radix-tree-keys").Integer(nodes)
	w.field("radix-tree-nodes").Integer(nodes + 1)
	w.field("last-generated-id").streamID(s.Last)
	w.field("max-deleted-entry-id").streamID(s.MaxDeleted)
	w.field("entries-added").Integer(s.Added)
	w.field("recorded-first-entry-id").streamID(s.First)
	if full {
		w.field("entries").entries(s.Range(stream.ID{}, stream.MaxID, limit, false))
		groups := s.Groups()
		w.field("groups").Array(len(groups))
		for _, g := range groups {
			describeGroupFully(g, limit, w)
		}
		return nil
	}
	w.field("groups").Integer(int64(s.GroupCount()))
	for i, name := range []string{"first-entry", "last-entry"} {
		if end := s.Range(stream.ID{}, stream.MaxID, 1, i == 1); end.Len() > 0 {
			w.field(name).entry(end.At(0, nil))
		} else {
			w.field(name).Null()
		}
	}
	return nil
}

func describeGroupFully(g *stream.Group, limit int, w *Reply) {
	describePending := func(list stream.PendingList, withConsumer bool) {
		w.field("pel-count").Integer(int64(list.Len()))
		pending := list.Range(stream.ID{}, stream.MaxID, limit, nil)
		w.field("pending").Array(len(pending))
		for _, p := range pending {
			if withConsumer {
				w.Array(4)
				w.streamID(p.ID)
				w.Bulk(p.Consumer)
			} else {
				w.Array(3)
				w.streamID(p.ID)
			}
			w.Integer(p.Delivered)
			w.Integer(p.Deliveries)
		}
	}
	w.Map(7)
	w.field("name").Bulk(g.Name)
	describePosition(g, w)
	describePending(g.AllPending(), true)
	consumers := g.Consumers()
	w.field("consumers").Array(len(consumers))
	for _, c := range consumers {
		w.Map(5)
		w.field("name").Bulk(c.Name)
		w.field("seen-time").Integer(c.Seen)
		w.field("active-time").Integer(c.Active)
		describePending(g.PendingOf(c.Name), false)
	}
}
