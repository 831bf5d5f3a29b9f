package experiment

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
)

func durability() *Experiment {
	return &Experiment{
		Name:   "durability",
		Title:  "How many keys are lost in a month of churn, and what does repair cost?",
		Source: "Chun et al. (Carbonite), NSDI 2006; Ramabhadran, Pasquale, INFOCOM 2006",
		About: "The ring stores keys while its servers fail. Each server is up for a day on average, crashes, and " +
			"returns after four hours on average. In one crash out of ten, the disk is lost and an empty server " +
			"replaces the crashed one. Repair bandwidth is limited, so sending one server's worth of data takes six " +
			"hours. A key is lost if no disk has a replica at the end.\n\n" +
			"Losses are compared with a birth-death model of a key's replicas, which uses the configured failure and " +
			"return rates. Its repair rate is chosen so that it misses as many replicas as the run did. Repair traffic is compared with three policies, replayed on " +
			"the same failures without a network or protocol. The oracle policy knows which failures are permanent, " +
			"and creates a replica only when a disk is permanently lost. The paper's policy, Carbonite, creates a " +
			"replica when fewer than the configured N replicas are up, and reuses replicas that return. In " +
			"place of a bandwidth limit, its replay waits for the measured time to restore a replica. The ring " +
			"policy, which chordd follows, keeps each key on the first N servers after the key's ring position. The " +
			"ring policy is also replayed with several grace periods, during which a server that is down stays in its " +
			"replica sets.\n\n" +
			"Servers use gossip. Maintenance is slowed down to suit sessions of a day: stabilization every minute " +
			"(every ten minutes while nothing changes), sweeps and finger updates every ten minutes, background " +
			"repair and the search for lost members every hour, a probe every 30 s, and repair 30 s after a change. A " +
			"key range that has lost its quorum continues with the surviving replicas after six times the mean " +
			"downtime (--forget-dead).",
		Params: []Param{
			{"departures", "distributions of uptime and downtime: exponential, weibull (shape 0.5)", []string{"exponential", "weibull"}, []string{"exponential"}},
			{"replicas", "replicas per key, N; with two, a key is unavailable whenever one is down", []int{3, 5}, []int{3}},
			{"nodes", "servers, up or down", 1000, 40},
			{"keys", "keys written at the start", 100_000, 1600},
			{"value", "value size in bytes", 500, 500},
			{"up", "mean uptime of a server", 24 * time.Hour, 12 * time.Hour},
			{"down", "mean downtime of a server", 4 * time.Hour, 2 * time.Hour},
			{"permanent", "fraction of failures that destroy the disk", 0.1, 0.1},
			{"refill", "time that repair needs to send one server's worth of data", 6 * time.Hour, 2 * time.Hour},
			{"grace", "how long the ring waits for a down server before replacing its replicas; unlike chordd --grace, a fixed time", time.Duration(0), time.Duration(0)},
			{"patience", "grace periods for the replayed ring policy", patiences(), patiences()},
			{"look", "interval between inspections of all disks", 3 * time.Hour, time.Hour},
			{"duration", "virtual time with churn", 30 * 24 * time.Hour, 48 * time.Hour},
			{"seeds", "independent runs", 1, 1},
		},
		Run: runDurability,
	}
}

func patiences() []time.Duration {
	return []time.Duration{10 * time.Minute, time.Hour, 4 * time.Hour, 12 * time.Hour, 24 * time.Hour}
}

// durabilityPoint is what one run gives, and what rules make of its departures: copies made for each key.
type durabilityPoint struct {
	storagePoint
	Oracle, Carbonite float64
	Foreknowing       float64   // the ring's rule, with only departures for good
	Rule              float64   // the ring's rule, with copies made as late as those of the run
	AtOnce            float64   // the ring's rule, with no delay
	Patient           []float64 // the ring's rule by patience
}

// replayedKeys is how many keys are enough for a replay.
const replayedKeys = 10_000

