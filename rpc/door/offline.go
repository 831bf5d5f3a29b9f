package door

// LeavePagesToOwners keeps the frontends of a peer from deleting the pages of replaced collections, because those deletes
// could reach another side of the ring; see contract.OwnerTag.LaterPages. Call it before the first session.
func (i keysInternals) LeavePagesToOwners() { i.k.leavesPages = true }

// SetOffline tells the frontends of a peer how to find out whether it works offline. Call it before the first session.
func (i keysInternals) SetOffline(offline func() bool) { i.k.offline = offline }

// WorksOffline reports whether the server lacks a quorum, and serves single gets and plain writes by itself. A frontend
// should then not combine those into programs, which need a quorum.
func (i keysInternals) WorksOffline() bool { return i.k.offline != nil && i.k.offline() }
