package resp

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"time"
)

var infoCommand = command{
	spec: spec{
		Name: "info", Syntax: "[section ...]", Arity: -1, Group: "server", Since: "1.0.0",
		Differs: "returns only the fields that monitoring tools and client libraries read. Key counts above 1,000 are estimates",
	},
	serve: info,
}

// section is a part of INFO.
type section struct {
	name  string
	lines func(ctx context.Context, s *session) [][2]any
}

var sections = []section{
	{"Server", infoServer},
	{"Clients", func(_ context.Context, s *session) [][2]any {
		now, _ := s.door.clients.count()
		return [][2]any{{"connected_clients", now}, {"blocked_clients", s.door.waitQueues.waiting()}}
	}},
	{"Memory", func(_ context.Context, s *session) [][2]any {
		used, limit := s.door.memory()
		return [][2]any{
			{"used_memory", used},
			{"used_memory_human", fmt.Sprintf("%.2fM", float64(used)/(1<<20))},
			{"maxmemory", limit},
			{"maxmemory_policy", "noeviction"},
		}
	}},
	{"Persistence", func(context.Context, *session) [][2]any { return [][2]any{{"loading", 0}} }},
	{"Stats", func(_ context.Context, s *session) [][2]any {
		_, ever := s.door.clients.count()
		return [][2]any{
			{"total_connections_received", ever},
			{"total_commands_processed", s.door.stats.commands.Load()},
			{"keyspace_hits", s.door.stats.hits.Load()},
			{"keyspace_misses", s.door.stats.misses.Load()},
			{"evicted_keys", 0},
		}
	}},
	{"Replication", func(context.Context, *session) [][2]any {
		return [][2]any{{"role", "master"}, {"connected_slaves", 0}}
	}},
	// Some Redis Cluster clients check this first, and they work on the plain port too.
	{"Cluster", func(_ context.Context, s *session) [][2]any {
		if s.standalone {
			return [][2]any{{"cluster_enabled", 0}}
		}
		return [][2]any{{"cluster_enabled", 1}}
	}},
	{"Keyspace", func(_ context.Context, s *session) [][2]any {
		var lines [][2]any
		if !s.visitor.ReadsAll() {
			return nil
		}
		for db, n := range s.databaseSizes() {
			if n.keys > 0 {
				lines = append(lines, [2]any{fmt.Sprintf("db%d", db), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=0", n.keys, n.expires)})
			}
		}
		return lines
	}},
}

func info(ctx context.Context, s *session, args [][]byte) {
	wanted := strings.Fields(strings.ToLower(string(bytes.Join(args[1:], []byte(" ")))))
	all := len(wanted) == 0 || slices.ContainsFunc(wanted, func(w string) bool { return w == "all" || w == "default" || w == "everything" })
	var text strings.Builder
	for _, part := range sections {
		if !all && !slices.Contains(wanted, strings.ToLower(part.name)) {
			continue
		}
		if text.Len() > 0 {
			text.WriteString("\r\n")
		}
		fmt.Fprintf(&text, "# %s\r\n", part.name)
		for _, line := range part.lines(ctx, s) {
			fmt.Fprintf(&text, "%v:%v\r\n", line[0], line[1])
		}
	}
	s.Verbatim(text.String())
}

func infoServer(_ context.Context, s *session) [][2]any {
	port := 0
	if local, ok := s.client.conn.LocalAddr().(*net.TCPAddr); ok {
		port = local.Port
	}
	up := time.Since(s.door.started)
	return [][2]any{
		{"redis_version", redisVersion},
		{"redis_mode", s.serverMode()},
		{"chord_version", s.door.cfg.Version},
		{"os", runtime.GOOS + " " + runtime.GOARCH},
		{"process_id", os.Getpid()},
		{"tcp_port", port},
		{"uptime_in_seconds", int(up.Seconds())},
		{"uptime_in_days", int(up.Hours() / 24)},
	}
}

// memory returns the size and the limit of an in-memory store. Without such a limit, it returns the memory that the
// process holds.
func (d *Door) memory() (used, limit int64) {
	if d.cfg.Status != nil {
		if st := d.cfg.Status().Store; st.MemoryLimit > 0 {
			return st.MemoryBytes, st.MemoryLimit
		}
	}
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64() - sample[1].Value.Uint64()), 0
}
