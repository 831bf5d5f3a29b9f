package memcache

import (
	"errors"
	"strconv"
	"strings"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/item"
)

var classicCommands = []command{
	{name: "get", min: 1, read: readGet(false)},
	{name: "gets", min: 1, read: readGet(true)},
	{name: "gat", min: 1, read: readGat(false)},
	{name: "gats", min: 1, differs: "Changes the item's CAS value, and returns the new CAS value.", read: readGat(true)},
	{name: "set", min: 4, max: 5, data: 3, read: store(node.OpPut, node.Always, words{done: "STORED"})},
	{name: "add", min: 4, max: 5, data: 3, read: store(node.OpPut, node.IfAbsent, words{done: "STORED", exists: "NOT_STORED"})},
	{name: "replace", min: 4, max: 5, data: 3, read: store(node.OpPut, node.IfPresent, words{done: "STORED", missing: "NOT_STORED"})},
	{name: "append", min: 4, max: 5, data: 3, differs: "Does not clear an item's stale flag (`X`) or the flag that says that a client has won the right to recache the item (`Z`). The meta commands `md` and `mg` set those flags.", read: store(node.OpAppend, node.IfPresent, words{done: "STORED", missing: "NOT_STORED"})},
	{name: "prepend", min: 4, max: 5, data: 3, differs: "Does not clear an item's stale flag (`X`) or the flag that says that a client has won the right to recache the item (`Z`). The meta commands `md` and `mg` set those flags.", read: store(node.OpPrepend, node.IfPresent, words{done: "STORED", missing: "NOT_STORED"})},
	{name: "cas", min: 5, max: 6, data: 3, read: readCAS},
	{name: "delete", min: 1, max: 3, read: readDelete},
	{name: "incr", min: 2, max: 3, read: count(false)},
	{name: "decr", min: 2, max: 3, differs: "If the result has fewer digits than the old value, the stored value is not padded with spaces.", read: count(true)},
	{name: "touch", min: 2, max: 3, read: readTouch},
}

// words are what classic commands call their outcomes.
type words struct{ done, missing, exists string }

func sayOutcome(_ *session, q *request, out []byte) []byte {
	switch q.outcome() {
	case done:
		return line(out, q.words.done)
	case missing:
		return line(out, q.words.missing)
	case exists:
		return line(out, q.words.exists)
	case notNumber:
		return line(out, notNumeric)
	}
	return line(out, q.trouble())
}

func readGet(withCAS bool) reader {
	return func(s *session, args [][]byte, q *request) string {
		if !validKeys(args) {
			return badLine
		}
		s.readAll(s.keysToRead(args), withCAS, false, &s.door.counts.get)
		q.reply = sayEnd
		return ""
	}
}

func readGat(withCAS bool) reader {
	return func(s *session, args [][]byte, q *request) string {
		life, ok := readLifetime(args[0])
		keys := s.keysToRead(args[1:])
		switch {
		case !ok:
			return badLifetime
		case !validKeys(args[1:]):
			return badLine
		case life.Over(): // what is gone afterwards is still returned
			s.readAll(keys, withCAS, true, &s.door.counts.touch)
		default:
			for _, key := range keys {
				s.touch(key, life)
			}
			s.readAll(keys, withCAS, false, nil)
		}
		q.reply = sayEnd
		return ""
	}
}

// keysToRead returns the keys for which a command makes requests. One is enough to carry a refusal. With thousands, a
// refusal would take as much memory and time as the command, and clients that retry would starve all others.
func (s *session) keysToRead(keys [][]byte) [][]byte {
	if s.refused {
		return keys[:min(len(keys), 1)]
	}
	return keys
}

// readAll makes requests that read keys. If take is set, they also delete the keys.
func (s *session) readAll(keys [][]byte, withCAS, take bool, t *tally) {
	reply := sayValue
	if withCAS {
		reply = sayValueAndCAS
	}
	for _, key := range keys {
		q := request{op: node.Op{Kind: node.OpGet, Key: key}, name: key, tally: t, reply: reply}
		if take {
			q.edit = &item.Edit{Kind: item.Take}
		}
		s.add(&q, nil)
	}
}

// touch makes a request that gives a key a lifetime, before another one reads it.
func (s *session) touch(key []byte, life lifetime) {
	q := request{op: node.Op{Kind: node.OpTouch, Key: key}, tally: &s.door.counts.touch, reply: sayTouched}
	life.Expire(&q.op)
	s.add(&q, nil)
}

// sayTouched keeps what went wrong for the end of a gat. A key without a value is nothing wrong.
func sayTouched(s *session, q *request, out []byte) []byte {
	switch q.outcome() {
	case done:
		s.wrote = true
	case failed:
		s.noteTrouble(q.err)
	}
	return out
}

func sayValue(s *session, q *request, out []byte) []byte       { return s.value(q, out, false) }
func sayValueAndCAS(s *session, q *request, out []byte) []byte { return s.value(q, out, true) }

