package experiment

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

func partitionHeal() *Experiment {
	return &Experiment{
		Name:   "partition-heal",
		Title:  "Does the ring merge after a partition, and are writes preserved?",
		Source: "none",
		About: "A ring that stores data is partitioned for ten minutes into sides of the given sizes, while clients on " +
			"all sides write new and existing keys. Then the network heals. The experiment measures the time until " +
			"there is one ideal ring again, with every predecessor and successor list correct. It then reads all " +
			"acknowledged writes from random nodes. A write is lost if the read returns neither it nor a newer write " +
			"of the same key. Each key has three replicas, and a write needs two.\n\n" +
			"Each side declares the other sides dead and forms its own ring. A key accepts writes only on the side " +
			"that has a majority of its replicas. The papers have no such experiment, because the published Chord " +
			"protocol cannot merge two rings.",
		Params: []Param{
			{"splits", "sizes of the sides, in percent", []string{"50/50", "90/10", "34/33/33"}, []string{"50/50", "90/10"}},
			{"gossip", "whether gossip is enabled", []string{"no", "yes"}, []string{"no", "yes"}},
			{"nodes", "nodes in the ring", 1000, 60},
			{"cut", "duration of the partition", 10 * time.Minute, 40 * time.Second},
			{"limit", "time allowed for merging into one ideal ring", 10 * time.Minute, 5 * time.Minute},
			{"repair", "time from the merge to the final read of all keys", 5 * time.Minute, 2 * time.Minute},
			{"keys", "keys written before the partition", 2000, 200},
			{"writes", "writes per second during the partition, half of them to existing keys", 10, 10},
			{"seeds", "independent runs", 3, 1},
		},
		Run: runPartitionHeal,
	}
}

// healPoint is what one split and seed gives.
type healPoint struct {
	Merged time.Duration // from the healing of the network to one ideal ring; negative if the limit passed
	Parted time.Duration // from the cut to the first moment when each part was an ideal ring; negative if that never came
	Sides  []healSide    // by part
	Before healSide      // what was written before the cut
}

// healSide is what became of the writes of one side.
type healSide struct {
	Acked, Refused, Unknown int // writes during the cut
	LostAtOnce, Lost        int // of those acknowledged: not found as soon as the ring was ideal, and at the end
}

func runPartitionHeal(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	splits, gossip, seeds := p.Texts("splits"), p.Texts("gossip"), p.Int("seeds")
	for _, g := range gossip {
		if g != "no" && g != "yes" {
			return nil, fmt.Errorf(`the parameter "gossip" must be "no" or "yes", but is %q`, g)
		}
	}
	var parts [][]float64
	for _, s := range splits {
		shares, err := parseSplit(s)
		if err != nil {
			return nil, err
		}
		parts = append(parts, shares)
	}
	points, err := Points(ctx, p, progress, "split", len(splits)*len(gossip)*seeds, func(ctx context.Context, i int, at *Point) (healPoint, error) {
		split := i / seeds / len(gossip)
		h := healing{ctx: ctx, p: p, at: at, seed: p.Seed + uint64(i%seeds), shares: parts[split], gossip: gossip[i/seeds%len(gossip)] == "yes"}
		pt, err := h.run()
		if err != nil {
			return pt, fmt.Errorf("split %s, seed %d: %w", splits[split], h.seed, err)
		}
		return pt, nil
	})
	if len(finished(points)) == 0 {
		return nil, err
	}
	r := &Report{}
	reportHealing(r, p, parts, points)
	addParameters(r, sim.DefaultOptions().Config)
	r.Summary = summarize(r)
	return r, err
}

// parseSplit reads sizes in percent, such as 90/10.
func parseSplit(text string) (shares []float64, err error) {
	sum := 0.0
	for part := range strings.SplitSeq(text, "/") {
		percent, err := strconv.ParseFloat(part, 64)
		if err != nil || !(percent > 0) {
			return nil, fmt.Errorf("a split must be a list of percentages separated by /, such as 90/10, but is %q", text)
		}
		shares = append(shares, percent/100)
		sum += percent
	}
	if len(shares) < 2 || sum < 99.9 || sum > 100.1 {
		return nil, fmt.Errorf("a split must have two or more percentages that add up to 100, but is %q", text)
	}
	return shares, nil
}

