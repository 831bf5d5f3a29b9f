package serve

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The value of a journal in format 8 starts with one of the bytes below. Numbers are varints.
//
//	journalInline     the records
//	journalStaged     the number of segments, which together hold an inline journal (journal_staged.go)
//	journalDiscarded  the number of segments, which hold nothing that must be applied
//
// Each record is encoded relative to the one before it, so that a delete takes about ten bytes:
//
//	a byte with the bits below
//	the length of the prefix that the key shares with the previous key, the length of the rest, and the rest
//	the difference to the previous Version.Time
//	the fields whose bits are set, in the order of the bits
const (
	journalInline byte = iota + 1
	journalStaged
	journalDiscarded
)

const (
	hasOrigin   byte = 1 << iota // 8 bytes; otherwise Version.Origin is that of the previous record
	hasValue                     // its length and bytes; otherwise the record is a tombstone
	hasType                      // Form, Flags, and 1 for a manifest or 0
	hasExpiry                    // a number
	hasRequest                   // 16 bytes
	hasHistory                   // its length and bytes
	hasReceipts                  // its length and bytes
)

// maxJournalBytes limits the size of a journal in format 8, and so of the writes of one program.
const maxJournalBytes = 128 << 20

// encodeRecords returns an inline journal with the records of all lists, except those of the first list for which
// omit, which may be nil, reports true.
func encodeRecords(omit func(r *kv.Record) bool, lists ...[]kv.Record) []byte {
	included, size := make([]*kv.Record, 0, 64), 32
	for n, records := range lists {
		for i := range records {
			if r := &records[i]; n > 0 || omit == nil || !omit(r) {
				included = append(included, r)
				size += estimateSize(r)
			}
		}
	}
	b := append(make([]byte, 0, size), journalInline)
	previous := &noRecord
	for _, r := range included {
		b, previous = appendRecord(b, r, previous), r
	}
	return b
}

// estimateSize returns a little more than a record usually takes in a journal.
func estimateSize(r *kv.Record) int {
	size := 10 + len(r.Key)
	if r.Request != (kv.RequestID{}) {
		size += len(r.Request)
	}
	if !r.Tombstone {
		size += 16 + len(r.Value) // with its length, type and expiry
	}
	return size + len(r.History) + len(r.Receipts)
}

// noRecord precedes the first record of a journal. It is never modified.
var noRecord kv.Record

func appendRecord(b []byte, r, previous *kv.Record) []byte {
	shared := 0
	for shared < min(len(r.Key), len(previous.Key)) && r.Key[shared] == previous.Key[shared] {
		shared++
	}
	at := len(b)
	b = binary.AppendUvarint(append(b, 0), uint64(shared))
	b = appendText(b, r.Key[shared:])
	b = binary.AppendUvarint(b, r.Version.Time-previous.Version.Time)
	if r.Version.Origin != previous.Version.Origin {
		b[at] |= hasOrigin
		b = binary.BigEndian.AppendUint64(b, r.Version.Origin)
	}
	if !r.Tombstone {
		b[at] |= hasValue
		b = appendText(b, r.Value)
	}
	if r.Form != kv.Plain || r.Flags != 0 || r.Manifest {
		b[at] |= hasType
		b = append(binary.AppendUvarint(append(b, byte(r.Form)), r.Flags), 0)
		if r.Manifest {
			b[len(b)-1] = 1
		}
	}
	if r.Expires != 0 {
		b[at] |= hasExpiry
		b = binary.AppendUvarint(b, uint64(r.Expires))
	}
	if r.Request != (kv.RequestID{}) {
		b[at] |= hasRequest
		b = append(b, r.Request[:]...)
	}
	if r.History != "" {
		b[at] |= hasHistory
		b = appendText(b, r.History)
	}
	if r.Receipts != "" {
		b[at] |= hasReceipts
		b = appendText(b, r.Receipts)
	}
	return b
}

func appendText[T ~string | ~[]byte](b []byte, text T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

var errJournalMalformed = fmt.Errorf("%w: the journal of a transaction is malformed", kv.ErrCorrupt)

// decodeRecords decodes an inline journal.
func decodeRecords(journal []byte) (records []kv.Record, err error) {
	in := fieldReader{rest: string(journal)}
	if in.number() != uint64(journalInline) {
		return nil, errJournalMalformed
	}
	var previous kv.Record
	for in.rest != "" {
		r, ok := decodeRecord(&in, &previous)
		if !ok {
			return nil, errJournalMalformed
		}
		records = append(records, r)
		previous = r
	}
	return records, nil
}

// decodeRecord decodes the next record of a journal. It reports false if the record is malformed or incomplete.
func decodeRecord(in *fieldReader, previous *kv.Record) (kv.Record, bool) {
	text := func() string { return in.bytes(in.upTo(len(in.rest))) }
	bits := byte(in.upTo(math.MaxInt8))
	shared := previous.Key[:in.upTo(len(previous.Key))]
	r := kv.Record{Key: []byte(string(shared) + text()), Version: previous.Version, Tombstone: bits&hasValue == 0}
	r.Place = ring.BySlot.Of(r.Key)
	r.Version.Time += in.number()
	if bits&hasOrigin != 0 {
		r.Version.Origin = in.id()
	}
	if bits&hasValue != 0 {
		r.Value = []byte(text())
	}
	if bits&hasType != 0 {
		r.Form = kv.Form(in.upTo(int(kv.Stream)))
		r.Flags = in.number()
		r.Manifest = in.upTo(1) == 1
	}
	if bits&hasExpiry != 0 {
		r.Expires = int64(in.number())
	}
	if bits&hasRequest != 0 {
		copy(r.Request[:], in.bytes(len(r.Request)))
	}
	if bits&hasHistory != 0 {
		r.History = kv.History([]byte(text())) // a copy, so that the store does not keep the whole journal
	}
	if bits&hasReceipts != 0 {
		r.Receipts = kv.Receipts([]byte(text()))
	}
	return r, !in.malformed && len(r.Key) > 0 && r.History.Check() == nil
}

// encodeSegments returns a journal of the kind journalStaged or journalDiscarded.
func encodeSegments(kind byte, segments int) []byte {
	return binary.AppendUvarint([]byte{kind}, uint64(segments))
}

// decodeHeader returns the kind of a journal, and the number of its segments.
func decodeHeader(journal []byte) (kind byte, segments int, err error) {
	in := fieldReader{rest: string(journal[:min(len(journal), 1+binary.MaxVarintLen64)])}
	kind = byte(in.upTo(int(journalDiscarded)))
	if kind != journalInline {
		segments = in.upTo(maxJournalBytes)
	}
	if in.malformed || kind == 0 {
		return 0, 0, errJournalMalformed
	}
	return kind, segments, nil
}
