package format

import (
	"bufio"
	"io"
	"time"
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
	// CompleteLog promises that a Redis append-only file is read from its start, as an AppendOnlyFile is.
	CompleteLog bool
	// Survey is the result of an earlier pass over the same input. Format RDB requires it.
	Survey *Survey
	// CheckOnly promises that the elements of Entry.Large are not needed, which avoids temporary files.
	CheckOnly bool
	// Warn is called with a sentence when the input may not mean what the user expects. It may be nil.
	Warn func(string)
}

// Reader reads the entries of one input.
type Reader struct {
	format *inputFormat
	in     *bufio.Reader
	o      readOptions
}

// Open reads the start of an input and selects its decompressor, text encoding and parser. With Auto it detects the
// format. With any other name it only chooses among the variants of that format.
func Open(r io.Reader, name Name, o Options) (*Reader, error) {
	f, in, err := recognize(r, name, o.Stream)
	if err != nil {
		return nil, err
	}
	if o.Warn == nil {
		o.Warn = func(string) {}
	}
	return &Reader{format: f, in: in, o: readOptions{
		maxBytes: maxEntryBytes(o.MaxPairBytes), collection: MaxCollection, now: time.Now(),
		keysOnly: o.KeysOnly, guessed: name == Auto, completeLog: o.CompleteLog, warn: o.Warn,
		pairBytes: o.MaxPairBytes, survey: o.Survey, checkOnly: o.CheckOnly,
	}}, nil
}

// Format returns the format of the input, which is never Auto.
func (r *Reader) Format() Name { return r.format.name }

// WriteTo copies the whole input to w, decompressed, instead of [Reader.Each].
func (r *Reader) WriteTo(w io.Writer) (int64, error) { return r.in.WriteTo(w) }

// Each calls emit for every entry, in order, and may be called once. Pairs that had expired when the input was opened
// are marked Skip. Each returns nil at the end of the input. Otherwise it returns emit's error, or the reason why the
// rest of the input cannot be read.
func (r *Reader) Each(emit func(Entry) error) error {
	return r.format.read(r.in, r.o, func(e Entry) error {
		if e.Err == nil && !e.Skip && e.Expires != 0 && e.Expires <= r.o.now.UnixMilli() {
			e.Skip, e.LeftOut = true, []string{leftOutExpired}
		}
		return emit(e)
	})
}
