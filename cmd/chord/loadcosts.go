package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/internal/observe/survey"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/sim/rehearsal/costs"
)

const (
	// The second measurement uses values that are sizeStep times as large, and correspondingly fewer keys.
	sizeStep = 10
	// leastCostKeys is the fewest keys with which --costs runs.
	leastCostKeys = 1000
	// otherLoad is the share of operations by other clients above which the result gets a warning.
	otherLoad = 0.1
	// spaceAmplification allows for old versions in the upper levels of Pebble, which together hold about a ninth as much
	// as the lowest level, and for the tables' indexes and filters.
	spaceAmplification = 1.15
)

// costMeter measures what records and operations cost the servers of a ring, by reading the servers' counters before
// and after each phase of load.
type costMeter struct {
	*app
	client client
	ring   *survey.Ring
	load   loadConfig
	others bool // other clients have used the ring during a phase
}

// benchCosts implements "chord bench --costs".
func (a *app) benchCosts(ctx context.Context, f benchFlags) error {
	c, hello, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	larger := sizeStep * max(f.load.size, 1)
	if larger > hello.MaxValueBytes {
		return cli.Usagef("--costs also measures values of %d times --size, but the ring accepts values of at most %s bytes",
			sizeStep, cli.GroupDigits(int64(hello.MaxValueBytes)))
	}
	out, err := outfile.Create(f.costs)
	if err != nil {
		return cli.Usagef("--costs: %v", err)
	}
	defer out.Discard()
	m := &costMeter{app: a, client: c, load: f.load}
	file, err := m.describe(ctx)
	if err != nil {
		return err
	}
	// The keys must be new, or the stores would not grow. Nothing is deleted until all sizes are measured.
	small, large := f.load, f.load
	large.size, large.keys = larger, f.load.keys/sizeStep
	loaders := []*loader{newLoader(small, c), newLoader(large, c)}
	for _, l := range loaders {
		prefix := fmt.Appendf(nil, "bench-%06x", rand.N(1<<24))
		for i, key := range l.keys {
			l.keys[i] = slices.Concat(prefix, bytes.TrimPrefix(key, []byte("bench")))
		}
		file.KeyBytes = len(l.keys[0])
	}
	if file.Sizes, err = m.measure(ctx, loaders, file.Store); err == nil {
		err = writeCosts(out, file)
	}
	if err = errors.Join(err, m.removeKeys(ctx, loaders)); err != nil {
		return err
	}
	return m.print(file, f.costs)
}

// describe finds the servers, and returns a file that has no measurements yet.
func (m *costMeter) describe(ctx context.Context) (*costs.File, error) {
	var err error
	if m.ring, err = survey.Discover(ctx, m.client, m.globals.servers); err != nil {
		return nil, err
	}
	servers, err := m.ring.Usage(ctx, m.client)
	if err != nil {
		return nil, err
	}
	first, settings := servers[0].GetStatus(), servers[0].GetInventory()
	f := &costs.File{
		Version: first.GetVersion(), Servers: len(servers), Replicas: int(first.GetReplicas()),
		WriteQuorum: int(first.GetWriteQuorum()), ReadQuorum: int(first.GetReadQuorum()), VNodes: len(first.GetNodes()),
		Successors: int(settings.GetSuccessors()), Store: first.GetStore(), Cores: math.MaxInt, SpaceBytes: math.MaxInt64,
		GossipPace: time.Duration(settings.GetGossipPaceMs()) * time.Millisecond,
		Clients:    m.load.clients, Consistency: m.load.level.String(),
	}
	for _, s := range servers {
		status, inventory := s.GetStatus(), s.GetInventory()
		switch {
		case inventory == nil:
			return nil, cannotMeasure("the server %s is too old to report its CPU time; upgrade it first", status.GetAddr())
		case status.GetStore() != f.Store:
			return nil, cannotMeasure("%s and %s use different stores", first.GetAddr(), status.GetAddr())
		}
		f.Cores = min(f.Cores, int(inventory.GetUsage().GetCores()))
		f.SpaceBytes = min(f.SpaceBytes, max(status.GetMemoryLimit(), status.GetDiskBytes()+status.GetFreeBytes()))
		f.RoundTrip = max(f.RoundTrip, time.Duration(inventory.GetRoundTripUs())*time.Microsecond)
		f.SyncLatency = max(f.SyncLatency, time.Duration(inventory.GetSyncUs())*time.Microsecond)
	}
	if f.Servers < f.Replicas {
		return nil, cannotMeasure("%d replicas need at least as many servers, but the ring has %d", f.Replicas, f.Servers)
	}
	return f, nil
}

