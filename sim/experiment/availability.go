package experiment

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/chordkv/chord/node"
)

func availability() *Experiment {
	return &Experiment{
		Name:   "availability",
		Title:  "How often is a key unavailable under churn?",
		Source: "Chun et al. (Carbonite), NSDI 2006, section 3",
		About: "This uses the setup of the durability experiment, except that every server returns with its disk, and " +
			"the mean downtime varies. Random servers read random keys, alternating between reads of one replica and " +
			"reads of a majority. The experiment inspects all disks periodically. No key may be lost. A key range " +
			"without a quorum continues with its surviving replicas after six times the mean downtime.\n\n" +
			"The share of keys with no live replica is compared with two models. The first model assumes N replicas " +
			"and no repair, so the share is the fraction of servers that are down, raised to the power of N. The " +
			"second is the durability experiment's birth-death model, in which replicas fail and are repaired at " +
			"constant rates. The first model is in its steady state, whereas a run starts with all replicas up, so a " +
			"run should last many times the mean downtime.",
		Params: []Param{
			{"departures", "distributions of uptime and downtime: exponential, weibull (shape 0.5)", []string{"exponential", "weibull"}, []string{"exponential"}},
			{"downs", "mean downtimes of a server", []time.Duration{time.Hour, 4 * time.Hour, 12 * time.Hour}, []time.Duration{4 * time.Hour}},
			{"replicas", "replicas per key, N; with two, a key is unavailable whenever one is down", []int{3, 5}, []int{3}},
			{"nodes", "servers, up or down", 1000, 40},
			{"keys", "keys written at the start", 100_000, 1600},
			{"value", "value size in bytes", 500, 500},
			{"up", "mean uptime of a server", 24 * time.Hour, 12 * time.Hour},
			{"refill", "time that repair needs to send one server's worth of data", 6 * time.Hour, 2 * time.Hour},
			{"look", "interval between inspections of all disks", 3 * time.Hour, time.Hour},
			{"reads", "total reads per second", 0.2, 0.02},
			{"duration", "virtual time with churn", 7 * 24 * time.Hour, 48 * time.Hour},
			{"seeds", "independent runs", 1, 1},
		},
		Run: runAvailability,
	}
}

func runAvailability(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	names, downs, replicas := p.Texts("departures"), p.Durations("downs"), p.Ints("replicas")
	setting := func(i int) (string, storage, error) {
		name := names[i/len(downs)/len(replicas)]
		s, err := storageOf(p, name, downs[i/len(replicas)%len(downs)], replicas[i%len(replicas)])
		s.Reads = p.Float("reads")
		return name, s, err
	}
	for i := range names {
		if _, _, err := setting(i * len(downs) * len(replicas)); err != nil {
			return nil, err
		}
	}
	settings, err := seeded(ctx, p, progress, "run", len(names)*len(downs)*len(replicas), func(ctx context.Context, p Params, i int, at *Point) (storagePoint, error) {
		name, s, err := setting(i)
		if err != nil {
			return storagePoint{}, err
		}
		present, changes := s.trace(p.Seed)
		pt, err := s.run(ctx, at, p.Seed, present, changes)
		if err != nil {
			err = fmt.Errorf("%s, downtime %v, %d replicas, seed %d: %w", name, s.Down, s.Replicas, p.Seed, err)
		}
		return pt, err
	})
	if settings == nil {
		return nil, err
	}
	r := &Report{}
	t := addAvailabilityTable(r)
	t.intervalsLast = true
	f := r.AddFigure("away", "Keys with no live replica",
		Axis{Label: "mean downtime [h]", Log: true}, Axis{Label: "share of keys and time [%]", Log: true})
	lines := map[string]*Line{}
	for i, runs := range settings {
		if len(runs) == 0 {
			continue
		}
		name, s, _ := setting(i)
		theory := across(runs, func(pt storagePoint) float64 { return 100 * s.theory(pt).Hidden })
		addAvailabilityRow(t, name, s, runs, theory)
		label := fmt.Sprintf("%s, N = %d", name, s.Replicas)
		if lines[label] == nil {
			lines[label], lines[label+" theory"] = f.AddLine(label, Ours, Dots), f.AddLine(label, Theory, Curve)
		}
		lines[label].Add(s.Down.Hours(), across(runs, storagePoint.hidden).Mean)
		lines[label+" theory"].Add(s.Down.Hours(), theory.Mean)
	}
	configs := make([]node.Config, len(settings))
	for i := range configs {
		_, s, _ := setting(i)
		configs[i] = s.config()
	}
	addParameters(r, configs...)
	r.Summary = summarize(r)
	return r, err
}

