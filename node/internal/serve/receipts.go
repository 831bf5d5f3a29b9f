package serve

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// receiptTable is the decoded form of kv.Receipts. The encoding is a sequence of unsigned varints and bytes:
//
//	time of the latest receipt, in Unix milliseconds
//	for each sender: ID (8 bytes), age of its latest receipt at that time, floor, number of receipts
//	  for each receipt: distance from the previous program number or the floor, and one of
//	    0                                            the reply is lost
//	    1, blob ID (8 bytes), size, chunk size, offset, length
//	    2 + length of the reply, the reply
type receiptTable []senderReceipts

// senderReceipts holds the receipts of one kv.Sender.
type senderReceipts struct {
	sender   uint64
	time     int64     // time of the latest receipt, in Unix milliseconds
	floor    uint64    // programs with lower numbers must not run, and their receipts have been dropped
	receipts []receipt // sorted by number
}

// receipt proves that a program has been applied, and holds its reply.
type receipt struct {
	number         uint64
	lost           bool // the reply was dropped, or the program may not have been applied after all
	reply          string
	blob           blob // holds the reply instead, if its size is not 0
	offset, length int  // position of the reply in the blob
}

const (
	replyLost = iota
	replyInBlob
	replyInline
)

// Every turn of programs decodes and encodes a table, so the memory for that is reused.
var (
	spareSenders  recycle.Slices[senderReceipts]
	spareReceipts recycle.Slices[receipt]
	spareBuffers  recycle.Values[[]byte]
)

// release recycles the memory of a table, which must not be used afterward. The results of its methods stay valid.
func (t receiptTable) release() {
	for i := range t {
		spareReceipts.Put(t[i].receipts)
	}
	spareSenders.Put(t)
}

func byNumber(r receipt, number uint64) int { return cmp.Compare(r.number, number) }

// of returns the receipts of a sender, or nil.
func (t receiptTable) of(sender uint64) *senderReceipts {
	for i := range t {
		if t[i].sender == sender {
			return &t[i]
		}
	}
	return nil
}

// find returns the receipt of a request. For a request below its sender's floor, it returns a receipt without a reply,
// because the real receipt may have been dropped and the program must not run again.
func (t receiptTable) find(request kv.RequestID) (receipt, bool) {
	sender, number := request.Sequence()
	s := t.of(sender)
	if s == nil {
		return receipt{}, false
	}
	if number < s.floor && !mutant.FloorIgnored.On() {
		return receipt{lost: true}, true
	}
	if i, ok := slices.BinarySearchFunc(s.receipts, number, byNumber); ok {
		return s.receipts[i], true
	}
	return receipt{}, false
}

// raiseFloor drops the receipts that the sender of a request no longer needs.
func (t receiptTable) raiseFloor(request kv.RequestID, floor uint64) {
	sender, _ := request.Sequence()
	if s := t.of(sender); s != nil {
		s.raiseFloor(floor)
	}
}

func (s *senderReceipts) raiseFloor(floor uint64) {
	if floor > s.floor {
		i, _ := slices.BinarySearchFunc(s.receipts, floor, byNumber)
		s.floor, s.receipts = floor, slices.Delete(s.receipts, 0, i)
	}
}

// add stores the receipt of a request, unless the request is below its sender's floor.
func (t *receiptTable) add(request kv.RequestID, floor uint64, now int64, r receipt) {
	var sender uint64
	sender, r.number = request.Sequence()
	s := t.of(sender)
	if s == nil {
		*t = append(*t, senderReceipts{sender: sender, receipts: spareReceipts.Get(1)[:0]})
		s = &(*t)[len(*t)-1]
	}
	s.raiseFloor(floor)
	s.time = max(s.time, now)
	if i, known := slices.BinarySearchFunc(s.receipts, r.number, byNumber); !known && r.number >= s.floor {
		if len(s.receipts) == cap(s.receipts) {
			full := s.receipts
			s.receipts = append(spareReceipts.Get(2 * len(full))[:0], full...)
			spareReceipts.Put(full)
		}
		s.receipts = slices.Insert(s.receipts, i, r)
	}
}

// dropSilent forgets the senders whose latest receipt is older than cutoff.
func (t *receiptTable) dropSilent(cutoff int64) {
	*t = slices.DeleteFunc(*t, func(s senderReceipts) bool { return s.time < cutoff })
}

// loseReplies drops the replies from the oldest receipts of each sender. share is the fraction of the receipts that is
// affected. The receipts themselves stay, so their programs cannot run again.
func (t receiptTable) loseReplies(share float64) {
	for _, s := range t {
		for i := range s.receipts[:int(share*float64(len(s.receipts)))] {
			s.receipts[i] = receipt{number: s.receipts[i].number, lost: true}
		}
	}
}

// replyBytes returns the total size of the inline replies.
func (t receiptTable) replyBytes() (n int) {
	for _, s := range t {
		for i := range s.receipts {
			n += len(s.receipts[i].reply)
		}
	}
	return n
}

// blobs returns the blobs that receipts refer to.
func (t receiptTable) blobs() (blobs []blob) {
	for _, s := range t {
		for i := range s.receipts {
			if b := s.receipts[i].blob; b.size > 0 && !slices.Contains(blobs, b) {
				blobs = append(blobs, b)
			}
		}
	}
	return blobs
}

