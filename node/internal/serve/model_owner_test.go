package serve

// This file has the steps of the owner in the model of model_test.go.

// ownerSteps yields what the owner can do once its batch has committed.
func (m *model) ownerSteps(s state, next func(state)) {
	staged := m.operations[s.op].first == announcing
	switch s.phase {
	case idle, writingBack, deletingJournal:
		m.openJournal(s, next)
	case writingSingle:
		s.allowed = s.results[s.op].bit()
		if journal := s.stores[0][journalSlot]; journal%4 == toApply && m.without == ruleNoBypass {
			s.op = journal / 4
			next(m.send(s, deletingJournal))
			return
		}
		next(m.send(s, idle))
	case announcing:
		next(m.send(s, writingSegment))
	case writingSegment:
		if m.without == ruleStagedCommit {
			next(m.send(s, writingKeys))
			return
		}
		next(m.send(s, writingJournal))
	case writingJournal:
		if s.carries { // the client of the previous operation gets its reply
			s.allowed = s.results[s.op-1].bit() | s.results[s.op].bit()
		}
		if staged { // the earliest time at which journal_reply.go can answer the client
			s.allowed = s.results[s.op].bit()
		}
		next(m.send(s, writingKeys))
		if !staged && m.follows(&s, writingJournal) {
			next(m.overlap(s))
		}
	case writingKeys:
		m.keysWritten(s, staged, next)
	case retiring:
		next(m.send(s, deletingSegment))
	case deletingSegment:
		next(m.send(s, deletingJournal))
	}
}

// openJournal recovers the journal in the owner's store. If there is none, a client reads the keys, and the next
// operation may start.
func (m *model) openJournal(s state, next func(state)) {
	store := s.stores[0]
	if journal := store[journalSlot]; journal != 0 && journal%4 != deleted && m.without != ruleRecover {
		s.op, s.waiting = journal/4, false
		switch {
		case journal%4 != toApply:
			s = m.send(s, retiring)
		case m.operations[s.op].first == announcing && store[segmentSlot] != 2*s.op:
			s.broken = segmentMissing
		default:
			s = m.send(s, writingKeys)
		}
		next(s)
		return
	}
	seen := m.read(store)
	s.broken = m.check(&s, seen)
	s.allowed = seen.bit()
	next(m.send(s, idle))
	if s.broken == "" && int(s.started)+1 < len(m.operations) {
		next(m.begin(s, seen))
	}
}

// keysWritten answers the client, and then removes the journal or replaces it with that of the next operation.
func (m *model) keysWritten(s state, staged bool, next func(state)) {
	answered := s.waiting
	if answered {
		s.allowed, s.waiting = s.results[s.op].bit(), false
	}
	switch {
	case staged && m.without == ruleRetire:
		next(m.send(s, deletingSegment))
	case staged:
		next(m.send(s, retiring))
	default:
		next(m.send(s, deletingJournal))
		bypasses := m.without == ruleNoBypass && m.follows(&s, writingSingle)
		if answered && (bypasses || m.follows(&s, writingJournal) || m.follows(&s, announcing)) {
			next(m.begin(s, m.read(s.stores[0])))
		}
	}
}

// follows reports whether there is a next operation, and it starts with the given phase.
func (m *model) follows(s *state, first phase) bool {
	return int(s.started)+1 < len(m.operations) && m.operations[s.started+1].first == first
}

// begin executes the next operation on the values that it has read, and sends its first batch.
func (m *model) begin(s state, read values) state {
	s.started++
	s.op, s.waiting = s.started, true
	op := m.operations[s.op]
	for key, e := range op.effects {
		if e != keeps {
			s.journals[s.op][key] = s.op
			read[key] = m.read(versions{s.op, s.op})[key]
		}
	}
	s.results[s.op] = read
	s.allowed |= read.bit()
	switch {
	case op.first == writingJournal && m.without == ruleJournal:
		return m.send(s, writingKeys)
	case op.first == announcing && m.without == ruleAnnounce:
		return m.send(s, writingSegment)
	}
	return m.send(s, op.first)
}

// overlap executes the next operation, and sends its journal together with the keys of the current one.
func (m *model) overlap(s state) state {
	previous, read := s.op, s.results[s.op]
	if m.without == ruleOverlapReads {
		read = m.read(s.stores[0])
	}
	s = m.begin(s, read)
	s.carries = true
	for key, e := range m.operations[previous].effects {
		if e == keeps {
			continue
		}
		s.batch[key] = previous
		if m.without != ruleOverlapKeeps {
			s.journals[s.op][key] = max(s.journals[s.op][key], previous)
		}
	}
	return s
}

// send starts the batch of a phase.
func (m *model) send(s state, p phase) state {
	if p == writingSegment && m.without == ruleSegmentsFirst {
		s = m.send(s, writingJournal)
		s.batch[segmentSlot] = 2 * s.op
		return s
	}
	s.phase, s.batch, s.carries = p, versions{}, false
	switch p {
	case idle:
		s.op, s.waiting = 0, false
	case writingSingle, writingKeys:
		for key, version := range s.journals[s.op] {
			// A live owner writes only the keys of its own operation, and recovery writes all keys in the journal.
			if version == s.op || !s.waiting {
				s.batch[key] = version
			}
		}
	case announcing:
		s.batch[journalSlot] = 4*s.op + announced
	case writingJournal:
		s.batch[journalSlot] = 4*s.op + toApply
	case retiring:
		s.batch[journalSlot] = 4*s.op + retired
	case deletingJournal:
		s.batch[journalSlot] = 4*s.op + deleted
	case writingSegment:
		s.batch[segmentSlot] = 2 * s.op
	case deletingSegment:
		s.batch[segmentSlot] = 2*s.op + 1
	}
	return s
}
