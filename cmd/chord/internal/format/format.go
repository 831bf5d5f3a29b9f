package format

import (
	"bufio"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/redis/rdb"
)

// Entry is one item of an input: a pair to store, or the reason why there is none.
type Entry struct {
	Number int64 // increases, so that a checkpoint can refer to it; the line number in line-based formats
	Line   int64 // where the entry starts; 0 if the format has no lines
	Pair
	Large   *LargeCollection // takes the place of Value; only a snapshot has such entries
	Err     error            // this entry is malformed, but reading can continue
	Skip    bool             // there is nothing to store
	LeftOut []string         // labels of the data that a ring cannot store; see DescribeLeftOut

	Unterminated bool // the input ends in this line, without a newline
}

// Position returns the entry's location for messages, such as "line 7" or "entry 3".
func (e *Entry) Position() string {
	if e.Line > 0 {
		return fmt.Sprintf("line %d", e.Line)
	}
	return fmt.Sprintf("entry %d", e.Number)
}

// inputFormat is one variant of a format. Some formats have several.
type inputFormat struct {
	name      Name
	raw       bool // its values may be any bytes; the others are text, in any encoding that tells what it is
	lineBased bool // see Reader.LineBased
	// is recognizes the variant from the start of the input.
	is func(head []byte) bool
	// read calls emit for every entry, as Reader.Each does.
	read func(in *bufio.Reader, o readOptions, emit func(Entry) error) error
}

// readOptions are the Options with their defaults and derived limits.
type readOptions struct {
	maxBytes     int // that an entry may have, about: what is longer is over the limits of the ring
	pairBytes    int // Options.MaxPairBytes
	survey       *Survey
	checkOnly    bool
	collection   int          // bytes that a collection may have
	now          time.Time    // from which a time to live counts
	keysOnly     bool         // values may be missing
	guessed      bool         // nobody has said that the file is of this format
	completeLog  bool         // an append-only file of Redis begins with its beginning
	appendOnly   bool         // the input may end in the middle of a command or transaction
	snapshotOnly bool         // data other than commands may follow the snapshot
	file         *File        // may be nil
	warn         func(string) // told of what may have been meant otherwise
}

// maxEntryBytes returns the longest encoding of a pair of this size. In JSON, one byte can take six.
func maxEntryBytes(pair int) int { return 6*pair + 4096 }

// collectionBytes is maxBytes of an entry that has a collection.
func (o *readOptions) collectionBytes() int { return max(o.maxBytes, maxEntryBytes(o.collection)) }

// inputFormats are in detection order: the first variant that recognizes an input reads it.
var inputFormats = []inputFormat{
	{name: RDB, raw: true, is: rdb.Detect, read: readSnapshot},
	{name: Redis, raw: true, is: isRESP, read: readRESP},
	{name: Memcached, raw: true, is: isMemcached, read: readMemcached},
	{name: Keys, raw: true, lineBased: true, is: neverDetected, read: readKeys},
	{name: Etcd, is: isEtcd, read: readEtcd},
	{name: Consul, is: isConsul, read: readConsul},
	{name: Redis, is: isRedisJSON, read: readRedisJSON},
	{name: JSON, is: isJSONDocument, read: readJSONDocument},
	{name: JSON, is: isJSONLines, read: readJSONLines},
	{name: Redis, lineBased: true, is: isRedisCommands, read: readRedisCommands},
	{name: Redis, is: isRESP, read: readRESP},               // as PowerShell and editors save it
	{name: Memcached, is: isMemcached, read: readMemcached}, // and so
	{name: TSV, lineBased: true, is: isTSV, read: readTSV},
	{name: CSV, lineBased: true, is: isCSV, read: readCSV},
}

// neverDetected is the detector of a format that has to be chosen explicitly.
func neverDetected([]byte) bool { return false }

// QuoteKey quotes a key or value for a message, and truncates it after 64 bytes. It names the database of a stored key
// instead of showing the prefix.
func QuoteKey(key []byte) string {
	if db, name := SplitKey(key); db > 0 {
		return fmt.Sprintf("%s in database %d", QuoteKey(name), db)
	}
	const most = 64
	if len(key) <= most {
		return fmt.Sprintf("%q", key)
	}
	return fmt.Sprintf("%q... (%s bytes)", key[:most], cli.GroupDigits(int64(len(key))))
}

// MaxCollection is the size limit, in bytes, of a collection that an import or export has to hold in memory. A ring can
// store larger ones, and so can the import of a snapshot.
const MaxCollection = 256 << 20