// healing is one run of the experiment.
type healing struct {
	ctx    context.Context
	p      Params
	at     *Point
	seed   uint64
	shares []float64
	gossip bool

	clients
	part  []int         // by host: which side it is on
	sides [][]*sim.Host // by part
	acked []written
	out   healPoint
}

// written is an acknowledged write.
type written struct {
	key     string
	version node.Version
	side    int // -1: before the cut
}

func (h *healing) run() (healPoint, error) {
	o := sim.DefaultOptions()
	o.Seed, o.Latency = h.seed, sim.NewInternet(h.seed)
	o.Gossip = sim.DefaultGossip()
	o.Gossip.On = h.gossip
	h.at.Span(time.Minute + h.p.Duration("cut") + h.p.Duration("limit")/4 + h.p.Duration("repair"))
	err := inRing(h.ctx, h.at, o, h.p.Int("nodes"), func(c clients) func() {
		h.clients = c
		h.divide()
		return h.script
	})
	return h.out, err
}

// divide decides who will be on which side.
func (h *healing) divide() {
	hosts := append([]*sim.Host(nil), h.w.Hosts()...)
	rand.New(h.rng).Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	h.part = make([]int, len(hosts))
	h.sides = make([][]*sim.Host, len(h.shares))
	h.out.Sides = make([]healSide, len(h.shares))
	end := 0.0
	for side, share := range h.shares {
		begin := int(math.Round(end * float64(len(hosts))))
		end += share
		h.sides[side] = hosts[begin:min(len(hosts), int(math.Round(end*float64(len(hosts)))))]
		for _, host := range h.sides[side] {
			h.part[host.Number()] = side
		}
	}
}

// script is what happens, as a task of the harness.
func (h *healing) script() {
	h.each(h.p.Int("keys"), func(i int) { h.write(h.w.Hosts(), fmt.Sprint("old-", i), -1) })
	h.w.Sleep(30 * time.Second)
	for side, hosts := range h.sides {
		for _, host := range hosts {
			h.w.Net().Partition(host, side)
		}
	}
	h.whileCut()
	h.w.Net().Heal()
	h.out.Merged = h.wait(h.w.Hosts(), h.p.Duration("limit"))
	h.readAll(func(s *healSide) { s.LostAtOnce++ })
	h.w.Sleep(h.p.Duration("repair"))
	h.readAll(func(s *healSide) { s.Lost++ })
}

// whileCut makes both sides write while another task waits for the parts to be rings.
func (h *healing) whileCut() {
	begin := h.w.Now()
	h.w.Go(func() {
		h.out.Parted = -1
		h.w.WaitFor(func() bool {
			for _, hosts := range h.sides {
				if !ideal(hosts) {
					return false
				}
			}
			h.out.Parted = h.w.Now() - begin
			return true
		}, time.Second, h.p.Duration("cut"))
	})
	writes := int(h.p.Duration("cut").Seconds() * float64(h.p.Int("writes")))
	for i := range writes {
		at := begin + time.Duration(i)*time.Second/time.Duration(h.p.Int("writes"))
		h.w.Sleep(at - h.w.Now())
		side := h.rng.IntN(len(h.sides))
		key := fmt.Sprint("new-", i)
		if i%2 == 0 {
			key = fmt.Sprint("old-", h.rng.IntN(h.p.Int("keys")))
		}
		h.w.Go(func() { h.write(h.sides[side], key, side) })
	}
	h.w.Sleep(begin + h.p.Duration("cut") - h.w.Now())
}

// write puts a key through one of the hosts.
func (h *healing) write(through []*sim.Host, key string, side int) {
	r, err := h.do(h.any(through), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(key)})
	count := &h.out.Before
	if side >= 0 {
		count = &h.out.Sides[side]
	}
	switch {
	case err == nil:
		count.Acked++
		h.acked = append(h.acked, written{key, r.Version, side})
	case errors.Is(err, node.ErrUnknown):
		count.Unknown++
	default:
		count.Refused++
	}
}