func runDurability(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	names, replicas, seeds := p.Texts("departures"), p.Ints("replicas"), p.Int("seeds")
	setting := func(i int) (string, storage, error) {
		name, n := names[i/seeds/len(replicas)], replicas[i/seeds%len(replicas)]
		s, err := storageOf(p, name, p.Duration("down"), n)
		s.Permanent, s.Grace = p.Float("permanent"), p.Duration("grace")
		return name, s, err
	}
	for i := range names {
		if _, _, err := setting(i * len(replicas) * seeds); err != nil {
			return nil, err
		}
	}
	points, err := Points(ctx, p, progress, "run", len(names)*len(replicas)*seeds, func(ctx context.Context, i int, at *Point) (durabilityPoint, error) {
		name, s, err := setting(i)
		if err != nil {
			return durabilityPoint{}, err
		}
		seed := p.Seed + uint64(i%seeds)
		pt, err := measureDurability(ctx, s, p.Durations("patience"), seed, at)
		if err != nil {
			err = fmt.Errorf("%s, %d replicas, seed %d: %w", name, s.Replicas, seed, err)
		}
		return pt, err
	})
	away, awayErr := oneAbsence(ctx, p, progress, replicas)
	if err == nil {
		err = awayErr
	}
	if len(finished(points)) == 0 {
		return nil, err
	}
	r := &Report{}
	t, costs := addDurabilityTable(r), addCostTable(r, p.Durations("patience"))
	t.intervalsLast, costs.intervalsLast = true, true
	f := r.AddFigure("cost", "Repair traffic relative to the oracle", Axis{Label: "grace period [h]", Log: true}, Axis{Label: "replicas created / oracle", FromZero: true})
	for i := 0; i < len(points); i += seeds {
		name, s, _ := setting(i)
		if runs := finished(points[i : i+seeds]); len(runs) > 0 {
			addDurabilityRow(t, name, s, runs)
			addCostRow(costs, f, name, s, p.Durations("patience"), runs)
		}
	}
	reportAbsence(r, replicas, away)
	configs := make([]node.Config, len(points))
	for i := range configs {
		_, s, _ := setting(i)
		configs[i] = s.config()
	}
	for _, n := range replicas {
		configs = append(configs, absence(p, n).config())
	}
	addParameters(r, configs...)
	r.Summary = summarize(r)
	return r, err
}

// storageOf returns what durability and availability set alike.
func storageOf(p Params, departing string, down time.Duration, replicas int) (storage, error) {
	shape, err := shapeOf(departing)
	return storage{
		departures: departures{Slots: p.Int("nodes"), Up: p.Duration("up"), Shape: shape, Down: down, Duration: p.Duration("duration")},
		Replicas:   replicas, Keys: p.Int("keys"), Value: p.Int("value"), Refill: p.Duration("refill"), Look: p.Duration("look"),
	}, err
}

func measureDurability(ctx context.Context, s storage, patience []time.Duration, seed uint64, at *Point) (pt durabilityPoint, err error) {
	present, changes := s.trace(seed)
	if pt.storagePoint, err = s.run(ctx, at, seed, present, changes); err != nil {
		return pt, err
	}
	keys := min(s.Keys, replayedKeys)
	made := func(p policy) float64 {
		p.N = s.Replicas
		return float64(p.replay(present, changes, keys, seed).Made) / float64(keys)
	}
	pt.Oracle = made(policy{Foreknowing: true})
	pt.Carbonite = made(policy{Delay: s.restored(pt.storagePoint)})
	pt.Foreknowing = made(policy{Foreknowing: true, Placed: true})
	pt.Rule = made(policy{Placed: true, Delay: s.restored(pt.storagePoint)})
	pt.AtOnce = made(policy{Placed: true})
	for _, d := range patience {
		pt.Patient = append(pt.Patient, made(policy{Placed: true, Delay: d}))
	}
	return pt, nil
}

func addDurabilityTable(r *Report) *Table {
	return r.AddTable("keys", "Data loss",
		Column{Name: "departures", Of: Given},
		Column{Name: "replicas", Head: "N", Of: Given},
		Column{Name: "gone", Head: "crashes", Doc: "total over all runs"},
		Column{Name: "permanent", Head: "disks lost", Doc: "crashes that destroyed the disk"},
		Column{Name: "keys", Doc: "acknowledged keys, over all runs"},
		Column{Name: "restored", Unit: "min", Digits: 1, Doc: "mean time until a missing replica is replaced or returns"},
		Column{Name: "hidden", Head: "no live replica", Unit: "%", Digits: 4, Doc: "share of keys and time in which all replicas are down, excluding lost keys"},
		Column{Name: "theory_hidden", Head: "birth-death", Of: Theory, Unit: "%", Digits: 4},
		Column{Name: "lost", Doc: "keys with no replica left on any disk"},
		Column{Name: "theory_lost", Head: "birth-death", Of: Theory, Digits: 2, Doc: "expected value; whole key ranges are lost at once, so single runs vary widely"},
		Column{Name: "arc", Head: "keys per range", Of: Given, Digits: 0},
		Column{Name: "verdict", Doc: "every lost key has a cause: a disk that held one of its replicas was destroyed after the key was last seen"},
	)
}

func addDurabilityRow(t *Table, name string, s storage, runs []durabilityPoint) {
	var sum storagePoint
	var hidden, lost float64
	for _, pt := range runs {
		sum.Departures, sum.Permanent, sum.Acked = sum.Departures+pt.Departures, sum.Permanent+pt.Permanent, sum.Acked+pt.Acked
		sum.Seen, sum.Missing = sum.Seen+pt.Seen, sum.Missing+pt.Missing
		sum.Lost, sum.Unexplained = sum.Lost+pt.Lost, sum.Unexplained+pt.Unexplained
		f := s.theory(pt.storagePoint)
		hidden, lost = hidden+100*f.Hidden/float64(len(runs)), lost+f.Lost*float64(pt.Acked)
	}
	t.Add(name, s.Replicas, sum.Departures, sum.Permanent, sum.Acked, s.restored(sum).Minutes(),
		shareAcross(runs, 100, durabilityPoint.hidden).cell(), hidden, sum.Lost, lost, s.load()/float64(s.Replicas),
		Demand(sum.Unexplained == 0 && sum.Acked == s.Keys*len(runs), "%d of %d keys written, %d lost without cause", sum.Acked, s.Keys*len(runs), sum.Unexplained))
}

