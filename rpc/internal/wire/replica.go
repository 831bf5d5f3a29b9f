package wire

import (
	"cmp"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// ReplicaCall is a chordv1.ReplicaCall. It does exactly one of four things: it stores Records, stores Parts, reads
// Wants, or confirms Ranges.
type ReplicaCall struct {
	Header
	Terms    Terms
	Records  []node.Record
	Replaces []node.Version
	Wants    []node.Want
	Ranges   []node.OwnedRange // key ranges whose ownership the caller wants confirmed
	Parts    []node.Part       // records under several ballots; see parts.go

	partRecords []node.Record // backs the decoded Parts
}

// SmallReply reports whether the reply cannot contain a record.
func (c *ReplicaCall) SmallReply() bool { return len(c.Wants) == 0 }

// ReplicaReply is a chordv1.ReplicaReply: the result of a ReplicaCall, or an error.
type ReplicaReply struct {
	Header
	Versions   []node.Version
	Found      []node.Found
	Refused    []bool               // for each of the call's Ranges or Parts, whether it was refused; nil if none was
	PartErrors []*chordv1.ItemError // one for each refused part
	Error      *chordv1.ItemError

	// Owned is a list that nothing needs once the reply has been used. It is not encoded. The decoder sets it to Found.
	Owned []node.Found
}

type (
	// ReplicaCalls is a chordv1.ReplicaBatch.
	ReplicaCalls = Batch[ReplicaCall, *ReplicaCall]
	// ReplicaReplies is a chordv1.ReplicaBatchReply.
	ReplicaReplies = Batch[ReplicaReply, *ReplicaReply]
)

// minRecord is the minimum encoded size of a record, which has at least a key and a version.
const minRecord = 16

// For returns the virtual node to which the call is addressed.
func (c *ReplicaCall) For() ring.ID { return c.Terms.To.Process }

// HasDeltas reports whether a valid decoded call has a record with node.Record.Delta.
func (c *ReplicaCall) HasDeltas() bool {
	return expandedBytes(c.Records)+expandedBytes(c.partRecords) > 0
}

// expandedBytes returns the memory that the deltas among records will take at the replica.
func expandedBytes(records []node.Record) (bytes int) {
	for i := range records {
		if records[i].Delta {
			bytes = min(bytes+records[i].Size(), maxExpandedBytes)
		}
	}
	return bytes
}

func (c *ReplicaCall) appendTo(b []byte) []byte {
	b = appendUint(b, 1, c.Seq)
	for i := range c.Records {
		b = appendRecord(b, 2, &c.Records[i])
	}
	for i := range c.Wants {
		b = appendWant(b, 3, &c.Wants[i])
	}
	for _, v := range c.Replaces {
		b = appendVersionAlways(b, 5, v)
	}
	b = appendTerms(b, 6, c.Terms)
	for i := range c.Ranges {
		b = appendRange(b, 7, &c.Ranges[i])
	}
	if len(c.Parts) > 0 {
		b = appendParts(b, c.Parts)
	}
	return b
}

func (c *ReplicaCall) read(message []byte) error {
	if err := c.readFields(message); err != nil {
		return err
	}
	c.Bytes += expandedBytes(c.Records) + expandedBytes(c.partRecords)
	switch {
	case len(c.Parts) > 0 && len(c.Records)+len(c.Wants)+len(c.Ranges)+len(c.Replaces) > 0:
		return BadField("parts", "a call with parts must have no other list")
	case len(c.Parts) > 0:
	case min(len(c.Records), 1)+min(len(c.Wants), 1)+min(len(c.Ranges), 1) != 1:
		return BadField("call", `exactly one of the lists "records", "wants" and "ranges" must be non-empty, but they have %d, %d and %d entries`, len(c.Records), len(c.Wants), len(c.Ranges))
	case len(c.Replaces) > 0 && len(c.Replaces) != len(c.Records):
		return BadField("replaces", "the list must be empty or have %d entries, but has %d", len(c.Records), len(c.Replaces))
	}
	return nil
}

func (c *ReplicaCall) fail(err error) { c.Err = Invalid(err) }

func (c *ReplicaCall) readFields(message []byte) (err error) {
	counts := countAll(message)
	use := recordOrDelta
	if fills := counts[5] > 0; fills {
		use = recordOrKey
	}
	if n := counts[2]; n > 0 {
		c.Records = recycle.Records.Get(min(n, len(message)/minRecord+1))[:0] // n comes from the peer, so it must not determine the allocation alone
	}
	if n := counts[3]; n > 0 {
		c.Wants = recycle.Wants.Get(min(n, MaxItems))[:0]
	}
	if n := counts[9]; n > 0 {
		c.partRecords = recycle.Records.Get(min(n, len(message)/minRecord+1))[:0]
	}
	var packedParts []byte
	f := fields{rest: message}
	for f.next() && err == nil {
		switch f.number {
		case 1:
			c.Seq = f.uint
		case 2:
			if err = checkCount("records", len(c.Records)+1, MaxItems); err == nil {
				c.Records = append(c.Records, node.Record{})
				err = readRecord(f.bytes, &c.Records[len(c.Records)-1], use)
			}
		case 3:
			if err = checkCount("wants", len(c.Wants)+1, MaxItems); err == nil {
				c.Wants = append(c.Wants, node.Want{})
				err = readWant(f.bytes, &c.Wants[len(c.Wants)-1])
			}
		case 5:
			var v node.Version
			v, err = readVersion(f.bytes)
			c.Replaces = append(c.Replaces, v)
		case 6:
			c.Terms, err = readTerms(f.bytes)
		case 7:
			var owned node.OwnedRange
			owned, err = readRange(f.bytes)
			c.Ranges = append(c.Ranges, owned)
		case 8:
			packedParts = f.bytes
		case 9:
			if err = checkCount("part_records", len(c.partRecords)+1, MaxItems); err == nil {
				c.partRecords = append(c.partRecords, node.Record{})
				err = readRecord(f.bytes, &c.partRecords[len(c.partRecords)-1], recordOrDelta)
			}
		}
	}
	c.Bytes = len(message) + ItemOverhead*(1+len(c.Records)+len(c.partRecords)+len(c.Wants))
	c.IsRead = len(c.Wants) > 0
	if err = cmp.Or(f.err, err); err != nil || len(packedParts)+len(c.partRecords) == 0 {
		return err
	}
	return c.readParts(packedParts)
}

func (r *ReplicaReply) appendTo(b []byte) []byte {
	b = appendUint(b, 1, r.Seq)
	for _, v := range r.Versions {
		b = appendVersionAlways(b, 2, v)
	}
	for i := range r.Found {
		b = appendFound(b, 3, &r.Found[i])
	}
	if r.Error != nil {
		b = appendGenerated(b, 4, r.Error)
	}
	if r.Refused != nil {
		b = protowire.AppendVarint(protowire.AppendTag(b, 5, protowire.BytesType), uint64(len(r.Refused)))
		for _, refused := range r.Refused {
			b = append(b, byte(protowire.EncodeBool(refused)))
		}
	}
	for _, m := range r.PartErrors {
		b = appendGenerated(b, 6, m)
	}
	return b
}

func (r *ReplicaReply) fail(err error) { r.Err = err }

func (r *ReplicaReply) read(message []byte) error {
	counts := countAll(message)
	if n := counts[2]; n > 0 {
		r.Versions = make([]node.Version, 0, n)
	}
	if n := counts[3]; n > 0 {
		r.Found = recycle.Found.Get(min(n, MaxItems))[:0]
	}
	f := fields{rest: message}
	var err error
	for f.next() && err == nil {
		switch f.number {
		case 1:
			r.Seq = f.uint
		case 2:
			var v node.Version
			v, err = readVersion(f.bytes)
			r.Versions = append(r.Versions, v)
		case 3:
			r.Found = append(r.Found, node.Found{})
			r.Owned = r.Found
			err = readFound(f.bytes, &r.Found[len(r.Found)-1])
		case 4:
			r.Error = new(chordv1.ItemError)
			err = r.Error.UnmarshalVT(f.bytes)
		case 5:
			r.Refused = make([]bool, len(f.bytes))
			for i, b := range f.bytes {
				r.Refused[i] = b != 0
			}
		case 6:
			err = r.readPartError(f.bytes)
		}
	}
	return cmp.Or(f.err, err)
}

const rangeBytes = ballotBytes + 2*len(ring.ID{})

func appendRange(b []byte, field protowire.Number, c *node.OwnedRange) []byte {
	b, at := begin(b, field)
	return end(append(append(appendBallot(b, c.By), c.Arc.After[:]...), c.Arc.Through[:]...), at)
}

func readRange(b []byte) (c node.OwnedRange, err error) {
	if len(b) != rangeBytes {
		return c, BadField("ranges", "an entry has %d bytes, but must have %d", len(b), rangeBytes)
	}
	c.By, err = packedBallot("ranges", b[:ballotBytes])
	b = b[ballotBytes:]
	copy(c.Arc.Through[:], b[copy(c.Arc.After[:], b):])
	return c, err
}
