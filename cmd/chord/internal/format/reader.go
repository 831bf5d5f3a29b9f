package format

import (
	"bufio"
	"io"
	"regexp"
	"time"

	"github.com/chordkv/chord/node"
)

// Options configure a Reader.
type Options struct {
	// MaxPairBytes is the size limit for a key plus a plain value. It bounds the Reader's memory: an entry that is too
	// long to encode such a pair is reported without being read. The caller still has to check the exact limits.
	MaxPairBytes int
	// KeysOnly ignores values in JSON and TSV, and allows them to be missing.
	KeysOnly bool
	// Stream detects the format from the first line, because more input may take arbitrarily long to arrive.
	Stream bool
	// File is the input's extent, if the Reader reads it directly. It may be nil.
	File *File
	// Name is the name of the input's file, if it has one. Like Redis, the Reader tolerates an incomplete command at the
	// end of an append-only file, and other data after a snapshot. The name distinguishes these files from dumps.
	Name string
	// Survey is the result of an earlier pass over the same input. Format RDB requires it.
	Survey *Survey
	// CheckOnly promises that the elements of Entry.Large are not needed, which avoids temporary files.
	CheckOnly bool
	// Now is the time from which relative TTLs count, and at which pairs have expired. The default is the current time.
	Now time.Time
	// Warn is called with a sentence when the input may not mean what the user expects. It may be nil.
	Warn func(string)
}

// SnapshotName matches the names of files that must be snapshots.
var SnapshotName = regexp.MustCompile(`(?i)\.rdb(?:\.gz|\.zst)?$`)

var appendOnlyName = regexp.MustCompile(`(?i)\.aof(?:\.gz|\.zst)?$`)

// Reader reads the entries of one input.
type Reader struct {
	format *inputFormat
	in     *bufio.Reader
	o      readOptions
}

// Open reads the start of an input and selects its decompressor, text encoding and parser. With Auto it detects the
// format. With any other name it only chooses among the variants of that format.
func Open(r io.Reader, name Name, o Options) (*Reader, error) {
	multiPart := o.File != nil && o.File.MultiPart()
	if multiPart && name == Auto {
		name = Redis
	}
	f, in, err := recognize(r, name, o.Stream)
	if err != nil {
		return nil, err
	}
	if o.Warn == nil {
		o.Warn = func(string) {}
	}
	if o.Now.IsZero() {
		o.Now = time.Now()
	}
	return &Reader{format: f, in: in, o: readOptions{
		maxBytes: maxEntryBytes(o.MaxPairBytes), collection: MaxCollection, now: o.Now,
		keysOnly: o.KeysOnly, guessed: name == Auto, completeLog: multiPart, warn: o.Warn,
		pairBytes: o.MaxPairBytes, survey: o.Survey, checkOnly: o.CheckOnly, file: o.File,
		appendOnly: multiPart || appendOnlyName.MatchString(o.Name), snapshotOnly: !multiPart && SnapshotName.MatchString(o.Name),
	}}, nil
}

// Format returns the format of the input, which is never Auto.
func (r *Reader) Format() Name { return r.format.name }

// LineBased reports whether only a line break marks the end of an entry, so that an input that is cut can look whole.
func (r *Reader) LineBased() bool { return r.format.lineBased }

// WriteTo copies the whole input to w, decompressed, instead of [Reader.Each].
func (r *Reader) WriteTo(w io.Writer) (int64, error) { return r.in.WriteTo(w) }

// Each calls emit for every entry, in order, and may be called once. Pairs that had expired when the input was opened
// are marked Skip, and an expiry beyond a ring's limit is lowered to that limit. Each returns nil at the end of the
// input. Otherwise it returns emit's error, or the reason why the rest of the input cannot be read.
func (r *Reader) Each(emit func(Entry) error) error {
	return r.format.read(r.in, r.o, func(e Entry) error {
		switch {
		case e.Err != nil || e.Skip || e.Expires == 0:
		case e.Expires <= r.o.now.UnixMilli():
			e.Skip, e.LeftOut = true, []string{leftOutExpired}
		case e.Expires > node.MaxExpires:
			e.Expires, e.LeftOut = node.MaxExpires, append(e.LeftOut, leftOutFarExpiry)
		}
		return emit(e)
	})
}
