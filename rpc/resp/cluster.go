package resp

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

var clusterCommand = command{
	spec: spec{Name: "cluster", Arity: -2, Group: "cluster", Since: "3.0.0"},
	sub: []command{
		{spec: spec{Name: "cluster|slots", Arity: 2, Group: "cluster", Since: "3.0.0"}, serve: inCluster(clusterSlots)},
		{spec: spec{Name: "cluster|shards", Arity: 2, Group: "cluster", Since: "7.0.0"}, serve: inCluster(clusterShards)},
		{spec: spec{Name: "cluster|nodes", Arity: 2, Group: "cluster", Since: "3.0.0"}, serve: inCluster(clusterNodes)},
		{spec: spec{Name: "cluster|info", Arity: 2, Group: "cluster", Since: "3.0.0"}, serve: inCluster(clusterInfo)},
		{spec: spec{Name: "cluster|myid", Arity: 2, Group: "cluster", Since: "3.0.0"}, serve: inCluster(clusterID)},
		{spec: spec{Name: "cluster|keyslot", Syntax: "key", Arity: 3, Group: "cluster", Since: "3.0.0"}, serve: clusterKeySlot},
		{spec: spec{Name: "cluster|countkeysinslot", Syntax: "slot", Arity: 3, Group: "cluster", Since: "3.0.0"}, serve: clusterKeysIn},
		{
			spec:  spec{Name: "cluster|getkeysinslot", Syntax: "slot count", Arity: 4, Group: "cluster", Since: "3.0.0"},
			serve: clusterKeysIn,
		},
	},
}

// probesForCluster reports whether a client's library asks for a cluster although it was given a single server, and
// then refuses commands on keys in several slots. Such a client is told on the plain port that there is no cluster.
func probesForCluster(client details, hasClusterPort bool) bool {
	switch {
	case client.driver == "rueidis", client.driver == "valkey": // they panic on such a command
		return true
	case client.driver == "SE.Redis", strings.Contains(client.name, "(SE.Redis-"): // older versions set only the name
		return hasClusterPort
	}
	return false
}

// inCluster wraps a command that describes the cluster.
func inCluster(serve serveFunc) serveFunc {
	return func(ctx context.Context, s *session, args [][]byte) {
		if !s.cluster && probesForCluster(s.client.get(), s.door.slots().processes[0].Cluster) {
			s.Fail(errNoCluster)
			return
		}
		serve(ctx, s, args)
	}
}

// at returns the address at which this client can reach a server.
func (s *session) at(p *Process) (host string, port int) {
	if tcp, ok := s.client.conn.LocalAddr().(*net.TCPAddr); ok {
		host, port = tcp.IP.String(), tcp.Port
	}
	return cmp.Or(p.Host, host), cmp.Or(p.Port, port)
}

func clusterSlots(_ context.Context, s *session, _ [][]byte) {
	t := s.door.slots()
	ranges := t.ranges()
	s.Array(len(ranges))
	for _, r := range ranges {
		who := t.shard(r.owner)
		s.Array(2 + len(who))
		s.Integer(int64(r.first))
		s.Integer(int64(r.last))
		for i := range who {
			host, port := s.at(&who[i])
			s.Array(4)
			s.Text(host)
			s.Integer(int64(port))
			s.Text(who[i].id())
			s.Array(0)
		}
	}
}

func clusterShards(_ context.Context, s *session, _ [][]byte) {
	t := s.door.slots()
	shards := t.byOwner()
	s.Array(len(shards))
	for _, ranges := range shards {
		s.Map(2)
		s.Text("slots")
		s.Array(2 * len(ranges))
		for _, r := range ranges {
			s.Integer(int64(r.first))
			s.Integer(int64(r.last))
		}
		who := t.shard(ranges[0].owner)
		s.Text("nodes")
		s.Array(len(who))
		for i := range who {
			s.node(&who[i], roleOf(i))
		}
	}
}