// hidden returns the share, in percent, of the keys and looks in which no copy of a key was up though one was away.
func (pt storagePoint) hidden() float64 { return 100 * float64(pt.Hidden) / float64(max(1, pt.Seen)) }

// share returns a part of the reads in percent.
func (of readsOf) share(part int) float64 { return 100 * float64(part) / float64(max(1, of.sum())) }

func (of readsOf) sum() int { return of.Done + of.Missed + of.Failed }

func addAvailabilityTable(r *Report) *Table {
	return r.AddTable("availability", "Availability of keys",
		Column{Name: "departures", Of: Given},
		Column{Name: "down", Head: "mean downtime", Unit: "h", Digits: 1, Of: Given},
		Column{Name: "replicas", Head: "N", Of: Given},
		Column{Name: "absent", Head: "servers down", Unit: "%", Digits: 1},
		Column{Name: "restored", Unit: "min", Digits: 1, Doc: "mean time until a missing replica is replaced or returns"},
		Column{Name: "hidden", Head: "no live replica", Unit: "%", Digits: 4, Doc: "share of keys, averaged over all inspections"},
		Column{Name: "theory", Head: "birth-death", Of: Theory, Unit: "%", Digits: 4},
		Column{Name: "static", Head: "without repair", Of: Theory, Unit: "%", Digits: 4},
		Column{Name: "reads", Head: "reads at level one"},
		Column{Name: "missed_one", Head: "not found", Unit: "%", Digits: 3},
		Column{Name: "failed_one", Head: "failed", Unit: "%", Digits: 3},
		Column{Name: "quorum", Head: "quorum reads"},
		Column{Name: "missed_quorum", Head: "not found", Unit: "%", Digits: 3},
		Column{Name: "failed_quorum", Head: "failed", Unit: "%", Digits: 3},
		Column{Name: "lost", Doc: "keys with no replica left on any disk at the end, over all runs"},
		Column{Name: "verdict", Doc: "no key is lost, and fewer keys lack a live replica than without repair"},
		Column{Name: "unserved", Head: "failed or not found", Unit: "%", Digits: 3, Doc: "quorum reads that did not return their key's value"},
	)
}

func addAvailabilityRow(t *Table, name string, s storage, runs []storagePoint, theory Estimate) {
	static := 100 * math.Pow(float64(s.Down)/float64(s.Up+s.Down), float64(s.Replicas))
	hidden := shareAcross(runs, 100, storagePoint.hidden)
	cells := []any{
		name, s.Down, s.Replicas, meanCell(runs, func(pt storagePoint) float64 { return 100 * pt.Absent }),
		meanCell(runs, func(pt storagePoint) float64 { return s.restored(pt).Minutes() }), hidden.cell(), theory.cell(), static,
	}
	for level := range runs[0].Reads {
		cells = append(cells, total(runs, func(pt storagePoint) int { return pt.Reads[level].sum() }),
			shareAcross(runs, 100, func(pt storagePoint) float64 { return pt.Reads[level].share(pt.Reads[level].Missed) }).cell(),
			shareAcross(runs, 100, func(pt storagePoint) float64 { return pt.Reads[level].share(pt.Reads[level].Failed) }).cell())
	}
	keys, acked := s.Keys*len(runs), total(runs, func(pt storagePoint) int { return pt.Acked })
	lost := total(runs, func(pt storagePoint) int { return pt.Lost })
	t.Add(append(cells, lost,
		Demand(lost == 0 && acked == keys && hidden.Mean < static, "%d of %d keys lost, %.4f%% with no live replica, %.4f%% without repair", lost, keys, hidden.Mean, static),
		shareAcross(runs, 100, func(pt storagePoint) float64 { return pt.Reads[1].share(pt.Reads[1].Missed + pt.Reads[1].Failed) }).cell())...)
}
