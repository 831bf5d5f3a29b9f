package memcache

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/rpc/door"
)

// stat is a line of stats.
type stat struct {
	name  string
	value any
}

// statsOf are what "stats NAME" returns.
var statsOf = map[string]func(s *session) []stat{
	"":         generalStats,
	"settings": settings,
	"conns":    connections,
	"items":    func(*session) []stat { return nil }, // there are no classes of sizes
	"slabs": func(s *session) []stat {
		return []stat{{"active_slabs", 0}, {"total_malloced", s.door.capacity().used}}
	},
}

// generalStats are of this process. Of the items it counts only those that it owns.
func generalStats(s *session) []stat {
	d, c := s.door, &s.door.counts
	now, capacity, totals := time.Now(), d.capacity(), d.cfg.Metrics.Totals()
	if !s.visitor.ReadsAll() {
		capacity.items = 0
	}
	user, system := platform.CPUTime()
	return []stat{
		{"pid", os.Getpid()},
		{"uptime", int64(now.Sub(d.started).Seconds())},
		{"time", now.Unix()},
		{"version", version},
		{"pointer_size", strconv.IntSize},
		{"rusage_user", seconds(user)},
		{"rusage_system", seconds(system)},
		{"max_connections", cmp.Or(s.door.cfg.MaxConns, door.DefaultMaxConns)},
		{"curr_connections", totals.Open},
		{"total_connections", totals.Accepted},
		{"rejected_connections", totals.Refused},
		{"cmd_get", c.get.total()},
		{"cmd_set", c.set.total() + c.cas.total()},
		{"cmd_flush", c.flushes.Load()},
		{"cmd_touch", c.touch.total()},
		{"get_hits", c.get.hits.Load()},
		{"get_misses", c.get.misses.Load()},
		{"get_expired", c.expired.Load()},
		{"get_flushed", 0},
		{"delete_misses", c.delete.misses.Load()},
		{"delete_hits", c.delete.hits.Load()},
		{"incr_misses", c.incr.misses.Load()},
		{"incr_hits", c.incr.hits.Load()},
		{"decr_misses", c.decr.misses.Load()},
		{"decr_hits", c.decr.hits.Load()},
		{"cas_misses", c.cas.misses.Load()},
		{"cas_hits", c.cas.hits.Load()},
		{"cas_badval", c.cas.others.Load()},
		{"touch_hits", c.touch.hits.Load()},
		{"touch_misses", c.touch.misses.Load()},
		{"bytes_read", totals.Received},
		{"bytes_written", totals.Sent},
		{"limit_maxbytes", capacity.limit},
		{"accepting_conns", 1},
		{"listen_disabled_num", 0},
		{"threads", runtime.GOMAXPROCS(0)},
		{"bytes", capacity.used},
		{"curr_items", capacity.items},
		{"total_items", c.set.hits.Load() + c.cas.hits.Load()},
		{"evictions", capacity.evicted},
		{"reclaimed", 0},
	}
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.6f", d.Seconds()) }

func settings(s *session) []stat {
	d, evictions := s.door, "off"
	if b, ok := d.keys.Bound(d.cfg.Database); ok && b.Policy != "noeviction" {
		evictions = "on"
	}
	return []stat{
		{"maxbytes", d.capacity().limit},
		{"maxconns", cmp.Or(d.cfg.MaxConns, door.DefaultMaxConns)},
		{"verbosity", 0},
		{"evictions", evictions},
		{"num_threads", runtime.GOMAXPROCS(0)},
		{"cas_enabled", "yes"},
		{"item_size_max", d.cfg.MaxValue},
		{"binding_protocol", "auto-negotiate"},
		{"auth_enabled_sasl", yesNo(s.visitor.Asked())},
		{"auth_enabled_ascii", yesNo(s.visitor.Asked())},
		{"flush_enabled", yesNo(d.cfg.AllowFlush)},
		{"client_flags_size", 4},
	}
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func connections(s *session) []stat {
	d := s.door
	d.mu.Lock()
	defer d.mu.Unlock()
	open := slices.SortedFunc(maps.Keys(d.sessions), func(a, b *session) int { return cmp.Compare(a.number, b.number) })
	var stats []stat
	for _, other := range open {
		of := strconv.FormatInt(other.number, 10)
		stats = append(stats,
			stat{of + ":addr", "tcp:" + other.conn.RemoteAddr().String()},
			stat{of + ":listen_addr", "tcp:" + other.conn.LocalAddr().String()},
			stat{of + ":secs_since_last_cmd", int64(time.Since(time.Unix(0, other.latest.Load())).Seconds())})
	}
	return stats
}

// capacity is what the store of this process has.
type capacity struct{ used, limit, items, evicted int64 }

func (d *Door) capacity() capacity {
	if d.cfg.Status == nil {
		return capacity{}
	}
	st := d.cfg.Status()
	copies := 1 // of each item, in as many processes
	for _, n := range st.Nodes {
		copies = max(copies, len(n.Group))
	}
	r := capacity{used: st.Store.DiskBytes, limit: st.Store.DiskBytes + st.Store.FreeBytes}
	if st.Store.MemoryLimit > 0 {
		r.used, r.limit = st.Store.MemoryBytes, st.Store.MemoryLimit
	}
	if b, ok := d.keys.Bound(d.cfg.Database); ok {
		r.used, r.limit, r.evicted = b.Used, b.Share, b.Evicted
	}
	r.items = (st.Store.Records - st.Store.Tombstones) / int64(copies)
	return r
}

func readStats(s *session, args [][]byte, q *request) string {
	what := ""
	if len(args) > 0 {
		what = string(args[0])
	}
	of := statsOf[what]
	switch {
	case what == "reset":
		s.door.counts.reset()
		return answer("RESET")(s, args, q)
	case of == nil:
		return unknownCommand
	}
	q.reply = func(s *session, _ *request, out []byte) []byte {
		for _, st := range of(s) {
			out = fmt.Appendf(out, "STAT %s %v\r\n", st.name, st.value)
		}
		return line(out, "END")
	}
	return ""
}

// packetStats is stats in the binary protocol: a packet for each line, and an empty one at the end.
func packetStats(s *session, q *request, _ []byte) {
	of := statsOf[string(q.name)]
	switch {
	case string(q.name) == "reset":
		s.door.counts.reset()
		of = statsOf["items"] // nothing
	case of == nil:
		q.packet.refused, q.reply = notFound, sayPacket
		return
	}
	q.reply = func(s *session, q *request, out []byte) []byte {
		for _, st := range of(s) {
			out = q.appendPacket(out, 0, nil, []byte(st.name), fmt.Append(nil, st.value))
		}
		return q.appendPacket(out, 0, nil, nil, nil)
	}
}