// without removes from a list the blobs that the table still refers to, and returns the rest.
func (t receiptTable) without(blobs []blob) []blob {
	if len(blobs) == 0 {
		return nil
	}
	used := t.blobs()
	return slices.DeleteFunc(blobs, func(b blob) bool { return slices.Contains(used, b) })
}

// encodeWithin encodes the table in at most limit bytes. To fit, it drops replies first and whole receipts last. Either
// way, a retry then reports an unknown outcome, and does not run again.
func (t receiptTable) encodeWithin(limit int) (kv.Receipts, error) {
	encoded := t.encode()
	for _, share := range []float64{0.5, 0.75, 1} {
		if len(encoded) > limit {
			t.loseReplies(share)
			encoded = t.encode()
		}
	}
	if len(encoded) > limit {
		for i := range t {
			if s := &t[i]; len(s.receipts) > 0 {
				s.raiseFloor(s.receipts[len(s.receipts)-1].number + 1)
			}
		}
		encoded = t.encode()
	}
	if len(encoded) > limit {
		return "", fmt.Errorf("%w: %d servers have recently sent programs for these keys, which is too many", kv.ErrConsistency, len(t))
	}
	return encoded, nil
}

func (t receiptTable) encode() kv.Receipts {
	if len(t) == 0 {
		return ""
	}
	latest := int64(0)
	for _, s := range t {
		latest = max(latest, s.time)
	}
	buffer := spareBuffers.Get()
	defer spareBuffers.Put(buffer)
	b := (*buffer)[:0]
	put := func(numbers ...uint64) {
		for _, n := range numbers {
			b = binary.AppendUvarint(b, n)
		}
	}
	put(uint64(latest))
	for _, s := range t {
		b = binary.BigEndian.AppendUint64(b, s.sender)
		put(uint64(latest-s.time), s.floor, uint64(len(s.receipts)))
		previous := s.floor
		for i := range s.receipts {
			r := &s.receipts[i]
			put(r.number - previous)
			previous = r.number
			switch {
			case r.lost:
				put(replyLost)
			case r.blob.size > 0:
				b = binary.BigEndian.AppendUint64(append(b, replyInBlob), r.blob.id)
				put(uint64(r.blob.size), uint64(r.blob.chunk), uint64(r.offset), uint64(r.length))
			default:
				put(replyInline + uint64(len(r.reply)))
				b = append(b, r.reply...)
			}
		}
	}
	*buffer = b
	return kv.Receipts(b)
}

// lastReceipt returns the time of the latest receipt.
func lastReceipt(encoded kv.Receipts) int64 {
	r := fieldReader{rest: string(encoded)}
	return int64(r.number())
}

// decodeReceipts decodes a table. The table is never nil unless there is an error, so callers can use nil for "not
// decoded yet".
func decodeReceipts(encoded kv.Receipts) (receiptTable, error) {
	if encoded == "" {
		return receiptTable{}, nil
	}
	t := receiptTable(spareSenders.Get(4)[:0])
	in := fieldReader{rest: string(encoded)}
	latest := int64(in.number())
	for in.rest != "" {
		s := senderReceipts{sender: in.id(), time: latest - int64(in.number()), floor: in.number()}
		s.receipts = spareReceipts.Get(in.upTo(len(in.rest) / 2))
		previous := s.floor
		for i := range s.receipts {
			r := &s.receipts[i]
			r.number = previous + in.number()
			previous = r.number
			switch kind := in.upTo(kv.MaxReceiptsBytes); kind {
			case replyLost:
				r.lost = true
			case replyInBlob:
				r.blob = blob{id: in.id(), size: in.upTo(math.MaxInt32), chunk: max(in.upTo(math.MaxInt32), 1)}
				r.offset = in.upTo(r.blob.size)
				r.length = in.upTo(r.blob.size - r.offset)
			default:
				r.reply = in.bytes(kind - replyInline)
			}
		}
		t = append(t, s)
	}
	if in.malformed {
		return nil, fmt.Errorf("%w: malformed receipts", kv.ErrCorrupt)
	}
	return t, nil
}

// fieldReader reads the fields of kv.Receipts and of journals. After an error, it returns zero values.
type fieldReader struct {
	rest      string
	malformed bool
}

func (r *fieldReader) fail() { r.rest, r.malformed = "", true }

func (r *fieldReader) number() uint64 {
	if r.rest != "" && r.rest[0] < 0x80 { // most numbers take one byte
		n := uint64(r.rest[0])
		r.rest = r.rest[1:]
		return n
	}
	n, size := binary.Uvarint([]byte(r.rest[:min(len(r.rest), binary.MaxVarintLen64)]))
	if size <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *fieldReader) upTo(limit int) int {
	n := r.number()
	if n > uint64(limit) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *fieldReader) bytes(n int) (b string) {
	if n > len(r.rest) {
		r.fail()
		return ""
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

func (r *fieldReader) id() uint64 {
	if b := r.bytes(8); b != "" {
		return binary.BigEndian.Uint64([]byte(b))
	}
	return 0
}
