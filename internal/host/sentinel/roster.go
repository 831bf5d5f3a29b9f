package sentinel

import (
	"slices"
	"sync"
	"time"
)

// Clients wait for the dead addresses that they are given, so a server that never returns must not stay listed forever.
const (
	forgetAfter = 24 * time.Hour
	// minUp is how many servers must be up before another is forgotten. Clients may insist on three Sentinels.
	minUp = 3
	// maxDown limits the list in a large ring that has lost many servers.
	maxDown = 16
)

// member is a server that the Sentinel has seen with a stand-alone port.
type member struct {
	Server              // as it was last advertised
	downSince time.Time // zero while the server is up and advertises its ports
}

func (m member) down() bool { return !m.downSince.IsZero() }

// roster remembers the servers that gossip no longer lists. Redis Sentinel keeps failed instances in its lists too, and
// clients depend on that.
type roster struct {
	mu      sync.Mutex
	members []member // replaced, never modified
}

// members updates the roster and returns it: the local server, the other servers that are up, and then those that are
// down, starting with the latest failure. The caller must not modify the list.
func (s *Sentinel) members() []member {
	s.roster.mu.Lock() // before the ring is asked, so that an outdated answer cannot undo Forget
	defer s.roster.mu.Unlock()
	var list []member
	taken := make(map[string]bool) // the IDs and addresses of the servers that are up
	for i, server := range s.cfg.Ring.Servers() {
		if i == 0 || server.Single != "" {
			list = append(list, member{Server: server})
			taken[server.ID], taken[server.Addr], taken[server.Single] = true, true, true
		}
	}
	up, now := len(list), time.Now()
	// A new server takes the place of the one that has been down longest. Otherwise replaced servers would accumulate,
	// and would soon outnumber those of a healthy ring in CKQUORUM.
	limit := min(len(s.roster.members), up+maxDown)
	for _, m := range s.roster.members {
		if !m.down() {
			m.downSince = now
		}
		superseded := taken[m.ID] || taken[m.Addr] || taken[m.Single]
		expired := up >= minUp && now.Sub(m.downSince) >= forgetAfter
		if !superseded && !expired && len(list) < limit {
			list = append(list, m)
		}
	}
	s.roster.members = list
	return list
}

// Forget stops listing a server that has left the ring. Call it once Ring.Servers no longer returns the server.
func (s *Sentinel) Forget(id string) {
	s.roster.mu.Lock()
	defer s.roster.mu.Unlock()
	s.roster.members = slices.DeleteFunc(slices.Clone(s.roster.members), func(m member) bool { return m.ID == id })
}

// otherSentinels returns the members that have a Sentinel port, except the local server.
func otherSentinels(members []member) []member {
	return slices.DeleteFunc(slices.Clone(members[1:]), func(m member) bool { return m.Sentinel == "" })
}

// countSentinels returns the number of Sentinels, including the local one and those that are down.
//
// The roster lacks a server that was already down when this one started, but the replica sets still name it. Its ports
// are unknown, so it is counted but not listed.
func (s *Sentinel) countSentinels(members []member) int {
	unknown := make(map[string]bool)
	for _, addr := range s.cfg.Ring.Replicas() {
		unknown[addr] = true
	}
	for _, server := range s.cfg.Ring.Servers() {
		delete(unknown, server.Addr)
	}
	for _, m := range members {
		delete(unknown, m.Addr)
	}
	return 1 + len(otherSentinels(members)) + len(unknown)
}