// value writes what a key has. Nothing is written if it has nothing; what went wrong, the end of all says.
func (s *session) value(q *request, out []byte, withCAS bool) []byte {
	if s.trouble != nil && q.err != nil && q.edit == nil { // classifying the errors of thousands of reads would be slow
		return out
	}
	switch q.outcome() {
	case missing:
		return out
	case failed:
		s.noteTrouble(q.err)
		return out
	}
	s.wrote = s.wrote || q.edit != nil
	out = append(append(out, "VALUE "...), q.name...)
	out = strconv.AppendUint(append(out, ' '), q.result.Flags&item.ClientFlags, 10)
	out = strconv.AppendInt(append(out, ' '), int64(len(q.result.Value)), 10)
	if withCAS {
		out = strconv.AppendUint(append(out, ' '), item.CAS(q.result.Version), 10)
	}
	out = append(append(out, "\r\n"...), q.result.Value...)
	return append(out, "\r\n"...)
}

// noteTrouble records the error for the end of a command. An unknown outcome must not turn into "nothing applied".
func (s *session) noteTrouble(err error) {
	if !errors.Is(s.trouble, node.ErrUnknown) {
		s.trouble = err
	}
}

// sayEnd ends values. If one of them could not be read, it says so instead: a client must not take it for missing.
func sayEnd(s *session, q *request, out []byte) []byte {
	troubled := s.trouble != nil
	s.endReads(q)
	if !troubled {
		return line(out, "END")
	}
	return line(out, q.trouble())
}

// endReads gives the last request of a get or gat the error of the whole command. A gat that has changed some key must not
// report that nothing was applied.
func (s *session) endReads(last *request) {
	if s.trouble != nil {
		last.err = s.trouble
	}
	if s.wrote && last.outcome() == failed && strings.HasSuffix(last.trouble(), nothingApplied) {
		last.err = node.ErrUnknown
	}
	s.trouble, s.wrote = nil, false
}

// store reads the commands that write a value.
func store(kind node.Kind, condition node.Condition, w words) reader {
	return func(s *session, args [][]byte, q *request) string {
		flags, ok := item.Unsigned(args[1])
		life, ok2 := readLifetime(args[2])
		if !ok || !ok2 || !validKeys(args[:1]) {
			return badLine
		}
		q.op = node.Op{Kind: kind, If: condition, Key: args[0]}
		if kind == node.OpPut {
			q.op.Flags = flags & item.ClientFlags
			life.Expire(&q.op)
		}
		q.tally, q.words, q.reply = &s.door.counts.set, &w, sayOutcome
		return ""
	}
}

var readWrite = store(node.OpPut, node.Always, words{done: "STORED", missing: "NOT_FOUND", exists: "EXISTS"})

func readCAS(s *session, args [][]byte, q *request) string {
	known, ok := item.Unsigned(args[4])
	if !ok {
		return badLine
	}
	trouble := readWrite(s, args, q)
	life, _ := readLifetime(args[2]) // readWrite has checked it
	q.edit, q.tally = &item.Edit{Kind: item.Store, CAS: &known, Flags: q.op.Flags, Life: &life}, &s.door.counts.cas
	return trouble
}

func readDelete(s *session, args [][]byte, q *request) string {
	more := len(args) - 1
	if q.quiet = q.quiet && more > 0; more > 0 { // a key can have that name
		zero := string(args[1]) == "0" // a delay, which ancient clients send
		if !(more == 1 && (zero || q.quiet) || more == 2 && zero && q.quiet) {
			return badLine + ".  Usage: delete <key> [noreply]"
		}
	}
	if !validKeys(args[:1]) {
		return badLine
	}
	q.op = node.Op{Kind: node.OpDelete, If: node.IfPresent, Key: args[0]}
	q.tally, q.words, q.reply = &s.door.counts.delete, &words{done: "DELETED", missing: "NOT_FOUND"}, sayOutcome
	return ""
}

func readTouch(s *session, args [][]byte, q *request) string {
	if !validKeys(args[:1]) {
		return badLine
	}
	life, ok := readLifetime(args[1])
	if !ok {
		return badLifetime
	}
	q.op = node.Op{Kind: node.OpTouch, Key: args[0]}
	life.Expire(&q.op)
	q.tally, q.words, q.reply = &s.door.counts.touch, &words{done: "TOUCHED", missing: "NOT_FOUND"}, sayOutcome
	return ""
}

// count reads incr and decr.
func count(down bool) reader {
	return func(s *session, args [][]byte, q *request) string {
		if !validKeys(args[:1]) {
			return badLine
		}
		by, ok := item.Unsigned(args[1])
		if !ok {
			return "CLIENT_ERROR invalid numeric delta argument"
		}
		q.op.Key, q.edit, q.increments = args[0], &item.Edit{Kind: item.Count, By: by, Down: down}, true
		q.tally, q.words, q.reply = &s.door.counts.incr, &words{missing: "NOT_FOUND"}, sayNumber
		if down {
			q.tally = &s.door.counts.decr
		}
		return ""
	}
}

func sayNumber(s *session, q *request, out []byte) []byte {
	if q.outcome() != done {
		return sayOutcome(s, q, out)
	}
	return append(append(out, q.result.Value...), "\r\n"...)
}

func validKeys(keys [][]byte) bool {
	for _, key := range keys {
		if len(key) > maxKey {
			return false
		}
	}
	return true
}
