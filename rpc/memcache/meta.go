package memcache

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/item"
)

// metaCommands have flags of one letter behind the key, some with a value right behind the letter.
var metaCommands = []command{
	{name: "mg", min: 1, differs: "Chord does not track reads. The flag `h` (was the item hit before) therefore always returns 0, and the flag `l` (last access) returns the time since the last write. The flag `E` (set the CAS value) is rejected.", read: readMeta(1, metaGet)},
	{name: "ms", min: 1, data: 1, differs: "The flag `E` (set the CAS value) is rejected, because Chord assigns all CAS values itself.", read: readMeta(2, metaSet)},
	{name: "md", min: 1, differs: "The flag `E` (set the CAS value) is rejected, because Chord assigns all CAS values itself.", read: vaguely(readMeta(1, metaDelete))},
	{name: "ma", min: 1, differs: "The flag `E` (set the CAS value) is rejected, because Chord assigns all CAS values itself.", read: vaguely(readMeta(1, metaCount))},
	{name: "me", differs: "Chord does not track reads, so the field `la` (last access) is the time since the last write.", read: readDebug},
}

const (
	maxMetaArgs = 18
	maxOpaque   = 32 // bytes, with its letter
)

// What is wrong with flags.
const (
	badToken      = "CLIENT_ERROR bad token in command line format"
	opaqueTooLong = "CLIENT_ERROR opaque token too long"
)

// meta is what the flags of a meta command say. A pointer is nil if its flag is not there.
type meta struct {
	flags  [][]byte // as the client wrote them, valid until Serve returns
	binary bool     // the key came as base64, and goes back so
	value  bool     // return it
	quiet  bool     // do not reply what was to be expected
	stale  bool     // mark what is there as out of date
	empty  bool     // leave no bytes of it
	mode   byte     // 0: the usual one

	known   *uint64   // CAS number
	life    *lifetime // what the value gets
	born    *lifetime // what it gets if there was none, and one is to be made
	final   bool      // life is what that one gets in the end, since it was said last
	soon    *lifetime // who reads the value when it has less left than this is to replace it
	renewed bool      // that is of the new lifetime
	client  uint64    // flags
	by      uint64
	initial uint64

	before time.Duration // how long the value was to stay before the command changed that, 0 for ever
	made   bool          // there was no value before
	won    bool          // this client is to replace the value
}

// parse reads the flags of a meta command. It returns what is wrong with them.
func (m *meta) parse(args [][]byte) (trouble string) {
	m.flags, m.by = args, 1
	var seen [128]bool
	for _, arg := range args {
		letter, value := arg[0], arg[1:]
		if letter >= 127 || seen[letter] {
			return "CLIENT_ERROR duplicate flag"
		}
		seen[letter] = true
		ok, wrong := true, badToken
		switch letter {
		case 'k', 's', 't', 'c', 'f', 'h', 'l', 'u', 'P', 'L':
		case 'b':
			m.binary = true
		case 'v':
			m.value = true
		case 'q':
			m.quiet = true
		case 'I':
			m.stale = true
		case 'x':
			m.empty = true
		case 'O':
			ok, wrong = len(arg) <= maxOpaque, opaqueTooLong
		case 'M':
			if ok, wrong = len(value) == 1, "CLIENT_ERROR incorrect length for M token"; ok {
				m.mode = value[0]
			}
		case 'F':
			m.client, ok = item.Unsigned(value)
			m.client, wrong = m.client&item.ClientFlags, badLine
		case 'C':
			m.known, ok = pointer(item.Unsigned(value))
		case 'T':
			m.life, ok = pointer(readLifetime(value))
			m.final = m.born != nil
		case 'N':
			m.born, ok = pointer(readLifetime(value))
		case 'R':
			m.soon, ok = pointer(readLifetime(value))
			m.renewed = m.life != nil
		case 'J':
			m.initial, ok = item.Unsigned(value)
			wrong = "CLIENT_ERROR invalid numeric initial value"
		case 'D':
			m.by, ok = item.Unsigned(value)
			wrong = "CLIENT_ERROR invalid numeric delta value"
		default: // E too: the owner of a key numbers its versions
			return "CLIENT_ERROR invalid flag"
		}
		if !ok && (wrong != opaqueTooLong || trouble == "") { // memcached looks at opaque tokens last
			trouble = wrong
		}
	}
	return trouble
}

// first returns the lifetime of a value that is made because there was none, or nil if none is to be made.
func (m *meta) first() *lifetime {
	if m.final {
		return m.life
	}
	return m.born
}

func pointer[T any](v T, ok bool) (*T, bool) { return &v, ok }

// readMeta reads a meta command, whose flags begin at an argument. make makes its request, which has the key already.
func readMeta(from int, make func(s *session, q *request) (trouble string)) reader {
	return func(s *session, args [][]byte, q *request) string {
		switch {
		case len(args) > maxMetaArgs:
			return "CLIENT_ERROR options flags are too long"
		case len(args[0]) > maxKey:
			return badLine
		}
		q.name, q.op.Key, q.meta = args[0], args[0], new(meta)
		if trouble := q.meta.parse(slices.Clone(args[from:])); trouble != "" {
			return trouble
		}
		if q.meta.binary && !decodeKey(q) {
			return "CLIENT_ERROR error decoding key"
		}
		return make(s, q)
	}
}

func decodeKey(q *request) bool {
	key, err := base64.StdEncoding.AppendDecode(nil, q.name)
	q.op.Key = key
	return err == nil && len(key) > 0
}

// vaguely is for the commands that say less about a bad flag.
func vaguely(read reader) reader {
	return func(s *session, args [][]byte, q *request) string {
		switch trouble := read(s, args, q); trouble {
		case "", badLine, opaqueTooLong, badCountMode:
			return trouble
		default:
			return "CLIENT_ERROR invalid or duplicate flag"
		}
	}
}

// appendFlags writes the answers to those flags that are among letters, in the order in which they were asked.
func (q *request) appendFlags(out []byte, letters string) []byte {
	m, r := q.meta, &q.result
	left := m.before
	if q.edit == nil {
		left = r.Left
	}
	for _, flag := range m.flags {
		letter := flag[0]
		switch { // what comes behind a lifetime sees its effect
		case letter == 'T':
			left = m.life.Left()
		case letter == 'N' && m.made:
			left = m.born.Left()
		}
		if strings.IndexByte(letters, letter) < 0 {
			continue
		}
		out = append(out, ' ', letter)
		switch letter {
		case 'O':
			out = append(out, flag[1:]...)
		case 'k':
			if out = append(out, q.name...); m.binary {
				out = append(out, " b"...)
			}
		case 'c':
			out = strconv.AppendUint(out, item.CAS(r.Version), 10)
		case 's':
			out = strconv.AppendInt(out, int64(q.size()), 10)
		case 'f':
			out = strconv.AppendUint(out, r.Flags&item.ClientFlags, 10)
		case 't':
			out = strconv.AppendInt(out, item.Seconds(left), 10)
		case 'l':
			out = strconv.AppendInt(out, age(r), 10)
		case 'h':
			out = append(out, '0')
		}
	}
	return out
}

// size returns the bytes of the value that is there afterwards.
func (q *request) size() int {
	switch {
	case q.err != nil:
		return len(q.op.Value)
	case q.edit != nil || q.op.Kind == node.OpGet:
		return q.result.Size
	case q.op.Kind == node.OpPut:
		return len(q.op.Value)
	}
	return int(q.result.Number)
}

// age returns the seconds since a value was written.
func age(r *node.Result) int64 { return max(time.Now().UnixMilli()-r.Version.Millis(), 0) / 1000 }
