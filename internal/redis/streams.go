package redis

import (
	"math"
	"strings"

	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

const (
	streamTrimSyntax = "MAXLEN|MINID [=|~] threshold [LIMIT count]"
	streamsSyntax    = "STREAMS key [key ...] id [id ...]"
)

var streamCommands = []Command{
	{
		Name: "xadd", Syntax: "key [NOMKSTREAM] [" + streamTrimSyntax + "] id field value [field value ...]", Arity: -5,
		Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamAdd,
		Differs: trimDiffers,
	},
	{
		Name: "xtrim", Syntax: "key " + streamTrimSyntax, Arity: -4, Flags: Write, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamTrim,
		Differs: trimDiffers,
	},
	{Name: "xdel", Syntax: "key id [id ...]", Arity: -3, Flags: Write | Fast, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamDelete},
	{
		Name: "xsetid", Syntax: "key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]", Arity: -3,
		Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamSetID,
	},
	{Name: "xlen", Syntax: "key", Arity: 2, Flags: ReadOnly | Fast, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: always(onStream(streamLength))},
	{Name: "xrange", Syntax: "key start end [COUNT count]", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamRange(false)},
	{Name: "xrevrange", Syntax: "key end start [COUNT count]", Arity: -4, Flags: ReadOnly, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamRange(true)},
	{
		Name: "xread", Syntax: "[COUNT count] [BLOCK milliseconds] " + streamsSyntax, Arity: -4, Flags: ReadOnly | Blocks | MovableKeys,
		Group: "stream", Since: "5.0.0", Differs: NotAtomicAcrossTags, ParseStreamRead: parseRead, ParseQuery: streamRead,
	},
	{
		Name: "xreadgroup", Syntax: "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] " + streamsSyntax, Arity: -7,
		Flags: Write | Blocks | MovableKeys, Group: "stream", Since: "5.0.0", ParseStreamRead: parseReadGroup, ParseTxn: streamReadGroup,
		Differs: NotAtomicAcrossTags + "; inside `MULTI`, " + NeedsOneTag,
	},
	{Name: "xgroup", Arity: -2, Group: "stream", Since: "5.0.0", Sub: groupCommands},
	{Name: "xinfo", Arity: -2, Group: "stream", Since: "5.0.0", Sub: streamInfoCommands},
	{Name: "xack", Syntax: "key group id [id ...]", Arity: -4, Flags: Write | Fast, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamAck},
	{
		Name: "xpending", Syntax: "key group [[IDLE min-idle-time] start end count [consumer]]", Arity: -3, Flags: ReadOnly, Keys: oneKey,
		Group: "stream", Since: "5.0.0", ParseKey: streamPending,
	},
	{
		Name: "xclaim", Arity: -6, Flags: Write | Fast, Keys: oneKey, Group: "stream", Since: "5.0.0", ParseKey: streamClaim,
		Syntax: "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]",
	},
	{
		Name: "xautoclaim", Syntax: "key group consumer min-idle-time start [COUNT count] [JUSTID]", Arity: -6, Flags: Write | Fast, Keys: oneKey,
		Group: "stream", Since: "6.2.0", ParseKey: streamAutoClaim,
	},
}

const errStreamID Error = "ERR Invalid stream ID specified as stream command argument"

// openStream is the stream at a key. If the key does not exist, the stream is empty.
type openStream struct {
	*stream.Stream
	v      *Value
	commit func() // must be called after a change
}

// stream opens the value as a stream.
func (v *Value) stream() (openStream, error) {
	c, err := v.collection(node.Stream)
	if err != nil {
		return openStream{}, err
	}
	s, ok := stream.Open(c)
	if !ok {
		return openStream{}, ErrWrongType
	}
	s.NodeEntries = v.streamNodeEntries
	return openStream{s, v, func() { v.commit(node.Stream, c) }}, nil
}

// SetStreamNodeEntries sets stream-node-max-entries for the next commands on the value. 0 means the default.
func (v *Value) SetStreamNodeEntries(n int) { v.streamNodeEntries = n }

// allowCreation fails if the stream does not exist and may not be created yet.
func (s openStream) allowCreation() error {
	if allow := s.v.backing.AllowStreams; !s.v.found && allow != nil {
		return allow()
	}
	return nil
}

// onStream returns a change that opens a stream. If do returns an error, it has written and changed nothing, and the
// error is the reply. Redis checks some arguments only after it has found the key, so do may have parsing left to do.
func onStream(do func(s openStream, w *Reply) error) Change {
	return func(v *Value, w *Reply) {
		s, err := v.stream()
		if err == nil {
			err = do(s, w)
		}
		if err != nil {
			w.Fail(err)
		}
	}
}

// isWord reports whether an argument is that keyword, in any case.
func isWord(arg []byte, word string) bool { return strings.EqualFold(word, string(arg)) }

// parseStreamID parses an ID whose sequence number defaults to 0.
func parseStreamID(arg []byte) (stream.ID, error) {
	id, ok := stream.ParseID(arg, 0)
	if !ok {
		return id, errStreamID
	}
	return id, nil
}

func parseStreamIDs(args [][]byte) (ids []stream.ID, err error) {
	ids = make([]stream.ID, len(args))
	for i := 0; i < len(args) && err == nil; i++ {
		ids[i], err = parseStreamID(args[i])
	}
	return ids, err
}

// parseStreamBound parses an ID, "-" or "+". The sequence number defaults to seq.
func parseStreamBound(arg []byte, seq uint64) (stream.ID, error) {
	switch id, ok := stream.ParseID(arg, seq); {
	case ok:
		return id, nil
	case string(arg) == "-":
		return stream.ID{}, nil
	case string(arg) == "+":
		return stream.MaxID, nil
	}
	return stream.ID{}, errStreamID
}

// parseIntervalEnd parses one end of an interval of IDs, which "(" makes exclusive, and returns the inclusive bound.
func parseIntervalEnd(arg []byte, upper bool) (stream.ID, error) {
	seq, step, name := uint64(0), stream.ID.Next, Error("start")
	if upper {
		seq, step, name = math.MaxUint64, stream.ID.Prev, "end"
	}
	if len(arg) < 2 || arg[0] != '(' {
		return parseStreamBound(arg, seq)
	}
	id, ok := stream.ParseID(arg[1:], seq)
	if !ok {
		return id, errStreamID
	}
	if id, ok = step(id); !ok {
		return id, "ERR invalid " + name + " ID for the interval"
	}
	return id, nil
}

func parseInterval(start, end []byte) (first, last stream.ID, err error) {
	if first, err = parseIntervalEnd(start, false); err == nil {
		last, err = parseIntervalEnd(end, true)
	}
	return first, last, err
}

// parseStreamCount parses a count. A negative one counts as 0.
func parseStreamCount(arg []byte) (int, error) {
	n, ok := ParseInt(arg)
	if !ok {
		return 0, ErrInteger
	}
	return int(min(max(n, 0), math.MaxInt)), nil
}

func (w *Reply) streamID(id stream.ID) {
	var buf [41]byte
	w.Bulk(id.Append(buf[:0]))
}

// entry writes an entry. One without fields has been deleted.
func (w *Reply) entry(e stream.Entry) {
	w.Array(2)
	if w.streamID(e.ID); len(e.Fields) == 0 {
		w.NullArray()
	} else {
		w.Bulks(e.Fields)
	}
}

func (w *Reply) entries(list stream.Entries) {
	w.Array(list.Len())
	var e stream.Entry
	for i := range list.Len() {
		e = list.At(i, e.Fields)
		w.entry(e)
	}
}

func streamLength(s openStream, w *Reply) error {
	w.Integer(int64(s.Length))
	return nil
}

// streamRange returns the ParseKey of XRANGE or XREVRANGE.
func streamRange(reverse bool) func([][]byte) (Change, error) {
	return func(args [][]byte) (Change, error) {
		start, end, count := args[1], args[2], math.MaxInt
		if reverse {
			start, end = end, start
		}
		first, last, err := parseInterval(start, end)
		for rest := args[3:]; len(rest) > 0 && err == nil; rest = rest[2:] {
			if len(rest) < 2 || !isWord(rest[0], "count") {
				return nil, ErrSyntax
			}
			count, err = parseStreamCount(rest[1])
		}
		return onStream(func(s openStream, w *Reply) error {
			if count == 0 && s.v.found {
				w.NullArray()
			} else {
				w.entries(s.Range(first, last, count, reverse))
			}
			return nil
		}), err
	}
}