// node writes a server's entry in CLUSTER SHARDS.
func (s *session) node(p *Process, role string) {
	host, port := s.at(p)
	s.Map(8)
	for _, p := range [...][2]string{{"id", p.id()}, {"ip", host}, {"endpoint", host}, {"role", role}, {"health", "online"}} {
		s.Text(p[0])
		s.Text(p[1])
	}
	for _, name := range []string{"port", "tls-port"} { // the client knows which of the two applies
		s.Text(name)
		s.Integer(int64(port))
	}
	s.Text("replication-offset")
	s.Integer(0)
}

// roleOf returns the role of the server at an index in its shard.
func roleOf(i int) string {
	if i > 0 {
		return "replica"
	}
	return "master"
}

func clusterNodes(_ context.Context, s *session, _ [][]byte) {
	t := s.door.slots()
	var text strings.Builder
	for _, ranges := range t.byOwner() {
		who := t.shard(ranges[0].owner)
		for i := range who {
			host, port := s.at(&who[i])
			flags, master := "", "-"
			if who[i].id() == t.processes[0].id() {
				flags = "myself,"
			}
			if flags += "master"; i > 0 {
				flags, master = "slave", who[0].id()
			}
			fmt.Fprintf(&text, "%s %s:%d@0 %s %s 0 0 1 connected", who[i].id(), host, port, flags, master) // IPv6 without brackets, as in Redis
			for _, r := range ranges {
				if i > 0 {
					break
				}
				if fmt.Fprintf(&text, " %d", r.first); r.last > r.first {
					fmt.Fprintf(&text, "-%d", r.last)
				}
			}
			text.WriteString("\n")
		}
	}
	s.Verbatim(text.String())
}

func clusterInfo(_ context.Context, s *session, _ [][]byte) {
	t := s.door.slots()
	s.Verbatim(fmt.Sprintf("cluster_enabled:1\r\ncluster_state:ok\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%[1]d\r\n"+
		"cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:%d\r\ncluster_size:%d\r\ncluster_current_epoch:1\r\ncluster_my_epoch:1\r\n",
		ring.Slots, len(t.processes), len(t.byOwner())))
}

func clusterID(_ context.Context, s *session, _ [][]byte) { s.Text(s.door.slots().processes[0].id()) }

func clusterKeySlot(_ context.Context, s *session, args [][]byte) {
	s.Integer(int64(ring.Slot(args[2])))
}

// clusterKeysIn serves CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT.
func clusterKeysIn(ctx context.Context, s *session, args [][]byte) {
	slot, ok := redis.ParseInt(args[2])
	most, ok2 := redis.ParseInt(args[len(args)-1])
	if !ok || !ok2 {
		s.Fail(redis.ErrInteger)
		return
	}
	if slot < 0 || slot >= ring.Slots || most < 0 {
		s.Fail(redis.Error("ERR Invalid slot or number of keys"))
		return
	}
	names, err := s.inSlot(ctx, int(slot))
	switch {
	case err != nil:
		s.Fail(failureOf(err))
	case len(args) == 3:
		s.Integer(int64(len(names)))
	default:
		s.Bulks(names[:min(int64(len(names)), most)])
	}
}

// inSlot returns the names of the keys in a slot. Normally they form one key range. With SHA-256 placement, and in
// databases other than 0, it has to scan all keys.
func (s *session) inSlot(ctx context.Context, slot int) (names [][]byte, err error) {
	wanted := func(name []byte) bool { return ring.Slot(name) == slot }
	if s.db != 0 || !s.door.slots().ordered {
		return s.names(ctx, nil, wanted)
	}
	ctx, cancel := s.withScanTimeout(ctx)
	defer cancel()
	arc := ring.Arc{After: beginOf(slot).Prev(), Through: beginOf(slot + 1).Prev()}
	err = s.door.walk(ctx, arc, 0, func(key []byte) bool { return s.mine(key) && wanted(key) }, func(r node.Record) error {
		names = append(names, r.Key)
		return nil
	})
	return append(names, s.probedNames(func(key []byte) bool { return s.inScope(key) && wanted(key) })...), err
}
