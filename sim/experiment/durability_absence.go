package experiment

import (
	"context"
	"fmt"
	"time"
)

// absences is the number of servers that oneAbsence takes down.
const absences = 12

func absence(p Params, replicas int) storage {
	const servers = 24
	return storage{
		departures: departures{Slots: servers, Up: never, Down: time.Hour, Shape: 1, Duration: (2*absences + 1) * time.Hour},
		Replicas:   replicas, Keys: 100 * servers, Value: p.Int("value"), Look: 12 * time.Hour,
	}
}

// oneAbsence measures, by number of replicas, what it costs that a process goes away for an hour and comes back with
// its disk, when repair is not held back: of twelve processes, one after the other.
func oneAbsence(ctx context.Context, p Params, progress *Progress, replicas []int) ([]*storagePoint, error) {
	return Points(ctx, p, progress, "absence", len(replicas), func(ctx context.Context, i int, at *Point) (storagePoint, error) {
		s := absence(p, replicas[i])
		present := make([]bool, s.Slots)
		for slot := range present {
			present[slot] = true
		}
		var changes []change
		for slot := range absences {
			at := time.Duration(2*slot) * time.Hour
			changes = append(changes, change{At: at + time.Hour/2, Slot: slot}, change{At: at + 3*time.Hour/2, Slot: slot, Up: true})
		}
		pt, err := s.run(ctx, at, p.Seed, present, changes)
		if err != nil {
			err = fmt.Errorf("single outage, %d replicas: %w", s.Replicas, err)
		}
		return pt, err
	})
}

func reportAbsence(r *Report, replicas []int, runs []*storagePoint) {
	t := r.AddTable("absence", "Twelve of 24 servers are down for an hour, one at a time",
		Column{Name: "replicas", Head: "N", Of: Given},
		Column{Name: "held", Head: "records on their disks"},
		Column{Name: "moved", Head: "moved during the outages", Doc: "records copied to the replacement replicas"},
		Column{Name: "back", Head: "moved after the returns"},
		Column{Name: "verdict", Doc: "a server's records are copied at most once when it goes down, and none are copied when it returns, because nothing was written"},
	)
	for i, pt := range runs {
		if pt == nil { // interrupted
			continue
		}
		away := pt.Moved - pt.MovedWhole
		t.Add(replicas[i], pt.Held, away, pt.MovedWhole, Demand(away <= pt.Held && pt.MovedWhole == 0, "%d records moved during the outages and %d after the returns, of %d", away, pt.MovedWhole, pt.Held))
	}
}
