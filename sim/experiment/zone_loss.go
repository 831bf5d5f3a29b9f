package experiment

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

func zoneLoss() *Experiment {
	return &Experiment{
		Name:   "zone-loss",
		Title:  "What happens when a whole zone is lost permanently?",
		Source: "none",
		About: "A ring stores data in several zones of equal size. Then all servers of one zone crash at once and never " +
			"return. The experiment runs once with replicas in plain ring order, and once with replicas spread across " +
			"zones (chordd --zone). It reads every key immediately, measures the time until every predecessor and " +
			"successor list is correct again, and then waits for repair. Finally it counts the lost keys and the live " +
			"replicas per key.\n\n" +
			"In ring order, a key is lost if all N replicas happen to be in the failed zone. The probability of such " +
			"a loss follows the hypergeometric distribution. Each key has three replicas, a write needs two, and the " +
			"network is the Internet model. Keys that had a majority of their replicas in the zone are unavailable " +
			"for ten seconds, and then continue with the surviving replicas (chordd --forget-dead).",
		Params: []Param{
			{"zones", "numbers of equally sized zones", []int{3, 5}, []int{3}},
			{"nodes", "servers in the ring", 300, 60},
			{"keys", "keys written before the failure", 10_000, 600},
			{"repair", "time from the failure to the final read of all keys", 2 * time.Minute, time.Minute},
			{"seeds", "independent runs", 3, 1},
		},
		Run: runZoneLoss,
	}
}

// lossPoint is what one ring gives.
type lossPoint struct {
	Zones           int
	Spread          bool
	Acked           int
	FailedAtOnce    int // reads in the first moments that got no answer
	DeniedAtOnce    int // of the others, those that did not find what was acknowledged
	Closed          time.Duration
	Lost            int     // at the end
	Copies          float64 // live, in the mean over all keys that are not lost
	InOneZone, Thin int     // keys whose copies at the end are all in one zone; that have fewer than N
}

// forgetZone is how long keys stay closed of which the zone had most copies.
const forgetZone = 10 * time.Second

func runZoneLoss(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	zones, seeds := p.Ints("zones"), p.Int("seeds")
	points, err := Points(ctx, p, progress, "ring", len(zones)*2*seeds, func(ctx context.Context, i int, at *Point) (lossPoint, error) {
		l := zoneLosing{ctx: ctx, p: p, at: at, seed: p.Seed + uint64(i%seeds)}
		l.out.Zones, l.out.Spread = zones[i/seeds/2], i/seeds%2 == 1
		err := l.run()
		if err != nil {
			err = fmt.Errorf("%d zones, seed %d: %w", l.out.Zones, l.seed, err)
		}
		return l.out, err
	})
	if len(finished(points)) == 0 {
		return nil, err
	}
	r := &Report{}
	t := addZoneTable(r)
	for runs := range slices.Chunk(points, seeds) {
		if done := finished(runs); len(done) > 0 {
			addZoneRow(t, p, done)
		}
	}
	addParameters(r, zoneConfig())
	r.Summary = summarize(r)
	return r, err
}

// zoneLosing is one run of the experiment.
type zoneLosing struct {
	ctx  context.Context
	p    Params
	at   *Point
	seed uint64

	clients
	acked []node.Version // by number of the key
	out   lossPoint
}

func (l *zoneLosing) run() error {
	o := sim.DefaultOptions()
	o.Seed, o.Latency = l.seed, sim.NewInternet(l.seed)
	o.Config = zoneConfig()
	if l.out.Spread {
		o.Zones = l.out.Zones
	}
	l.at.Span(time.Minute + l.p.Duration("repair"))
	return inRing(l.ctx, l.at, o, l.p.Int("nodes"), func(c clients) func() {
		l.clients = c
		return l.script
	})
}

// script is what happens, as a task of the harness.
func (l *zoneLosing) script() {
	l.acked = make([]node.Version, l.p.Int("keys"))
	l.each(len(l.acked), func(i int) {
		if r, err := l.do(l.any(l.w.Hosts()), node.Op{Kind: node.OpPut, Key: lossKey(i), Value: lossKey(i)}); err == nil {
			l.acked[i] = r.Version
			l.out.Acked++
		}
	})
	l.w.Sleep(30 * time.Second)

	var left []*sim.Host
	for _, h := range l.w.Hosts() {
		if h.Number()%l.out.Zones == 0 {
			h.Crash()
		} else {
			left = append(left, h)
		}
	}
	began := l.w.Now()
	l.w.Go(func() { l.out.Closed = l.wait(left, l.p.Duration("repair")) })
	l.readAll(left, &l.out.FailedAtOnce, &l.out.DeniedAtOnce)
	l.w.Sleep(began + l.p.Duration("repair") - l.w.Now())
	l.readAll(left, &l.out.Lost, &l.out.Lost)
	l.count(left)
}

func lossKey(i int) []byte { return strconv.AppendInt([]byte("key-"), int64(i), 10) }

