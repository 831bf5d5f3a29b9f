package rdb

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
)

// Type is the data type of a [Key].
type Type int

// The types. Only those up to Stream have a value that [Reader.Value] decodes.
const (
	String Type = iota
	List
	Set
	SortedSet
	Hash
	Stream
	Array    // the sparse array of Redis 8.8
	Module   // a value that only its module can decode
	Function // a library of functions, which is not a key and has no name
)

// Key describes one key of a snapshot.
type Key struct {
	Database int
	Name     []byte // nil if it is longer than the Reader's limit
	Type     Type
	Expires  int64  // Unix milliseconds; 0 if the key has no TTL
	Module   string // the name of a module's type, such as ReJSON-RL
}

// Opcodes share their byte with the encodings of values.
const (
	opKeyMetadata        = 243 // in Valkey, a slot migration
	opSlotInfo           = 244
	opFunction           = 245
	opPrereleaseFunction = 246
	opModuleAux          = 247
	opIdle               = 248
	opFrequency          = 249
	opAux                = 250
	opResize             = 251
	opExpiresMs          = 252
	opExpires            = 253
	opSelect             = 254
	opEnd                = 255
)

// Format versions.
const (
	firstChecksummed   = 5
	firstWithFieldTTLs = 12 // Redis 7.4
	newestRedis        = 14 // Redis 8.8
	firstValkey        = 80
	newestValkey       = 80 // Valkey 9.0 and 9.1
)

// header matches the first bytes of a snapshot: a magic word and the format version.
var header = regexp.MustCompile(`^(?:REDIS\d{4}|VALKEY\d{3})`)

const headerBytes = 9

// Detect reports whether an input that starts with head is a snapshot, even if its header is corrupt. The opcode after
// the header is never valid UTF-8, which distinguishes a snapshot from text whose first word looks like the header.
func Detect(head []byte) bool {
	if len(head) <= headerBytes {
		return header.Match(head)
	}
	rest := head[headerBytes:]
	return header.Match(head) && (rest[0] >= opFunction || bytes.Contains(rest[:min(len(rest), 12)], []byte("-ver"))) ||
		bytes.HasPrefix(rest, []byte("\xfa\x09redis-ver")) || bytes.HasPrefix(rest, []byte("\xfa\x0avalkey-ver"))
}

// Reader reads one snapshot.
type Reader struct {
	decoder
	limit    int
	valkey   bool // the file has Valkey's header, so encodings above 21 have Valkey's meaning
	version  int
	database int
	checked  bool

	unread  *encoding // of the current key, until its value has been read
	visitor Visitor
	tooLong bool // a part of the current value was skipped
}

// NewReader reads the header of a snapshot. Keys, strings and elements that are longer than limit bytes are skipped
// without being held in memory. The Reader consumes nothing after the end of the snapshot, where an append-only file
// has its commands.
func NewReader(in *bufio.Reader, limit int) (*Reader, error) {
	r := &Reader{decoder: decoder{in: in}, limit: limit}
	head := r.bytes(headerBytes)
	if r.err != nil {
		return nil, r.err
	}
	if !header.Match(head) {
		return nil, fmt.Errorf("%w: it does not start with an RDB header", ErrCorrupt)
	}
	r.valkey = head[0] == 'V'
	r.version, _ = strconv.Atoi(string(bytes.TrimLeft(head, "REDISVALKY"))) // the header ends with digits
	return r, nil
}

// SetMeter makes the Reader pass the size of what it is about to allocate to meter. An error of meter stops the Reader.
func (r *Reader) SetMeter(meter func(bytes int) error) { r.meter = meter }

// Charge passes an allocation of a [Visitor] to the meter. It reports false if the Reader has stopped.
func (r *Reader) Charge(bytes int) bool { return r.charge(bytes) }

// Stop lets a [Visitor] end the reading with an error. It does nothing if err is nil, or after an earlier error.
func (r *Reader) Stop(err error) { r.fail(err) }

// Checksummed reports whether the snapshot had a checksum, once Next has returned [io.EOF]. A server omits the checksum
// if it is configured with "rdbchecksum no".
func (r *Reader) Checksummed() bool { return r.checked }

// Next returns the next key, after it has validated the previous key's value if the caller did not read it. At the end
// of the snapshot, Next verifies the checksum and returns [io.EOF].
func (r *Reader) Next() (Key, error) {
	if r.unread != nil {
		_ = r.Value(discard{}) // an error that matters stays in r.err
	}
	var k Key
	for {
		op := r.byte()
		if r.err != nil {
			return Key{}, r.err
		}
		switch op {
		case opExpires:
			k.Expires = max(r.integer(4)*1000, 1)
		case opExpiresMs:
			k.Expires = max(r.integer(8), 1)
		case opSelect:
			r.selectDatabase()
		case opEnd:
			r.end()
		case opFunction:
			r.skipString()
			return Key{Type: Function}, r.err
		default:
			if !r.skipMetadata(op) {
				r.beginKey(&k, op)
				return k, r.err
			}
		}
	}
}

func (r *Reader) selectDatabase() {
	n := r.length()
	if n > math.MaxInt32 {
		r.corrupt("invalid database number %d", n)
	}
	r.database = int(n)
}

var errMigrating = errors.New("the snapshot was saved during a slot migration, so some slots are incomplete; finish or cancel the migration, and save again")

// skipMetadata passes over a record that matters only to the server. It reports false if op does not start one.
func (r *Reader) skipMetadata(op byte) bool {
	switch op {
	case opAux:
		r.skipString()
		r.skipString()
	case opIdle:
		r.length()
	case opFrequency:
		r.byte()
	case opResize:
		r.skipLengths(2)
	case opSlotInfo:
		r.skipLengths(3)
	case opModuleAux:
		r.length() // the module's ID
		r.skipModuleData()
	case opKeyMetadata:
		if r.valkey {
			r.fail(errMigrating)
		}
		r.repeat(func() {
			r.skip(4) // the class of the metadata
			r.skipModuleData()
		})
	default:
		return false
	}
	return true
}

func (r *Reader) skipLengths(n int) {
	for range n {
		r.length()
	}
}

// beginKey reads what precedes a value.
func (r *Reader) beginKey(k *Key, code byte) {
	if r.selectEncoding(code); r.err == nil {
		k.Database, k.Name = r.database, r.string(r.limit)
		r.beginValue(k)
	}
}

// selectEncoding sets the encoding of the next value, or fails.
func (r *Reader) selectEncoding(code byte) {
	switch r.unread = r.encodingOf(code); {
	case r.unread != nil:
	case code == prereleaseModule || code == opPrereleaseFunction:
		r.fail(errPrerelease)
	case r.version > newestRedis && !r.valkey, r.version > newestValkey:
		r.fail(fmt.Errorf("the snapshot has RDB version %d and uses encoding %d, which is too new for this version of Chord", r.version, code))
	default:
		r.corrupt("unknown value encoding %d", code)
	}
}

var errPrerelease = errors.New("the snapshot has a module value or a function in the format of a Redis release candidate, which is too old to be read; current servers refuse it too")

func (r *Reader) beginValue(k *Key) {
	if k.Type = r.unread.of; k.Type == Module {
		k.Module = moduleName(r.length())
	}
}

// end verifies the checksum.
func (r *Reader) end() {
	r.consume()
	if computed := r.sum; r.valkey || r.version >= firstChecksummed {
		stored := uint64(r.integer(8))
		if r.checked = stored != 0; r.checked && stored != computed {
			r.fail(fmt.Errorf("%w: its checksum does not match", ErrCorrupt))
		}
		r.consume()
	}
	r.fail(io.EOF)
}
