package door

// SetOffline tells the frontends of a peer how to find out whether it works offline. Call it before the first session.
func (i keysInternals) SetOffline(offline func() bool) { i.k.offline = offline }

// WorksOffline reports whether the server lacks a quorum, and serves single gets and plain writes by itself. A frontend
// should then not combine those into programs, which need a quorum.
func (i keysInternals) WorksOffline() bool { return i.k.offline != nil && i.k.offline() }