func addCostTable(r *Report, patience []time.Duration) *Table {
	columns := []Column{
		{Name: "departures", Of: Given},
		{Name: "replicas", Head: "N", Of: Given},
		{Name: "moved", Digits: 1, Doc: "replicas created per key by repair and sweeps"},
		{Name: "bytes", Head: "repair", Unit: "B/process/s", Digits: 2, Doc: "traffic for the replicas that repair and sweeps create"},
		{Name: "compared", Head: "comparison", Unit: "B/process/s", Digits: 2, Doc: "traffic for finding differences between replicas, estimated as 20 bytes per message plus 4 per node that a message names, plus keys and versions"},
		{Name: "rule", Head: "ring policy, same delay", Of: Theory, Digits: 1, Doc: "replicas created per key in a replay with the measured repair delay"},
		{Name: "at_once", Head: "ring policy, no delay", Of: Theory, Digits: 1, Doc: "replicas created per key in a replay that repairs every failure immediately"},
		{Name: "oracle", Of: Theory, Digits: 1, Doc: "replicas created per key if only permanent disk losses are repaired"},
		{Name: "ratio", Head: "ours / oracle", Digits: 2},
		{Name: "carbonite", Head: "Carbonite / oracle", Of: Theory, Digits: 2, Doc: "Carbonite's policy replayed on the same failures; the paper reports 1.44 for a year of PlanetLab, where 1 failure in 98 was permanent"},
		{Name: "foreknowing", Head: "ring oracle / oracle", Of: Theory, Digits: 2, Doc: "replicas that the ring policy would create if it repaired only permanent losses, relative to the oracle; this isolates the cost of ring placement"},
	}
	for _, d := range patience {
		columns = append(columns, Column{
			Name: fmt.Sprintf("patience_%dmin", int(d.Minutes())), Head: "grace " + d.String(), Of: Theory, Digits: 2, Doc: "the ring policy with this grace period, relative to the oracle",
		})
	}
	return r.AddTable("costs", "Repair cost", append(columns,
		Column{Name: "verdict", Doc: "more replicas than the oracle creates, and at most 10% more than the ring policy with no delay"})...)
}

func addCostRow(t *Table, f *Figure, name string, s storage, patience []time.Duration, runs []durabilityPoint) {
	// The ratios divide by the oracle's mean over all runs, because a short run may lose no disk. Their intervals come
	// from each run's deviation from the common ratio (the delta method).
	oracle := across(runs, func(pt durabilityPoint) float64 { return pt.Oracle })
	toOracle := func(of func(pt durabilityPoint) float64) Estimate {
		ratio := across(runs, of).Mean / oracle.Mean
		e := across(runs, func(pt durabilityPoint) float64 { return (of(pt) - ratio*pt.Oracle) / oracle.Mean })
		e.Mean = ratio
		return e
	}
	movedPerKey := func(pt durabilityPoint) float64 { return float64(pt.Moved) / float64(max(1, pt.Acked)) }
	moved, ratio := across(runs, movedPerKey), toOracle(movedPerKey)
	atOnce := across(runs, func(pt durabilityPoint) float64 { return pt.AtOnce })
	serverSeconds := float64(s.Slots) * float64(s.Up) / float64(s.Up+s.Down) * s.Duration.Seconds()
	cells := []any{
		name, s.Replicas, moved.cell(),
		meanCell(runs, func(pt durabilityPoint) float64 { return float64(pt.Bytes) / serverSeconds }),
		meanCell(runs, func(pt durabilityPoint) float64 { return float64(pt.Compared) / serverSeconds }),
		meanCell(runs, func(pt durabilityPoint) float64 { return pt.Rule }), atOnce.cell(), oracle.cell(), ratio.cell(),
		toOracle(func(pt durabilityPoint) float64 { return pt.Carbonite }).cell(),
		toOracle(func(pt durabilityPoint) float64 { return pt.Foreknowing }).cell(),
	}
	line := f.AddLine(fmt.Sprintf("ring policy, %s, N = %d", name, s.Replicas), Theory, Curve)
	for i, d := range patience {
		patient := toOracle(func(pt durabilityPoint) float64 { return pt.Patient[i] })
		cells = append(cells, patient.cell())
		line.AddEstimate(d.Hours(), patient)
	}
	restored := across(runs, func(pt durabilityPoint) float64 { return s.restored(pt.storagePoint).Hours() })
	f.AddLine(line.Name, Ours, Dots).AddEstimate(restored.Mean, ratio)
	within := moved.Mean > oracle.Mean && moved.Mean < 1.1*atOnce.Mean
	t.Add(append(cells, Demand(within, "%.1f, expected between %.1f and %.1f", moved.Mean, oracle.Mean, 1.1*atOnce.Mean))...)
}