// readAll reads what was acknowledged and counts the reads that got no answer, and those that found less.
func (l *zoneLosing) readAll(from []*sim.Host, failed, denied *int) {
	l.each(len(l.acked), func(i int) {
		if l.acked[i].IsZero() {
			return
		}
		switch r, err := l.do(l.any(from), node.Op{Kind: node.OpGet, Key: lossKey(i)}); {
		case err != nil:
			*failed++
		case !r.Found || l.acked[i].Newer(r.Version):
			*denied++
		}
	})
}

// count looks at the disks that are left.
func (l *zoneLosing) count(left []*sim.Host) {
	copies, kept := 0, 0
	for i, acked := range l.acked {
		var zones []int
		for _, h := range left {
			if v, err := h.Store().VersionAt(ring.Hash(lossKey(i)), lossKey(i)); err == nil && !acked.IsZero() && !acked.Newer(v) {
				zones = append(zones, h.Number()%l.out.Zones)
			}
		}
		if len(zones) == 0 {
			continue
		}
		kept++
		copies += len(zones)
		if len(zones) < node.DefaultConfig().Replicas {
			l.out.Thin++
		}
		if slices.Min(zones) == slices.Max(zones) {
			l.out.InOneZone++
		}
	}
	l.out.Copies = float64(copies) / float64(max(1, kept))
}

// allIn returns the probability that n replicas, on processes drawn without regard to zones, are all in a given one.
func allIn(processes, zones, n int) float64 {
	probability, members := 1.0, (processes+zones-1)/zones
	for i := range n {
		probability *= float64(members-i) / float64(processes-i)
	}
	return probability
}

func addZoneTable(r *Report) *Table {
	return r.AddTable("zones", "Loss of one zone",
		Column{Name: "zones", Of: Given},
		Column{Name: "spread", Head: "replicas spread over zones", Of: Given},
		Column{Name: "keys", Doc: "acknowledged keys, over all runs"},
		Column{Name: "failed", Head: "failed at first", Unit: "%", Digits: 2, Doc: "reads that failed immediately after the zone was lost"},
		Column{Name: "denied", Head: "not found at first", Unit: "%", Digits: 2, Doc: "reads that returned no value or an outdated one, immediately after the zone was lost"},
		Column{Name: "closed", Head: "one ideal ring", Unit: "s", Digits: 1, Doc: "mean time from the failure until every survivor has the correct predecessor and successor list"},
		Column{Name: "lost", Unit: "%", Digits: 2, Doc: "keys lost after repair"},
		Column{Name: "theory", Head: "all in the zone", Of: Theory, Unit: "%", Digits: 2, Doc: "expected share of keys with all replicas in the failed zone"},
		Column{Name: "copies", Head: "live replicas", Digits: 2, Doc: "mean per surviving key, at the end"},
		Column{Name: "thin", Head: "keys with fewer than N", Doc: "under-replicated keys at the end, over all runs"},
		Column{Name: "one_zone", Head: "keys in one zone", Unit: "%", Digits: 2, Doc: "keys whose replicas are all in one zone at the end"},
		Column{Name: "verdict", Doc: "with spread replicas, no key is lost and every key has N replicas again; otherwise the loss matches the expected share"},
		Column{Name: "lost_per_run", Unit: "%", Digits: 2, Doc: "keys lost after repair, mean over the runs"},
	)
}

// addZoneRow adds what the runs of one setting gave.
func addZoneRow(t *Table, p Params, runs []lossPoint) {
	zones, spread := runs[0].Zones, runs[0].Spread
	var closed, copies []float64
	var keys, failed, denied, lost, oneZone, thin int
	for _, pt := range runs {
		keys += pt.Acked
		failed += pt.FailedAtOnce
		denied += pt.DeniedAtOnce
		lost += pt.Lost
		oneZone += pt.InOneZone
		thin += pt.Thin
		closed, copies = append(closed, pt.Closed.Seconds()), append(copies, pt.Copies)
	}
	percent := func(n int) float64 { return 100 * float64(n) / float64(max(1, keys)) }
	expect := 0.0
	if !spread {
		expect = 100 * allIn(p.Int("nodes"), zones, node.DefaultConfig().Replicas)
	}
	verdict := Demand(lost == 0 && thin == 0 && slices.Min(closed) >= 0, "%d of %d lost, %d have fewer than N replicas", lost, keys, thin)
	if !spread {
		verdict = Within(0.6).Slack(2).Judge(percent(lost), expect)
	}
	t.Add(zones, yesNo(spread), keys, percent(failed), percent(denied), EstimateOf(closed), percent(lost), expect, EstimateOf(copies), thin, percent(oneZone), verdict,
		shareAcross(runs, 100, func(pt lossPoint) float64 { return 100 * float64(pt.Lost) / float64(max(1, pt.Acked)) }))
}

func zoneConfig() node.Config {
	c := sim.DefaultOptions().Config
	c.ForgetDead = forgetZone
	return c
}
