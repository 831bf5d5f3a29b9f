package collection

// This file tells a caller that applies many commands before one write when to stop.

// maxChanged is how many bytes of modified pages fit in a head. An update that exceeds it relocates its pages.
func (p *pages) maxChanged() int { return p.sizes.headRoom() / 4 }

// Crowded reports whether the update should be stored before more commands join it. Otherwise the modified pages may
// not fit in the head, and would move to other keys, which is slower and can leave tombstones. The pages
// that earlier commands have read also count toward the limit for later ones.
func (c *Collection) Crowded() bool {
	if c.pages == nil {
		return false
	}
	return c.pages.bytes > c.window() || !c.log.complete && c.pages.dirty > c.pages.maxChanged()*3/4
}

// ValueSize estimates the size of the result of [Collection.Value], without I/O.
func (c *Collection) ValueSize() int {
	p := c.pages
	if p == nil {
		return Empty + c.all.size
	}
	if c.canLog() {
		return c.loggedSize()
	}
	// Besides the modified pages, a head holds its roots, a few older pages and the IDs of dropped pages.
	return min(p.dirty, p.maxChanged()) + (len(c.trees())+keptPages)*p.sizes.Page + 8*(len(p.gone)+len(p.reusable))
}

// touch marks a page as modified.
func (t *tree) touch(p *page) {
	if !p.changed && t.pages != nil {
		t.pages.dirty += p.size()
	}
	p.changed = true
}