// readAll reads every acknowledged write from a random host and reports those that are lost.
func (h *healing) readAll(lost func(s *healSide)) {
	h.each(len(h.acked), func(i int) {
		a := h.acked[i]
		r, err := h.do(h.any(h.w.Hosts()), node.Op{Kind: node.OpGet, Key: []byte(a.key)})
		switch {
		case err == nil && r.Found && !a.version.Newer(r.Version):
		case a.side < 0:
			lost(&h.out.Before)
		default:
			lost(&h.out.Sides[a.side])
		}
	})
}

func reportHealing(r *Report, p Params, parts [][]float64, points []*healPoint) {
	t := r.AddTable("rings", "Time to split and to merge",
		Column{Name: "split", Unit: "%", Of: Given},
		Column{Name: "gossip", Of: Given},
		Column{Name: "runs"},
		Column{Name: "parted", Head: "runs with ideal sides", Doc: "runs in which each side formed its own ideal ring (all predecessors and successor lists correct) during the partition"},
		Column{Name: "parting", Head: "each side ideal", Unit: "s", Digits: 1, Doc: "time from the start of the partition until each side has formed its own ideal ring, in the runs where that happened"},
		Column{Name: "merged", Head: "one ideal ring", Unit: "s", Digits: 1, Doc: "mean time from the end of the partition until all nodes form one ideal ring"},
		Column{Name: "merged_max", Head: "slowest", Unit: "s", Digits: 1},
		Column{Name: "verdict", Doc: "every run merges within the limit, and within one minute with gossip"},
	)
	u := r.AddTable("writes", "Outcome of writes",
		Column{Name: "split", Unit: "%", Of: Given},
		Column{Name: "gossip", Of: Given},
		Column{Name: "side", Of: Given, Doc: "size of the side that received the writes; the row labeled \"all\" counts the writes before the partition"},
		Column{Name: "acknowledged", Doc: "total over all runs"},
		Column{Name: "refused", Doc: "writes that had no effect, over all runs"},
		Column{Name: "unknown", Doc: "writes that may have taken effect, over all runs"},
		Column{Name: "lost_at_once", Head: "missing after the merge", Doc: "acknowledged writes not found immediately after the merge"},
		Column{Name: "lost", Doc: "acknowledged writes not found after repair"},
		Column{Name: "verdict", Doc: "no acknowledged write is lost"},
	)
	splits, gossip, seeds := p.Texts("splits"), p.Texts("gossip"), p.Int("seeds")
	for i := range len(points) / seeds {
		split, heard, shares := splits[i/len(gossip)], gossip[i%len(gossip)], parts[i/len(gossip)]
		runs := finished(points[i*seeds : (i+1)*seeds])
		if len(runs) == 0 {
			continue
		}
		limit := p.Duration("limit")
		if heard == "yes" {
			limit = min(limit, time.Minute)
		}
		within := 0
		var parting, merging []float64
		for _, run := range runs {
			if run.Parted >= 0 {
				parting = append(parting, run.Parted.Seconds())
			}
			if run.Merged >= 0 {
				merging = append(merging, run.Merged.Seconds())
			}
			if run.Merged >= 0 && run.Merged <= limit {
				within++
			}
		}
		t.Add(split, heard, len(runs), len(parting), EstimateOf(parting), EstimateOf(merging), Quantile(merging, 1),
			Demand(within == len(runs), "%d of %d runs within %v", within, len(runs), limit))
		addSide(u, split, heard, "all", runs, func(pt healPoint) healSide { return pt.Before })
		for j, share := range shares {
			addSide(u, split, heard, fmt.Sprintf("%.0f %%", 100*share), runs, func(pt healPoint) healSide { return pt.Sides[j] })
		}
	}
}

// addSide adds a row about the writes of one side in all runs.
func addSide(t *Table, split, gossip, name string, runs []healPoint, of func(healPoint) healSide) {
	var s healSide
	for _, run := range runs {
		x := of(run)
		s.Acked += x.Acked
		s.Refused += x.Refused
		s.Unknown += x.Unknown
		s.LostAtOnce += x.LostAtOnce
		s.Lost += x.Lost
	}
	t.Add(split, gossip, name, s.Acked, s.Refused, s.Unknown, s.LostAtOnce, s.Lost, Demand(s.Lost == 0, "%d of %d", s.Lost, s.Acked))
}
