package wire

import "github.com/chordkv/chord/internal/contract/recycle"

// OpCallLists is a pool of lists of calls that are being sent.
var OpCallLists recycle.Slices[OpCall]

// Release implements Item. The call must come from the decoder.
func (c *ReplicaCall) Release() {
	recycle.Records.Put(c.Records)
	recycle.Records.Put(c.partRecords)
	recycle.Wants.Put(c.Wants)
	PartLists.Put(c.Parts)
}

// Release implements Item.
func (r *ReplicaReply) Release() { recycle.Found.Put(r.Owned) }
