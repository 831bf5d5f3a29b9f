package store

// Room is the former name of Capacity.
type Room = Capacity

// NewRoom is the former name of NewCapacity.
func NewRoom(limit int64) *Capacity { return NewCapacity(limit) }
