package experiment

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// afterChurn is how long the ring of the experiment churn-keys may recover before its keys are counted.
const afterChurn = 2 * time.Minute

func churnKeys() *Experiment {
	return &Experiment{
		Name:   "churn-keys",
		Title:  "Do keys survive when servers come and go?",
		Source: "none",
		About: "Each server crashes for good after an exponentially distributed session, and an empty server replaces " +
			"it. The servers have Internet latencies, and use either the defaults of chordd or --peer-to-peer. All " +
			"settings see the same crashes. Random servers issue two puts and eight gets per second, with up to five " +
			"retries. A stale get counts as a failure.\n\n" +
			"With the defaults, a key range that loses its quorum stays unavailable, so the results get worse the " +
			"longer the run lasts. With --peer-to-peer, the ring gives up on the dead replicas, which can lose " +
			"writes. No key may then be unavailable two minutes after the churn.\n\n" +
			"If the parameter absence is set, each server returns with its disk instead, after an exponentially " +
			"distributed time. All servers are back after the churn, and only the keys that are still lost then count.",
		Params: []Param{
			{"sessions", "mean session lengths", []time.Duration{2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute}, []time.Duration{2 * time.Minute, 10 * time.Minute}},
			{"absence", "mean time until a server returns with its disk; 0 replaces it with an empty server", time.Duration(0), time.Duration(0)},
			{"replicas", "replicas per key", []int{3, 5}, []int{3, 5}},
			{"nodes", "servers", 20, 10},
			{"keys", "keys written before the churn", 1000, 200},
			{"duration", "virtual time with churn", 20 * time.Minute, 90 * time.Second},
			{"seeds", "independent runs", 3, 1},
		},
		Run: runChurnKeys,
	}
}

// keysPoint is the result of one run. All fields are fractions.
type keysPoint struct{ Succeeded, Unavailable, Lost float64 }

func runChurnKeys(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	var scenarios []sim.Scenario
	var configs []node.Config
	for _, config := range []node.Config{defaults.Node(), defaults.PeerToPeer(defaults.Node())} {
		for _, replicas := range p.Ints("replicas") {
			config.Replicas = replicas
			configs = append(configs, config)
			for _, session := range p.Durations("sessions") {
				s := keysScenario(p, config, session)
				if err := s.Validate(); err != nil {
					return nil, err
				}
				scenarios = append(scenarios, s)
			}
		}
	}
	runs, err := seeded(ctx, p, progress, "run", len(scenarios), func(ctx context.Context, p Params, i int, at *Point) (keysPoint, error) {
		s := scenarios[i]
		s.Seed = p.Seed
		res, err := Simulate(ctx, s, at, nil)
		if err != nil {
			return keysPoint{}, fmt.Errorf("%s, %d replicas, sessions of %v, seed %d: %w", settingsName(s.Node), s.Node.Replicas, s.Churn[0].On.Mean, s.Seed, err)
		}
		succeeded, all := operations(&res.Totals)
		lost := res.Keys.EverLost
		if s.Churn[0].Return == sim.ReturnSame {
			lost = res.Keys.Lost
		}
		written := float64(max(1, res.Keys.Written))
		return keysPoint{float64(succeeded) / float64(max(1, all)), float64(res.Keys.Unavailable) / written, float64(lost) / written}, nil
	})
	if runs == nil {
		return nil, err
	}
	r := &Report{}
	reportChurnKeys(r, scenarios, runs)
	addParameters(r, configs...)
	r.Summary = summarize(r)
	return r, err
}

func keysScenario(p Params, config node.Config, session time.Duration) sim.Scenario {
	s := sim.DefaultScenario()
	s.UsePreset(defaults.Preset)
	s.Name, s.Nodes, s.Node, s.Warmup = "churn-keys", p.Int("nodes"), config, 10*time.Second
	end := s.Warmup + p.Duration("duration")
	s.Duration = end + afterChurn
	s.Churn = []sim.Churn{{Kind: sim.ChurnSessions, From: s.Warmup, Until: end, On: sim.Distribution{Mean: session}, Return: sim.ReturnNew}}
	if absence := p.Duration("absence"); absence != 0 {
		s.Churn[0].Return, s.Churn[0].Off = sim.ReturnSame, sim.Distribution{Mean: absence}
		s.Duration, s.Heal = end, afterChurn // the recovery phase brings the remaining servers back
	}
	s.Workload = []sim.Workload{
		{Op: sim.OpPut, Rate: 2, Keys: p.Int("keys"), Preload: s.Warmup / 2, Until: end, Retries: 5},
		{Op: sim.OpGet, Rate: 8, Keys: p.Int("keys"), From: s.Warmup, Until: end, Retries: 5},
	}
	return s
}

func settingsName(c node.Config) string {
	if c.PeerToPeer {
		return "peer-to-peer"
	}
	return "default"
}

func reportChurnKeys(r *Report, scenarios []sim.Scenario, byScenario [][]keysPoint) {
	t := r.AddTable("keys", "Operations and keys by session length",
		Column{Name: "settings", Of: Given},
		Column{Name: "replicas", Of: Given},
		Column{Name: "session", Head: "mean session", Unit: "min", Digits: 1, Of: Given},
		Column{Name: "succeeded", Unit: "%", Digits: 2, Doc: "operations that succeeded and were not stale"},
		Column{Name: "unavailable", Unit: "%", Digits: 2, Doc: "keys without a quorum two minutes after the churn"},
		Column{Name: "lost", Unit: "%", Digits: 2, Doc: "keys that lost an acknowledged value"},
		Column{Name: "verdict", Doc: "with --peer-to-peer, no key stays unavailable"},
	)
	x := Axis{Label: "mean session [min]", Log: true}
	figures := []*Figure{
		r.AddFigure("availability", "Availability", x, Axis{Label: "successful operations [%]"}),
		r.AddFigure("unavailable", "Keys that stay unavailable", x, Axis{Label: "keys [%]", FromZero: true}),
		r.AddFigure("lost", "Lost keys", x, Axis{Label: "keys [%]", FromZero: true}),
	}
	lines := map[string][]*Line{}
	for i, s := range scenarios {
		runs, session := byScenario[i], s.Churn[0].On.Mean.Minutes()
		if len(runs) == 0 {
			continue
		}
		succeeded := shareAcross(runs, 100, func(pt keysPoint) float64 { return 100 * pt.Succeeded })
		unavailable := shareAcross(runs, 100, func(pt keysPoint) float64 { return 100 * pt.Unavailable })
		lost := shareAcross(runs, 100, func(pt keysPoint) float64 { return 100 * pt.Lost })
		var verdict any
		if s.Node.PeerToPeer {
			verdict = Demand(unavailable.Mean == 0, "%.2f%% unavailable", unavailable.Mean)
		}
		t.Add(settingsName(s.Node), s.Node.Replicas, session, succeeded, unavailable, lost, verdict)
		label := fmt.Sprintf("%s, %d replicas", settingsName(s.Node), s.Node.Replicas)
		if lines[label] == nil {
			for _, f := range figures {
				lines[label] = append(lines[label], f.AddLine(label, Ours, Curve))
			}
		}
		for j, e := range []Estimate{succeeded, unavailable, lost} {
			lines[label][j].AddEstimate(session, e)
		}
	}
}
