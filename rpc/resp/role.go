package resp

import (
	"context"
)

// Every server accepts writes, so it reports the role of a master. The replica port reports the role of a replica,
// because libraries that read from replicas check the role.

func (d *Door) inSyncReplicas() int {
	if d.roles != nil {
		return d.roles.InSyncReplicas()
	}
	return 0
}

// master returns the address that Sentinel clients are given for the selected database.
func (s *session) master() (host string, port int) {
	if s.door.roles != nil {
		return s.door.roles.Master(s.shownDB())
	}
	return "", 0
}

func (s *session) helloRole() string {
	if s.replica {
		return "replica"
	}
	return "master"
}

func role(_ context.Context, s *session, _ [][]byte) {
	if !s.replica {
		s.Array(3)
		s.Text("master")
		s.Integer(0)
		s.Array(0)
		return
	}
	host, port := s.master()
	s.Array(5)
	s.Text("slave")
	s.Text(host)
	s.Integer(int64(port))
	s.Text("connected")
	s.Integer(0)
}

// infoReplication counts the replicas of a master, but gives no addresses. A client would find masters there.
func infoReplication(_ context.Context, s *session) [][2]any {
	if !s.replica {
		return [][2]any{{"role", "master"}, {"connected_slaves", s.door.inSyncReplicas()}}
	}
	host, port := s.master()
	return [][2]any{
		{"role", "slave"},
		{"master_host", host},
		{"master_port", port},
		{"master_link_status", "up"},
		{"master_sync_in_progress", 0},
		{"slave_read_only", 0},
		{"connected_slaves", 0},
	}
}
