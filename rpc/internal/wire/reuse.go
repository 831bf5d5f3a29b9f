package wire

import "github.com/chordkv/chord/internal/recycle"

var (
	// OpCallLists is the pool of the items of OpCalls.
	OpCallLists      recycle.Slices[OpCall]
	opReplyLists     recycle.Slices[OpReply]
	replicaCallLists recycle.Slices[ReplicaCall]
	replicaReplies   recycle.Slices[ReplicaReply]
)

func (*OpCall) pool() *recycle.Slices[OpCall]             { return &OpCallLists }
func (*OpReply) pool() *recycle.Slices[OpReply]           { return &opReplyLists }
func (*ReplicaCall) pool() *recycle.Slices[ReplicaCall]   { return &replicaCallLists }
func (*ReplicaReply) pool() *recycle.Slices[ReplicaReply] { return &replicaReplies }

// Release implements Item.
func (*OpCall) Release() {}

// Release implements Item.
func (*OpReply) Release() {}

// Release implements Item. The call must come from the decoder.
func (c *ReplicaCall) Release() {
	recycle.Records.Put(c.Records)
	recycle.Records.Put(c.partRecords)
	recycle.Wants.Put(c.Wants)
	PartLists.Put(c.Parts)
}

// Release implements Item.
func (r *ReplicaReply) Release() { recycle.Found.Put(r.Owned) }
