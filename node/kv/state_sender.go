package kv

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/chordkv/chord/ring"
)

// Sender numbers the programs that one server sends, and tracks which of them are unanswered. That lets an owner drop
// the receipts that nobody can ask for any more, as in RIFL (Lee et al., SOSP 2015). A Sender is safe for concurrent
// use.
type Sender struct {
	id    uint64
	lanes [senderLanes]lane
}

// senderLanes is the number of independent sequences. The programs of one hash tag share a lane, so a program that
// waits for a stalled owner keeps the receipts of only a few other tags alive.
const senderLanes = 256

type lane struct {
	mu         sync.Mutex
	count      uint64
	unanswered []uint64 // ascending
}

// NewSender returns a Sender. The ID must be random, and must be drawn again whenever the server starts.
func NewSender(id uint64) *Sender { return &Sender{id: id} }

// Begin sets Op.Request and Op.Floor of a program that may write. Retries must send the same operation, marked with
// Op.Again. The caller must call End when it has the reply or has given up.
func (s *Sender) Begin(op *Op) {
	index := crc32.ChecksumIEEE(ring.Tag(op.Key)) % senderLanes
	l := &s.lanes[index]
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	l.unanswered = append(l.unanswered, l.count)
	op.Request, op.Floor = programID(s.id, byte(index), l.count), l.unanswered[0]
}

// End declares that the program will not be sent again.
func (s *Sender) End(op *Op) {
	l := &s.lanes[op.Request[laneByte]]
	_, number := op.Request.Sequence()
	l.mu.Lock()
	defer l.mu.Unlock()
	if i, ok := slices.BinarySearch(l.unanswered, number); ok {
		l.unanswered = slices.Delete(l.unanswered, i, i+1)
	}
}

// The request ID of a program is its number in the lane (7 bytes), the lane (1) and the sender (8). The number is
// little-endian because servers shard their tables of requests by the first byte.
const laneByte = 7

func programID(sender uint64, lane byte, number uint64) (r RequestID) {
	binary.LittleEndian.PutUint64(r[:], number)
	r[laneByte] = lane
	binary.BigEndian.PutUint64(r[8:], sender)
	return r
}

// Sequence returns the sender and the number of a program's request ID.
func (r RequestID) Sequence() (sender, number uint64) {
	return binary.BigEndian.Uint64(r[8:]), binary.LittleEndian.Uint64(r[:]) &^ (0xff << (8 * laneByte))
}
