package experiment

import (
	"encoding/binary"
	"encoding/csv"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// The indexes of rawFiles.
const (
	rawOperations = iota
	rawMembership
	rawTraffic
	rawPositions
)

var rawFiles = []datafile{
	rawOperations: {name: "operations", title: "Operations as their clients saw them", columns: []Column{
		{Name: "begin", Unit: "s", Doc: "when the client issued the operation"},
		{Name: "end", Unit: "s", Doc: "when the client got the outcome or gave up"},
		{Name: "workload", Doc: "index of the workload entry"},
		{Name: "op", Doc: "kind of operation"},
		{Name: "host", Doc: "number of the machine that issued the operation; -1 if the ring had no member"},
		{Name: "key", Doc: "empty for a lookup of a random identifier"},
		{Name: "phase", Doc: "preload, warmup or measured; the totals count only measured operations"},
		{Name: "outcome", Doc: "done, wrong (a lookup), failed, unknown (a write) or aborted (its own server stopped)"},
		{Name: "detail", Doc: "stale (a get that is done), skipped (a lookup that is done, but skipped an unreachable owner), conflict (a false condition, or a watched key that has changed) or empty"},
		{Name: "attempts", Doc: "1 plus the retries; 1 if the client gave up on its server"},
		{Name: "hops", Doc: "successful RPCs of a lookup"},
		{Name: "timeouts", Doc: "unanswered RPCs of a lookup"},
		classColumn,
		{Name: "position", Doc: "position of the key or identifier on the ring, from 0 to 1"},
		{Name: "owner", Doc: "number of the machine that a lookup returned, or that owned the key; empty if the client was not told"},
		{Name: "direct", Unit: "s", Doc: "mean round trip between host and owner in the latency model; 0 if they are the same machine"},
	}},
	rawMembership: {name: "membership", title: "Membership events, as a churn trace", columns: []Column{
		{Name: "time", Unit: "s", Doc: "when the event began; a join at the end of the duration marks a server that was down, but not gone for good"},
		{Name: "node", Doc: "number of the machine; later servers on that machine have the suffixes _1, _2 and so on"},
		{Name: "event", Doc: "absent (down at the start), join, leave or crash; a rolling restart appears as crashes"},
		{Name: "name", Doc: "what the scenario's trace calls the server; empty if no trace names it"},
		classColumn, groupColumn,
		{Name: "replaces", Doc: "the node whose class, group and site the server has inherited; empty if there is none"},
	}},
	rawTraffic: {name: "traffic", title: "Traffic of each machine in the measured part of the run", columns: []Column{
		{Name: "host", Doc: "number of the machine"},
		{Name: "up", Unit: "s", Doc: "how long a server ran on it, including its joins"},
		{Name: "sent", Unit: "B", Doc: "estimated bytes to other machines, excluding gossip"},
		{Name: "received", Unit: "B", Doc: "estimated bytes from other machines, excluding gossip"},
		classColumn,
	}},
	rawPositions: {name: "positions", title: "Positions of each server that has started", columns: []Column{
		{Name: "node", Doc: "the server, as in membership.csv"},
		{Name: "host", Doc: "number of the machine"},
		classColumn, groupColumn,
		{Name: "site", Doc: "site of the machine in the latency matrix; empty for the other models"},
		{Name: "position", Doc: "position of one virtual node on the ring, from 0 to 1; it owns the keys up to there"},
	}},
}

var (
	classColumn = Column{Name: "class", Doc: "class of the machine; empty if the scenario has no classes"}
	groupColumn = Column{Name: "group", Doc: "group or zone of the machine, from 1"}
)

// Raw streams the raw data of one run to the files operations.csv, membership.csv, traffic.csv and positions.csv.
type Raw struct {
	dir     *Dir
	warmup  time.Duration
	files   []*outfile.File
	writers []*csv.Writer
}

// OpenRaw begins the raw files for a run of the scenario. The caller must call Raw.Commit before Write, or Raw.Discard.
func (d *Dir) OpenRaw(s sim.Scenario) (*Raw, error) {
	r := &Raw{dir: d, warmup: s.Warmup}
	for i, data := range rawFiles {
		f, err := outfile.Create(filepath.Join(d.Path, data.name+".csv"))
		if err != nil {
			r.Discard()
			return nil, err
		}
		r.files, r.writers = append(r.files, f), append(r.writers, csv.NewWriter(f))
		var header []string
		for _, c := range data.columns {
			header = append(header, c.Name)
		}
		r.write(i, header...)
	}
	return r, nil
}

func (r *Raw) write(file int, cells ...string) {
	for i, c := range cells {
		cells[i] = withoutFormula(c)
	}
	_ = r.writers[file].Write(cells) // the writer keeps the error for Commit
}

// Observe returns o with the callbacks Counted, Member and Server replaced by those that write the files.
func (r *Raw) Observe(o sim.Observer) sim.Observer {
	o.Counted = r.operation
	o.Member = func(e sim.TraceEvent) {
		r.write(rawMembership, exactSeconds(e.At), e.Node, e.Kind, e.Name, e.Class, strconv.Itoa(e.Group), e.Replaces)
	}
	o.Server = func(s sim.Server) {
		for _, n := range s.Nodes {
			r.write(rawPositions, s.Name, strconv.Itoa(s.Host), s.Class, strconv.Itoa(s.Group), s.Site, exactPosition(n.ID))
		}
	}
	return o
}

func (r *Raw) operation(op *sim.Operation) {
	phase, detail := "measured", ""
	switch {
	case op.Preload:
		phase = "preload"
	case op.Begin < r.warmup:
		phase = "warmup"
	}
	switch {
	case op.Stale:
		detail = "stale"
	case op.Skipped:
		detail = "skipped"
	case op.Outcome == sim.Failed && (errors.Is(op.Err, node.ErrCondition) || errors.Is(op.Err, program.ErrChanged)):
		detail = "conflict"
	}
	owner, direct := strings.TrimPrefix(op.Owner.Addr, "n"), "" // see sim.Host.Addr
	if owner != "" {
		direct = exactSeconds(op.Direct)
	}
	r.write(rawOperations, exactSeconds(op.Begin), exactSeconds(op.End), strconv.Itoa(op.Workload), op.Kind, strconv.Itoa(op.From), string(op.Key),
		phase, op.Outcome.String(), detail, strconv.Itoa(op.Attempts), strconv.Itoa(op.Hops), strconv.Itoa(op.Timeouts),
		op.Class, exactPosition(op.ID), owner, direct)
}

func exactPosition(id ring.ID) string {
	return strconv.FormatFloat(float64(binary.BigEndian.Uint64(id[:])>>11)/(1<<53), 'f', -1, 64)
}

func exactSeconds(d time.Duration) string {
	return fmt.Sprintf("%d.%09d", int64(d/time.Second), int64(d%time.Second))
}

// Commit adds the traffic of the finished run, and puts the files in their place. It returns any earlier write error.
func (r *Raw) Commit(res *sim.Result) error {
	for host, t := range res.Traffic {
		r.write(rawTraffic, strconv.Itoa(host), exactSeconds(t.Up), strconv.FormatUint(t.Sent, 10), strconv.FormatUint(t.Received, 10), t.Class)
	}
	for i, w := range r.writers {
		w.Flush()
		if err := w.Error(); err != nil {
			return fmt.Errorf("write %s.csv: %w", rawFiles[i].name, err)
		}
		if err := r.files[i].Commit(); err != nil {
			return err
		}
	}
	r.dir.streamed = rawFiles
	return nil
}

// Discard removes the files that have not been committed.
func (r *Raw) Discard() {
	for _, f := range r.files {
		f.Discard()
	}
}
