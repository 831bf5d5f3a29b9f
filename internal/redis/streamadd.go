package redis

import (
	"bytes"
	"math"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/stream"
)

// This file has the commands that add and remove stream entries.

// defaultTrimNodes limits an approximate trim without LIMIT to the entries of this many full nodes.
const defaultTrimNodes = 100

const trimDiffers = "ignores `LIMIT` after `=`, because Redis replicates approximate trims in that form"

// trimOptions holds the options of XADD and XTRIM.
type trimOptions struct {
	stream.Trim
	trims, limited bool
	exact          bool // the threshold has the sign =
	noCreate       bool // NOMKSTREAM
}

// parse consumes options, and returns the arguments from the first one that is not an option.
func (o *trimOptions) parse(args [][]byte, adding bool) (rest [][]byte, err error) {
	for len(args) > 0 && err == nil {
		switch word, more := args[0], len(args) > 1; {
		case more && (isWord(word, "maxlen") || isWord(word, "minid")):
			args, err = o.parseThreshold(isWord(word, "minid"), args[1:])
		case more && isWord(word, "limit"):
			o.limited = true
			o.Limit, err = parseTrimNumber("LIMIT", args[1])
			args = args[2:]
		case adding && isWord(word, "nomkstream"):
			o.noCreate, args = true, args[1:]
		default:
			return args, nil
		}
	}
	return args, err
}

func (o *trimOptions) parseThreshold(byID bool, args [][]byte) (rest [][]byte, err error) {
	if o.trims {
		return nil, ErrSyntax + ", MAXLEN and MINID options at the same time are not compatible"
	}
	o.trims, o.ByID = true, byID
	if sign := string(args[0]); len(args) > 1 && (sign == "~" || sign == "=") {
		o.Approximate, o.exact, args = sign == "~", sign == "=", args[1:]
	}
	if byID {
		o.MinID, err = parseStreamID(args[0])
	} else {
		o.MaxLen, err = parseTrimNumber("MAXLEN", args[0])
	}
	return args[1:], err
}

func parseTrimNumber(option Error, arg []byte) (int64, error) {
	n, ok := ParseInt(arg)
	switch {
	case !ok:
		return 0, ErrInteger
	case n < 0:
		return 0, "ERR The " + option + " argument must be >= 0."
	}
	return n, nil
}

// finish checks the combination of options.
func (o *trimOptions) finish(adding bool) error {
	switch {
	case o.Limit > 0 && !o.trims:
		return ErrSyntax + ", LIMIT cannot be used without specifying a trimming strategy"
	case !adding && !o.trims:
		return ErrSyntax + ", XTRIM must be called with a trimming strategy"
	case o.exact:
		// Deviation: Redis accepts LIMIT with = only from its master, and then ignores it. It replicates an approximate trim
		// in that form, and migration tools forward the command as ordinary clients.
		o.Limit = 0
	case o.limited && !o.Approximate:
		return ErrSyntax + ", LIMIT cannot be used without the special ~ option"
	}
	return nil
}

// apply trims the stream, and returns the number of removed entries.
func (o *trimOptions) apply(s openStream) int {
	t := o.Trim
	if t.Approximate && !o.limited {
		t.Limit = defaultTrimNodes * int64(s.EntriesPerNode())
	}
	return s.Trim(t)
}

// newID is the ID argument of XADD.
type newID struct {
	stream.ID
	autoMs, autoSeq bool
}

func parseNewID(arg []byte) (id newID, err error) {
	if string(arg) == "*" {
		return newID{autoMs: true, autoSeq: true}, nil
	}
	if ms, ok := bytes.CutSuffix(arg, []byte("-*")); ok && !bytes.Contains(ms, []byte("-")) {
		arg, id.autoSeq = ms, true
	}
	id.ID, err = parseStreamID(arg)
	return id, err
}

// after returns the ID of an entry that follows last. A generated ID depends on the clock only if the clock is ahead of
// last, so IDs increase even if a new owner's clock is behind.
func (n newID) after(last stream.ID, now int64) (stream.ID, error) {
	next, ok := last.Next()
	switch id := n.ID; {
	case !ok:
		return id, Error("ERR The stream has exhausted the last possible ID, unable to add more items")
	case n.autoMs && now > 0 && uint64(now) > last.Ms:
		return stream.ID{Ms: uint64(now)}, nil
	case n.autoMs, n.autoSeq && id.Ms == last.Ms && last.Seq < math.MaxUint64:
		return next, nil
	case last.Less(id):
		return id, nil
	}
	return last, Error("ERR The ID specified in XADD is equal or smaller than the target stream top item")
}

