package resp

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/rpc/door"
)

// stats counts what clients do, for INFO. The counts for each command are in commandStats.
type stats struct {
	hits, misses atomic.Int64

	mu     sync.Mutex
	errors map[string]*int64 // error replies by their prefix
	before totals            // at the last CONFIG RESETSTAT

	memoryPeaks [door.AllDatabases]atomic.Int64 // see notePeak
}

// totals are counters that are kept elsewhere and cannot be reset.
type totals struct {
	door.Totals
	connections, expired int64
}

type commandStats struct{ calls, nanos, rejected, failed atomic.Int64 }

func (s *stats) add(p *pipeline) {
	if p.hits != 0 {
		s.hits.Add(p.hits)
	}
	if p.misses != 0 {
		s.misses.Add(p.misses)
	}
}

// count records a command and its reply. cmd is nil if the command did not run.
func (s *stats) count(cmd *command, took time.Duration, how door.Failure, reply []byte) {
	failed := isErrorReply(reply)
	if failed {
		s.countError(reply[1:])
	}
	if cmd == nil {
		return
	}
	cmd.stats.calls.Add(1)
	cmd.stats.nanos.Add(int64(took))
	if failed {
		cmd.stats.failed.Add(1)
	}
	switch how { // in the metrics, all errors that the command itself produces have one outcome
	case 0, door.WrongForm, door.Chunked, door.NotNumber, door.Overflow:
		if how = 0; failed {
			how = door.Refused
		}
	}
	cmd.metric.Done(took, how)
}

// reject records that a command was refused before it could run. cmd is nil if args did not resolve to a command.
func (d *Door) reject(cmd *command, args [][]byte) {
	if cmd == nil {
		if cmd = d.commands.find(args[0]); cmd != nil && cmd.sub != nil && len(args) > 1 {
			cmd = cmd.find(args[1])
		}
	}
	if cmd != nil {
		cmd.stats.rejected.Add(1)
	}
}

// A script can return any text as an error. Prefixes that are unusual, or too many, count as otherError.
const (
	maxErrorPrefixes = 128
	maxErrorPrefix   = 32
	otherError       = "ERR"
)

func (s *stats) countError(text []byte) {
	end := bytes.IndexFunc(text, func(r rune) bool { return (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_' })
	prefix := []byte(otherError)
	if end > 0 && end <= maxErrorPrefix && (text[end] == ' ' || text[end] == '\r') {
		prefix = text[:end]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.errors == nil {
		s.errors = map[string]*int64{otherError: new(int64)}
	}
	n := s.errors[string(prefix)]
	switch {
	case n != nil:
	case len(s.errors) >= maxErrorPrefixes:
		n = s.errors[otherError]
	default:
		n = new(int64)
		s.errors[string(prefix)] = n
	}
	*n++
}

// errorLines returns the Errorstats section of INFO, and the total number of errors.
func (s *stats) errorLines() (lines [][2]any, total int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, prefix := range slices.Sorted(maps.Keys(s.errors)) {
		if n := *s.errors[prefix]; n > 0 {
			lines, total = append(lines, [2]any{"errorstat_" + prefix, fmt.Sprintf("count=%d", n)}), total+n
		}
	}
	return lines, total
}

// each calls visit for every command and subcommand, in no particular order.
func (c commands) each(visit func(*command)) {
	for _, cmd := range c {
		visit(cmd)
		for i := range cmd.sub {
			visit(&cmd.sub[i])
		}
	}
}

// commandLines returns the Commandstats section of INFO.
func (d *Door) commandLines() (lines [][2]any) {
	byName := map[string]string{}
	d.commands.each(func(cmd *command) {
		calls, rejected, micros := cmd.stats.calls.Load(), cmd.stats.rejected.Load(), cmd.stats.nanos.Load()/1000
		if calls+rejected > 0 {
			byName[cmd.Name] = fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
				calls, micros, float64(micros)/float64(max(calls, 1)), rejected, cmd.stats.failed.Load())
		}
	})
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		lines = append(lines, [2]any{"cmdstat_" + name, byName[name]})
	}
	return lines
}

func (d *Door) commandsProcessed() (total int64) {
	d.commands.each(func(cmd *command) { total += cmd.stats.calls.Load() })
	return total
}

func (d *Door) totalsSinceStart() totals {
	t := totals{Totals: d.cfg.Metrics.Totals()}
	_, t.connections = d.clients.count()
	if d.cfg.Expired != nil {
		t.expired = d.cfg.Expired()
	}
	return t
}

// totals returns the totals since the last CONFIG RESETSTAT.
func (d *Door) totals() totals {
	d.stats.mu.Lock()
	defer d.stats.mu.Unlock()
	t, before := d.totalsSinceStart(), &d.stats.before
	t.Refused, t.Received, t.Sent = t.Refused-before.Refused, t.Received-before.Received, t.Sent-before.Sent
	t.connections, t.expired = t.connections-before.connections, t.expired-before.expired
	return t
}

// resetStats implements CONFIG RESETSTAT. The Prometheus metrics are not affected.
func (d *Door) resetStats() {
	d.commands.each(func(cmd *command) {
		for _, n := range []*atomic.Int64{&cmd.stats.calls, &cmd.stats.nanos, &cmd.stats.rejected, &cmd.stats.failed} {
			n.Store(0)
		}
	})
	d.stats.hits.Store(0)
	d.stats.misses.Store(0)
	d.stats.mu.Lock()
	defer d.stats.mu.Unlock()
	d.stats.errors, d.stats.before = nil, d.totalsSinceStart()
}
