package collection

// Receive calls add, which must add to c exactly the elements that were removed from source. The two may be the same
// collection. A move does not increase the amount of data, so c still [Collection.Shrinks] if both collections did
// before. The condition on source keeps a client from growing c by adding elements to source and moving them at once.
func (c *Collection) Receive(source *Collection, add func()) {
	shrinks := c.onlyRemoved && source.onlyRemoved
	add()
	c.onlyRemoved = shrinks
}

// MarkShrinking makes [Collection.Shrinks] report true until the next element is added or replaced.
func (c *Collection) MarkShrinking() { c.onlyRemoved = true }
