package redis

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis/stream"
)

// StreamRead is a parsed XREAD or XREADGROUP.
//
// The command itself never waits. For BLOCK, the caller first applies [StreamRead.Check] to each key, which resolves
// "$". If the command then finds nothing, the caller applies [StreamRead.Resume] whenever a key may have changed.
type StreamRead struct {
	Keys, IDs [][]byte
	Grouped   bool // it is XREADGROUP
	Group     []byte
	Block     bool
	Timeout   time.Duration // 0 waits forever

	options  [][]byte // the arguments before the keys, including the command's name
	consumer []byte
	count    int // 0 means no limit
	noAck    bool
}

// blockedCount limits the entries for a client that has waited and has given no COUNT.
const blockedCount = 1000

func parseRead(args [][]byte) (*StreamRead, error)      { return parseStreamRead(args, false) }
func parseReadGroup(args [][]byte) (*StreamRead, error) { return parseStreamRead(args, true) }

func parseStreamRead(args [][]byte, grouped bool) (r *StreamRead, err error) {
	r = new(StreamRead)
	for rest := args[1:]; r.Keys == nil && err == nil; {
		switch n := len(rest); {
		case n > 1 && isWord(rest[0], "block"):
			r.Block = true
			r.Timeout, err = parseMillis(rest[1])
			rest = rest[2:]
		case n > 1 && isWord(rest[0], "count"):
			r.count, err = parseStreamCount(rest[1])
			rest = rest[2:]
		case n > 1 && isWord(rest[0], "streams"):
			if n%2 == 0 {
				err = errUnbalanced(grouped)
			}
			r.options, r.Keys, r.IDs = args[:len(args)-n+1], rest[1:1+n/2], rest[1+n/2:]
		case n > 2 && isWord(rest[0], "group"):
			r.Grouped, r.Group, r.consumer, rest = true, rest[1], rest[2], rest[3:]
			err = cmp.Or(onlyForGroups("GROUP", grouped), checkStreamName(r.consumer))
		case n > 0 && isWord(rest[0], "noack"):
			r.noAck, rest, err = true, rest[1:], onlyForGroups("NOACK", grouped)
		default:
			err = ErrSyntax
		}
	}
	if err == nil && grouped && !r.Grouped {
		err = Error("ERR Missing GROUP option for XREADGROUP")
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

func errUnbalanced(grouped bool) error {
	if grouped {
		return Error("ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.")
	}
	return Error("ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.")
}

func onlyForGroups(option Error, grouped bool) error {
	if grouped {
		return nil
	}
	return "ERR The " + option + " option is only supported by XREADGROUP. You called XREAD instead."
}

// parseMillis parses a timeout in milliseconds.
func parseMillis(arg []byte) (time.Duration, error) {
	switch ms, ok := ParseInt(arg); {
	case !ok:
		return 0, Error("ERR timeout is not an integer or out of range")
	case ms < 0:
		return 0, Error("ERR timeout is negative")
	case ms > int64(math.MaxInt64/time.Millisecond): // three centuries
		return 0, nil
	default:
		return time.Duration(ms) * time.Millisecond, nil
	}
}

// Args returns the command for the streams with indexes in [from, to).
func (r *StreamRead) Args(from, to int) [][]byte {
	return slices.Concat(r.options, r.Keys[from:to], r.IDs[from:to])
}

// streamRead is the ParseQuery of XREAD.
func streamRead(args [][]byte) ([][]byte, Query, error) {
	r, err := parseRead(args)
	if err != nil {
		return nil, nil, err
	}
	return r.Keys, r.run, nil
}

// streamReadGroup is the ParseTxn of XREADGROUP.
func streamReadGroup(args [][]byte) ([][]byte, Txn, error) {
	r, err := parseReadGroup(args)
	if err != nil {
		return nil, nil, err
	}
	return r.Keys, func(values []*Value, w *Reply) {
		if err := r.run(values, w); err != nil {
			w.Fail(err)
		}
	}, nil
}

// readPosition says where a read of one stream starts.
type readPosition struct {
	s       openStream
	g       *stream.Group // nil for XREAD
	after   stream.ID
	history bool // the consumer reads its pending entries again
}

// locate checks the key and the ID of the stream with index i.
func (r *StreamRead) locate(v *Value, i int) (at readPosition, err error) {
	if at.s, err = v.stream(); err != nil {
		return at, err
	}
	if r.Grouped {
		if at.g = at.s.Group(r.Group); at.g == nil {
			return at, errNoKeyOrGroup(r.Keys[i], r.Group) + " in XREADGROUP with GROUP option"
		}
	}
	switch id := string(r.IDs[i]); {
	case id == "$" && r.Grouped:
		err = Error("ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.")
	case id == "$":
		at.after = at.s.Last
	case id == ">" && r.Grouped:
		at.after = at.g.LastDelivered
	case id == ">":
		err = Error("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
	default:
		at.after, err = parseStreamID(r.IDs[i])
		at.history = r.Grouped
	}
	return at, err
}

// readResult is what a read has found in one stream.
type readResult struct {
	key     []byte
	fresh   stream.Entries
	history []stream.Entry
}

// run executes the command without waiting.
func (r *StreamRead) run(values []*Value, w *Reply) error {
	for i := 1; i < len(values); i++ { // an error must precede all changes
		if _, err := r.locate(values[i-1], i-1); err != nil {
			return err
		} else if _, err = r.locate(values[i], i); err != nil {
			return err
		}
	}
	var results []readResult
	for i, v := range values {
		at, err := r.locate(v, i) // again, because a key may be named twice
		if err != nil {
			return err
		}
		if r.Grouped {
			at.s.see(at.g, r.consumer)
		}
		if result, ok := r.read(at, r.Keys[i], cmp.Or(r.count, math.MaxInt)); ok {
			results = append(results, result)
		}
	}
	w.readResults(results)
	return nil
}

// read reads one stream, and reports whether the stream belongs in the reply.
func (r *StreamRead) read(at readPosition, key []byte, limit int) (result readResult, ok bool) {
	result.key = key
	first, ok := at.after.Next()
	switch {
	case at.history:
		if ok {
			result.history = r.redeliver(at, first, limit)
		}
		return result, true
	case ok:
		result.fresh = at.s.Range(first, stream.MaxID, limit, false)
	}
	if result.fresh.Len() > 0 && at.g != nil {
		r.deliver(at, result.fresh)
	}
	return result, result.fresh.Len() > 0
}

// deliver gives new entries to the consumer.
func (r *StreamRead) deliver(at readPosition, entries stream.Entries) {
	if r.noAck {
		at.s.see(at.g, r.consumer)
	} else {
		at.s.activate(at.g, r.consumer)
	}
	at.g.Advance(entries)
	for i := 0; i < entries.Len() && !r.noAck; i++ {
		at.g.SetPending(stream.Pending{ID: entries.ID(i), Consumer: r.consumer, Delivered: at.s.v.now, Deliveries: 1})
	}
	at.s.commit()
}

// redeliver returns the consumer's pending entries. Those that were deleted from the stream have no fields.
func (r *StreamRead) redeliver(at readPosition, first stream.ID, limit int) (entries []stream.Entry) {
	pending := at.g.PendingOf(r.consumer).Range(first, stream.MaxID, limit, nil)
	at.s.Prefetch(pendingIDs(pending))
	for _, p := range pending {
		e, exists := at.s.Entry(p.ID)
		if entries = append(entries, e); exists {
			p.Delivered, p.Deliveries = at.s.v.now, p.Deliveries+1
			at.g.SetPending(p)
			at.s.commit()
		}
	}
	return entries
}

// Streams starts the reply to a [StreamRead] that has found entries in n streams.
func (w *Reply) Streams(n int) {
	switch {
	case n == 0:
		w.NullArray()
	case w.RESP3:
		w.Map(n)
	default:
		w.Array(n)
	}
}

func (w *Reply) readResults(results []readResult) {
	w.Streams(len(results))
	for _, result := range results {
		if !w.RESP3 {
			w.Array(2)
		}
		if w.Bulk(result.key); result.history == nil {
			w.entries(result.fresh)
			continue
		}
		w.Array(len(result.history))
		for _, e := range result.history {
			w.entry(e)
		}
	}
}

// Check is a [Change] of the first key that changes nothing. It replies with the error that the command would get, or
// else with a simple string: the ID after which the command would read.
func (r *StreamRead) Check(v *Value, w *Reply) {
	if at, err := r.locate(v, 0); err != nil {
		w.Fail(err)
	} else {
		w.Status(at.after.String())
	}
}

// Resume is a [Change] of the first key for a client that is blocked. It writes no reply if the client must keep
// waiting. XREAD outlasts the deletion of its key, but XREADGROUP fails, because the group is gone.
func (r *StreamRead) Resume(v *Value, w *Reply) {
	exempting([]*Value{v}, func() { r.resume(v, w) })
}

func (r *StreamRead) resume(v *Value, w *Reply) {
	switch at, err := r.locate(v, 0); {
	case err == nil:
		if result, ok := r.read(at, r.Keys[0], cmp.Or(r.count, blockedCount)); ok {
			w.readResults([]readResult{result})
		}
	case r.Grouped:
		w.Fail(err)
	}
}