// streamAdd parses XADD.
func streamAdd(args [][]byte) (Change, error) {
	var o trimOptions
	var wanted newID
	rest, err := o.parse(args[1:], true)
	if err == nil && len(rest) > 0 {
		wanted, err = parseNewID(rest[0])
	}
	if err == nil {
		err = o.finish(true)
	}
	switch {
	case err != nil:
		return nil, err
	case len(rest) < 3 || len(rest)%2 == 0:
		return nil, WrongArity("xadd")
	case wanted == newID{}:
		return nil, Error("ERR The ID specified in XADD must be greater than 0-0")
	}
	return onStream(func(s openStream, w *Reply) error {
		if o.noCreate && !s.v.found {
			w.Null()
			return nil
		}
		id, err := wanted.after(s.Last, s.v.now)
		if err == nil {
			err = s.allowCreation()
		}
		if err != nil {
			return err
		}
		trimmed := 0
		if s.Add(stream.Entry{ID: id, Fields: rest[1:]}); o.trims {
			trimmed = o.apply(s)
		}
		s.commit()
		s.v.notify(feed.XAdd)
		if trimmed > 0 {
			s.v.notify(feed.XTrim)
		}
		w.streamID(id)
		return nil
	}), nil
}

// streamTrim parses XTRIM.
func streamTrim(args [][]byte) (Change, error) {
	var o trimOptions
	if rest, err := o.parse(args[1:], false); err != nil {
		return nil, err
	} else if len(rest) > 0 {
		return nil, ErrSyntax
	}
	return onStream(func(s openStream, w *Reply) error {
		s.replyRemoved(w, o.apply(s), feed.XTrim)
		return nil
	}), o.finish(false)
}

// replyRemoved ends a command that has removed n entries from the stream.
func (s openStream) replyRemoved(w *Reply, n int, event feed.Event) {
	if w.Integer(int64(n)); n > 0 {
		s.commit()
		s.v.notify(event)
	}
}

// streamDelete parses XDEL.
func streamDelete(args [][]byte) (Change, error) {
	return onStream(func(s openStream, w *Reply) error {
		ids, err := parseStreamIDs(args[1:])
		if err != nil && s.v.found {
			return err
		}
		s.replyRemoved(w, s.Delete(ids), feed.XDel)
		return nil
	}), nil
}

// streamSetID parses XSETID.
func streamSetID(args [][]byte) (Change, error) {
	added, maxDeleted := int64(-1), stream.ID{}
	last, err := parseStreamID(args[1])
	for rest := args[2:]; len(rest) > 0 && err == nil; rest = rest[2:] {
		switch ok := len(rest) > 1; {
		case ok && isWord(rest[0], "entriesadded"):
			if added, ok = ParseInt(rest[1]); !ok {
				err = ErrInteger
			} else if added < 0 {
				err = Error("ERR entries_added must be positive")
			}
		case ok && isWord(rest[0], "maxdeletedid"):
			if maxDeleted, err = parseStreamID(rest[1]); err == nil && last.Less(maxDeleted) {
				err = Error("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
			}
		default:
			return nil, ErrSyntax
		}
	}
	return onStream(func(s openStream, w *Reply) error {
		switch newest := s.Range(stream.ID{}, stream.MaxID, 1, true); {
		case !s.v.found:
			return ErrNoKey
		case last.Less(s.MaxDeleted):
			return Error("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
		case newest.Len() > 0 && last.Less(newest.ID(0)):
			return Error("ERR The ID specified in XSETID is smaller than the target stream top item")
		case added >= 0 && added < int64(s.Length):
			return Error("ERR The entries_added specified in XSETID is smaller than the target stream length")
		}
		next := s.Counters
		if added >= 0 {
			next.Added = added
		}
		if !maxDeleted.IsZero() {
			next.MaxDeleted = maxDeleted
		}
		s.SetCounters(last, next.Added, next.MaxDeleted)
		s.commit()
		s.v.notify(feed.XSetID)
		w.OK()
		return nil
	}), err
}
