package format

import (
	"bufio"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/cli"
)

// Entry is what a file has at one place: a pair, or why there is none to store.
type Entry struct {
	Number int64 // grows from entry to entry, so that a checkpoint can name one; where lines are entries, that of the line
	Line   int64 // on which it begins; 0 in files whose lines mean nothing
	Pair
	Err     error    // it cannot be read; what follows can
	Skip    bool     // nothing of it is to be stored
	LeftOut []string // what the ring has no place for, in words that can be counted
}

// Position says where an entry is, for people.
func (e *Entry) Position() string {
	if e.Line > 0 {
		return fmt.Sprintf("line %d", e.Line)
	}
	return fmt.Sprintf("entry %d", e.Number)
}

// inputFormat is one of the shapes in which pairs are brought. Some formats have several.
type inputFormat struct {
	name Name
	raw  bool // its values may be any bytes; the others are text, in any encoding that tells what it is
	// is recognizes a file by its beginning.
	is func(head []byte) bool
	// read gives emit one entry after the other. It returns nil at the end of the file, why it cannot go on, or what emit
	// has returned.
	read func(in *bufio.Reader, o readOptions, emit func(Entry) error) error
}

// readOptions are what reading depends on besides the file.
type readOptions struct {
	maxBytes    int          // that an entry may have, about: what is longer is over the limits of the ring
	collection  int          // bytes that a collection may have
	now         time.Time    // from which a time to live counts
	keysOnly    bool         // values may be missing
	guessed     bool         // nobody has said that the file is of this format
	completeLog bool         // an append-only file of Redis begins with its beginning
	warn        func(string) // told of what may have been meant otherwise
}

// maxEntryBytes is the longest that a pair of so many bytes can be written: in JSON a byte becomes six at worst.
func maxEntryBytes(pair int) int { return 6*pair + 4096 }

// collectionBytes is maxBytes of an entry that has a collection.
func (o *readOptions) collectionBytes() int { return max(o.maxBytes, maxEntryBytes(o.collection)) }

// inputFormats are in the order in which they are tried: a file goes to the first one that recognizes it.
var inputFormats = []inputFormat{
	{Redis, true, isRESP, readRESP},
	{Memcached, true, isMemcached, readMemcached},
	{Keys, true, neverDetected, readKeys},
	{Etcd, false, isEtcd, readEtcd},
	{Consul, false, isConsul, readConsul},
	{Redis, false, isRedisJSON, readRedisJSON},
	{JSON, false, isJSONDocument, readJSONDocument},
	{JSON, false, isJSONLines, readJSONLines},
	{Redis, false, isRedisCommands, readRedisCommands},
	{Redis, false, isRESP, readRESP},               // as PowerShell and editors save it
	{Memcached, false, isMemcached, readMemcached}, // and so
	{TSV, false, isTSV, readTSV},
	{CSV, false, isCSV, readCSV},
}

// neverDetected is for a format that has to be named.
func neverDetected([]byte) bool { return false }

// QuoteKey shows a key in a Message: quoted, and cut where it is longer than anyone reads.
func QuoteKey(key []byte) string {
	const most = 64
	if len(key) <= most {
		return fmt.Sprintf("%q", key)
	}
	return fmt.Sprintf("%q... (%s bytes)", key[:most], cli.GroupDigits(int64(len(key))))
}

// MaxCollection is how many bytes of elements a hash, list, set or sorted set may have that is read or written whole.
// In a ring it can have more.
const MaxCollection = 256 << 20