func cannotMeasure(format string, args ...any) error {
	return &cli.Failure{Exit: cli.ExitPrecondition, Code: "CANNOT_MEASURE", Message: "bench --costs: " + fmt.Sprintf(format, args...)}
}

// measure returns the costs for each loader's value size.
func (m *costMeter) measure(ctx context.Context, loaders []*loader, store string) ([]costs.Size, error) {
	sizes := make([]costs.Size, len(loaders))
	for i, l := range loaders {
		grown, err := m.during(ctx, func() error { return m.fill(ctx, l) })
		if err != nil {
			return nil, fmt.Errorf("preload: %w", err)
		}
		space, err := recordSpace(store, len(l.keys[0]), l.cfg.size, grown)
		if err != nil {
			return nil, err
		}
		sizes[i] = costs.Size{ValueBytes: l.cfg.size, Keys: len(l.keys), RecordBytes: space}
	}
	for i, l := range loaders {
		var err error
		if sizes[i].Get, err = m.operation(ctx, l, workGet); err != nil {
			return nil, err
		}
		if sizes[i].Put, err = m.operation(ctx, l, workPut); err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

// recordSpace returns the bytes that one replica of a key takes, given how the stores grew when such keys were written.
//
// A store in memory accounts for each record. The size of a directory does not: logs make it grow by several times the
// data, and a flush or a compaction makes it shrink at any moment. On disk, the result is therefore the size of the
// record in a table, which is what remains when the data is much larger than the logs.
func recordSpace(store string, keyBytes, valueBytes int, grown ringUsage) (float64, error) {
	if store != "memory" {
		return math.Ceil(spaceAmplification * float64(node.Record{}.Size()+keyBytes+valueBytes)), nil
	}
	if grown.records <= 0 || grown.memory < grown.records*float64(valueBytes) {
		return 0, cannotMeasure("the servers removed other records while values of %d bytes were written; "+
			"wait until other clients have stopped and \"chord status\" shows no tombstones", valueBytes)
	}
	return math.Ceil(grown.memory / grown.records), nil
}

// fill writes a loader's keys to all replicas, so that no record arrives during the next measurement.
func (m *costMeter) fill(ctx context.Context, l *loader) error {
	level := l.cfg.level
	defer func() { l.cfg.level = level }()
	l.cfg.level = node.LevelAll
	return m.preload(ctx, l)
}

func (m *costMeter) operation(ctx context.Context, l *loader, work workload) (costs.Operation, error) {
	cpu, sent, err := m.phase(ctx, l, work, m.load.clients)
	if err != nil {
		return costs.Operation{}, err
	}
	unbatched, _, err := m.phase(ctx, l, work, 1)
	return costs.Operation{CPU: cpu, UnbatchedCPU: unbatched, SentBytes: sent}, err
}

// phase runs one workload on the keys of a loader, and returns the microseconds of CPU time and the bytes sent per
// operation.
func (m *costMeter) phase(ctx context.Context, keys *loader, work workload, clients int) (cpu, sent float64, err error) {
	l := &loader{cfg: keys.cfg, client: keys.client, keys: keys.keys, values: keys.values, picker: keys.picker, shards: newShards(clients)}
	l.cfg.work, l.cfg.clients, l.cfg.warmup = work, clients, 0
	var operations float64
	used, err := m.during(ctx, func() error {
		for ; operations == 0; l.cfg.duration *= 2 { // a short phase can end before any client has started
			report := m.app.measure(ctx, l)
			if err := cmp.Or(context.Cause(ctx), report.incomplete()); err != nil {
				return err
			}
			operations = float64(report.all.TotalCount())
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	m.others = m.others || used.operations > (1+otherLoad)*operations
	return math.Round(used.cpu/operations/100) / 10, math.Round(used.sent / operations), nil
}

// ringUsage is the sum of the servers' counters.
type ringUsage struct{ cpu, sent, operations, records, memory float64 }

// during returns by how much the counters have grown while f ran.
func (m *costMeter) during(ctx context.Context, f func() error) (ringUsage, error) {
	before, err := m.ring.Usage(ctx, m.client)
	if err != nil {
		return ringUsage{}, err
	}
	if err := f(); err != nil {
		return ringUsage{}, err
	}
	after, err := m.ring.Usage(ctx, m.client)
	if err != nil {
		return ringUsage{}, err
	}
	for i, s := range after {
		if s.GetStatus().GetStartedMs() != before[i].GetStatus().GetStartedMs() {
			return ringUsage{}, cannotMeasure("%s has restarted during the measurement", m.ring.Addrs[i])
		}
	}
	a, b := sumUsage(before), sumUsage(after)
	return ringUsage{b.cpu - a.cpu, b.sent - a.sent, b.operations - a.operations, b.records - a.records, b.memory - a.memory}, nil
}

func sumUsage(servers []*chordv1.ObserveResponse) (sum ringUsage) {
	programs := map[uint64]bool{}
	for _, s := range servers {
		status, u := s.GetStatus(), s.GetInventory().GetUsage()
		sum.sent += float64(u.GetSentBytes())
		sum.operations += float64(u.GetReads() + u.GetWrites())
		sum.records += float64(status.GetRecords())
		if !programs[u.GetProgram()] { // servers in one program report the CPU time and the memory of all of them
			programs[u.GetProgram()] = true
			sum.cpu += float64(u.GetCpuNs())
			sum.memory += float64(status.GetMemoryBytes())
		}
	}
	return sum
}

// removeKeys deletes the keys of the loaders. If it cannot, the error names the keys that remain.
func (m *costMeter) removeKeys(ctx context.Context, loaders []*loader) error {
	var errs []error
	for _, l := range loaders {
		if err := m.writeAll(ctx, "delete", l, node.OpDelete); err != nil {
			prefix := l.keys[0][:bytes.LastIndexByte(l.keys[0], '-')+1]
			m.Note("Keys that begin with %s may remain in the ring.", prefix)
			errs = append(errs, fmt.Errorf("delete the keys: %w", err))
		}
	}
	return errors.Join(errs[:min(len(errs), 1)]...)
}

func writeCosts(out *outfile.File, f *costs.File) error {
	if err := f.Validate(); err != nil {
		return cannotMeasure("%v; use a longer --duration", err)
	}
	e := json.NewEncoder(out)
	e.SetIndent("", "  ")
	err := e.Encode(f)
	if err == nil {
		err = out.Commit()
	}
	if err != nil {
		return fmt.Errorf("--costs: %w", err)
	}
	return nil
}

func (m *costMeter) print(f *costs.File, path string) error {
	if m.others {
		m.Note("Warning: other clients used the ring during the measurement, so the costs are too high.")
	}
	if m.JSON() {
		return m.PrintJSON(f)
	}
	m.Printf("%s, %s, store %s. CPU time and traffic are totals over all servers.\n\n",
		cli.Plural(int64(f.Servers), "server"), cli.Plural(int64(f.Replicas), "replica"), f.Store)
	tw := m.Page().Columns()
	fmt.Fprintf(tw, "value\tstored per replica\toperation\tCPU, %s\tCPU, 1 client\tsent\n", cli.Plural(int64(f.Clients), "client"))
	for _, s := range f.Sizes {
		fmt.Fprintf(tw, "%d B\t%.0f B\tput\t%.1f µs\t%.1f µs\t%.0f B\n", s.ValueBytes, s.RecordBytes, s.Put.CPU, s.Put.UnbatchedCPU, s.Put.SentBytes)
		fmt.Fprintf(tw, "\t\tget\t%.1f µs\t%.1f µs\t%.0f B\n", s.Get.CPU, s.Get.UnbatchedCPU, s.Get.SentBytes)
	}
	tw.Flush()
	m.Printf("\nTo plan a ring, run: chordsim rehearse --costs %s --keys N --size BYTES --operations N\n", shell.Quote(path))
	return nil
}
