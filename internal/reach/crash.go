package reach

// A server whose port refuses connections, and that gossip reports as dead, has crashed, so no bridge can reach it.
// Neither sign is enough by itself. A firewall can refuse connections on a single link, and gossip asks only a few
// servers before it reports a death.

// Gossiped records whether gossip reports the peer as dead.
func (t *Table) Gossiped(addr string, dead bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !dead && t.peers[addr] == nil {
		return
	}
	p := t.peer(addr)
	p.reportedDead = dead
	if t.crashedUnneeded(p) {
		t.forgetOutage(p)
	}
	if !dead && p.forgotten {
		p.forgotten = false
		t.ring.Back(p.addr)
	}
}

// forgetOutage stops probing p. No probe will notice its return, so Gossiped reports that if p has crashed.
func (t *Table) forgetOutage(p *peer) {
	crashed := t.crashedUnneeded(p)
	t.setRoute(p, Route{})
	p.forgotten = crashed
}

// crashedUnneeded reports whether an outage can be forgotten, because the peer has crashed and has not been called since.
func (t *Table) crashedUnneeded(p *peer) bool {
	return p.route.State == Down && t.crashed(p) && !p.neededSinceVerdict()
}

// crashed reports whether it is pointless to try bridges to a peer that is down.
func (t *Table) crashed(p *peer) bool {
	refuses := p.outage.rejected != 0 && !p.outage.restarted()
	return p.reportedDead && refuses && !p.outage.calling(t.net.Now())
}
