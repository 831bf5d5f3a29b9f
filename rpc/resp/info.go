package resp

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/rpc/channels"
	"github.com/chordkv/chord/rpc/door"
)

var infoCommand = command{
	spec: spec{
		Name: "info", Syntax: "[section ...]", Arity: -1, Group: "server", Since: "1.0.0",
		Differs: "returns only the fields that monitoring tools and client libraries read. [Key counts](#counting-keys) may be a second old, and `used_memory_peak` is the highest value that `INFO` has reported",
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
		return [][2]any{{"connected_clients", now}, {"maxclients", s.door.maxClients()}, {"blocked_clients", s.door.waitQueues.waiting()}}
	}},
	{"Memory", infoMemory},
	{"Persistence", infoPersistence},
	{"Stats", infoStats},
	{"Replication", infoReplication},
	{"CPU", func(context.Context, *session) [][2]any { return cpuLines() }},
	{"Commandstats", func(_ context.Context, s *session) [][2]any { return s.door.commandLines() }},
	{"Errorstats", func(_ context.Context, s *session) [][2]any {
		if !s.visitor.ReadsAll() { // the scripts of other clients choose their own error codes
			return nil
		}
		lines, _ := s.door.stats.errorLines()
		return lines
	}},
	// Some Redis Cluster clients check this first, and they work on the plain port too.
	{"Cluster", func(_ context.Context, s *session) [][2]any {
		if s.standalone || s.inScript() && s.singleShard() { // the owner does not know the client's port
			return [][2]any{{"cluster_enabled", 0}}
		}
		return [][2]any{{"cluster_enabled", 1}}
	}},
	{"Keyspace", infoKeyspace},
}

func info(ctx context.Context, s *session, args [][]byte) {
	wanted := strings.Fields(strings.ToLower(string(bytes.Join(args[1:], []byte(" ")))))
	all := slices.Contains(wanted, "all") || slices.Contains(wanted, "everything")
	usual := len(wanted) == 0 || slices.Contains(wanted, "default")
	if slices.Contains(wanted, "keyspace") && s.seesKeyspace() {
		s.door.sizes.refresh(ctx, s.door)
	}
	var text strings.Builder
	for _, part := range sections {
		byDefault := usual && part.name != "Commandstats"
		if !all && !byDefault && !slices.Contains(wanted, strings.ToLower(part.name)) {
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

// seesKeyspace reports whether INFO counts keys. A script would hold up its tag while the ring is counted.
func (s *session) seesKeyspace() bool { return !s.inScript() && s.visitor.Lists(s.db) }

// inScript reports whether the session runs a command for a script, and therefore has no connection.
func (s *session) inScript() bool { return s.client == nil }

func infoServer(_ context.Context, s *session) [][2]any {
	port := 0
	if !s.inScript() {
		if local, ok := s.client.conn.LocalAddr().(*net.TCPAddr); ok {
			port = local.Port
		}
	}
	up := time.Since(s.door.started)
	return [][2]any{
		{"redis_version", redisVersion},
		{"redis_mode", s.serverMode()},
		{"chord_version", s.door.cfg.Version},
		{"os", runtime.GOOS + " " + runtime.GOARCH},
		{"arch_bits", strconv.IntSize},
		{"process_id", os.Getpid()},
		{"run_id", s.door.runID},
		{"tcp_port", port},
		{"uptime_in_seconds", int(up.Seconds())},
		{"uptime_in_days", int(up.Hours() / 24)},
	}
}

// newRunID returns an identifier by which monitoring tools notice a restart.
func newRunID() string {
	var id [20]byte
	rand.Read(id[:]) // never fails
	return fmt.Sprintf("%x", id)
}

func (d *Door) maxClients() int { return cmp.Or(d.cfg.MaxConns, door.DefaultMaxConns) }

func infoMemory(_ context.Context, s *session) [][2]any {
	used, limit, policy, _ := s.eviction()
	human := func(n int64) string { return fmt.Sprintf("%.2fM", float64(n)/(1<<20)) }
	lines := [][2]any{{"used_memory", used}, {"used_memory_human", human(used)}}
	var peak int64
	if s.seesMemory() {
		peak = s.door.notePeak(s.db, used)
	}
	lines = append(lines, [2]any{"used_memory_peak", peak}, [2]any{"used_memory_peak_human", human(peak)})
	if resident := residentBytes(); resident > 0 {
		lines = append(lines, [2]any{"used_memory_rss", resident}, [2]any{"used_memory_rss_human", human(resident)})
	}
	return append(lines, [2]any{"maxmemory", limit}, [2]any{"maxmemory_human", human(limit)}, [2]any{"maxmemory_policy", policy})
}

// notePeak returns the highest used_memory that INFO has reported in a database, including used.
func (d *Door) notePeak(db int, used int64) int64 {
	for peak := &d.stats.memoryPeaks[db]; ; {
		old := peak.Load()
		highest := max(old, used)
		stored := peak.CompareAndSwap(old, highest)
		if stored {
			return highest
		}
	}
}

func infoStats(_ context.Context, s *session) [][2]any {
	d := s.door
	totals := d.totals()
	_, errorReplies := d.stats.errorLines()
	_, _, _, evicted := s.eviction()
	return [][2]any{
		{"total_connections_received", totals.connections},
		{"total_commands_processed", d.commandsProcessed()},
		{"instantaneous_ops_per_sec", int64(d.activity.Rate(activity.Redis, time.Now()))},
		{"total_net_input_bytes", totals.Received},
		{"total_net_output_bytes", totals.Sent},
		{"rejected_connections", totals.Refused},
		{"expired_keys", totals.expired},
		{"evicted_keys", evicted},
		{"keyspace_hits", d.stats.hits.Load()},
		{"keyspace_misses", d.stats.misses.Load()},
		{"pubsub_channels", d.cfg.Channels.LocalCount(channels.Channel)},
		{"pubsub_patterns", d.cfg.Channels.LocalCount(channels.Pattern)},
		{"total_error_replies", errorReplies},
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
