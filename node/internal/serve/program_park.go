package serve

// A program that lacks memory waits outside its queue, so that the other operations on its tag can continue. It has had
// no effect by then. When it returns to the end of the queue, it is therefore like a message that the network has
// delayed, and passes the same checks for deadlines and earlier attempts.

// reservation is an error with which the Runner asks that its first program be parked.
type reservation interface {
	error
	// Wait blocks, for a limited time, until the memory is reserved.
	Wait()
	// Release frees the memory, unless the Runner has claimed it.
	Release()
}

// Reservation returns the error that has parked the first program, or nil.
func (v view) Reservation() error { return v.jobs[0].reserved }

// park ends a turn whose first program must wait for memory.
func (t *turn) park(r reservation) {
	s, j := t.server, t.jobs[0]
	t.queue.putBack(t.jobs[1:])
	t.jobs = nil
	j.reserved = r
	s.Runtime.Go(func() {
		r.Wait()
		s.enqueue([]*job{j})
	})
}

// runnable returns how many of the turn's programs can share a call of the Runner. Only the first can use a reservation.
func (t *turn) runnable() int {
	n := min(len(t.jobs), maxPrograms)
	for i := 1; i < n; i++ {
		if t.jobs[i].reserved != nil {
			return i
		}
	}
	return n
}
