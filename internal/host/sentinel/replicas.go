package sentinel

import (
	"fmt"
	"maps"
	"slices"
)

// replica is an entry of SENTINEL REPLICAS.
type replica struct {
	member
	addr   string
	usable bool
}

// replicasOf returns the replica ports of all members, and the stand-alone ports of all members except the master.
//
// The stand-alone ports are listed for StackExchange.Redis. It chooses one master among the addresses that it was given
// when it connected. If it is later sent to another address, it also keeps using its earlier choice, and its commands
// overtake each other. Those ports report the role of a master, which other libraries reject in a replica. They are
// therefore always flagged as down, which StackExchange.Redis ignores. See docs/decisions/0047-sentinel-replicas.md.
func replicasOf(master Server, members []member) (list []replica) {
	for _, m := range members {
		if m.Replica != "" {
			list = append(list, replica{m, m.Replica, !m.down()})
		}
		if m.Single != master.Single {
			list = append(list, replica{m, m.Single, false})
		}
	}
	return list
}

func (c *session) replicas(name Name) {
	if !slices.Contains(c.listed, name) {
		c.listed = append(c.listed, name)
	}
	master := c.sentinel.master(name.Database).Server
	host, port := split(master.Single)
	list := replicasOf(master, c.sentinel.members())
	c.Array(len(list))
	for _, r := range list {
		flags, fields := health("slave", r.usable, r.downSince)
		link := "ok"
		if !r.usable {
			link = "err"
		}
		fields = append(fields, "role-reported", "slave", "master-link-status", link, "master-host", host, "master-port", port,
			"slave-priority", "100", "slave-repl-offset", "0")
		c.record(r.addr, r.addr, r.ID, flags, fields...)
	}
}

// announceReplicas publishes the changes of the replica ports between two states of the roster. Some libraries list the
// replicas again only after such an event.
func (s *Sentinel) announceReplicas(before, after []member) {
	was, is := replicaPorts(before), replicaPorts(after)
	for _, addr := range slices.Sorted(maps.Keys(was)) {
		if was[addr] && !is[addr] {
			s.announceReplica("+sdown", addr)
		}
	}
	for _, addr := range slices.Sorted(maps.Keys(is)) {
		switch wasUp, known := was[addr]; {
		case is[addr] && !known:
			s.announceReplica("+slave", addr)
		case is[addr] && !wasUp:
			s.announceReplica("-sdown", addr)
		}
	}
}

// replicaPorts returns whether each replica port is up.
func replicaPorts(members []member) map[string]bool {
	up := make(map[string]bool)
	for _, m := range members {
		if m.Replica != "" {
			up[m.Replica] = !m.down()
		}
	}
	return up
}

func (s *Sentinel) announceReplica(event, addr string) {
	for _, name := range s.cfg.Names {
		s.publish(name, event, fmt.Sprintf("slave %s %s @ %s %s", addr, spaced(addr), name.Text, spaced(s.Master(name.Database))))
	}
}
