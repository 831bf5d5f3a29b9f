package wire

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// Each virtual node has its own ballot, so a batch of writes to random keys has nearly as many parts as records. A call
// costs more than a small record, so one call can carry all parts of a batch.

// PartsFormat is the data format from which a server accepts ReplicaCall.Parts.
const PartsFormat = 8

const packedPartBytes = ballotBytes + 2

// PartLists is the pool of the lists in ReplicaCall.Parts.
var PartLists recycle.Slices[node.Part]

func appendParts(b []byte, parts []node.Part) []byte {
	b = protowire.AppendVarint(protowire.AppendTag(b, 8, protowire.BytesType), uint64(len(parts)*packedPartBytes))
	for i := range parts {
		b = binary.BigEndian.AppendUint16(appendBallot(b, parts[i].By), uint16(len(parts[i].Records)))
	}
	for i := range parts {
		for n := range parts[i].Records {
			b = appendRecord(b, 9, &parts[i].Records[n])
		}
	}
	return b
}

// readParts divides the decoded part_records among the parts that packed lists.
func (c *ReplicaCall) readParts(packed []byte) (err error) {
	if len(packed)%packedPartBytes != 0 || len(packed)/packedPartBytes > len(c.partRecords) {
		return BadField("parts", "%d bytes is not a valid length for %d records", len(packed), len(c.partRecords))
	}
	rest := c.partRecords
	if len(packed) > 0 {
		c.Parts = PartLists.Get(len(packed) / packedPartBytes)
	}
	for i := range c.Parts {
		entry := packed[i*packedPartBytes:]
		if c.Parts[i].By, err = packedBallot("parts", entry[:ballotBytes]); err != nil {
			return err
		}
		n := int(binary.BigEndian.Uint16(entry[ballotBytes:]))
		if n == 0 || n > len(rest) {
			return BadField("parts", "part %d has %d records, but must have between 1 and %d", i, n, len(rest))
		}
		c.Parts[i].Records, rest = rest[:n:n], rest[n:]
	}
	if len(rest) > 0 {
		return BadField("part_records", "%d records belong to no part", len(rest))
	}
	return nil
}

// ReplyToParts returns the reply to a call with the given parts, and its approximate size.
func ReplyToParts(parts []node.Part, answers []node.PartAnswer) (reply ReplicaReply, bytes int) {
	records := 0
	for i := range parts {
		records += len(parts[i].Records)
	}
	reply.Versions, bytes = make([]node.Version, records), records*VersionBytes
	rest := reply.Versions
	for i := range parts {
		n := len(parts[i].Records)
		if err := answers[i].Err; err == nil {
			copy(rest[:n], answers[i].Versions)
		} else {
			if reply.Refused == nil {
				reply.Refused = make([]bool, len(parts))
			}
			m := ErrorToItem(err)
			reply.Refused[i], reply.PartErrors = true, append(reply.PartErrors, m)
			bytes += ItemOverhead + len(m.Message)
		}
		rest = rest[n:]
	}
	return reply, bytes
}

// PartAnswers sets one answer for each part, from the reply of the server at addr. It returns an error if the reply
// does not match the parts.
func PartAnswers(addr string, parts []node.Part, reply *ReplicaReply, answers []node.PartAnswer) error {
	versions, failures := reply.Versions, reply.PartErrors
	if reply.Refused != nil && len(reply.Refused) != len(parts) {
		return Malformed(addr, BadField("refused", "the list has %d entries, but should have %d", len(reply.Refused), len(parts)))
	}
	for i := range parts {
		n, refused := len(parts[i].Records), reply.Refused != nil && reply.Refused[i]
		if n > len(versions) || (refused && len(failures) == 0) {
			return Malformed(addr, BadField("versions", "the reply does not cover part %d", i))
		}
		if refused {
			answers[i].Err, failures = ItemErrorFromProto(addr, failures[0]), failures[1:]
		} else {
			answers[i].Versions = versions[:n:n]
		}
		versions = versions[n:]
	}
	return nil
}

func (r *ReplicaReply) readPartError(message []byte) error {
	if err := checkCount("part_errors", len(r.PartErrors)+1, MaxItems); err != nil {
		return err
	}
	m := new(chordv1.ItemError)
	r.PartErrors = append(r.PartErrors, m)
	return m.UnmarshalVT(message)
}
