package replica

import (
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// extend returns the records of n further writes to a key by one owner.
func extend(r kv.Record, origin uint64, n int) (records []kv.Record) {
	for range n {
		r.Version = kv.Version{Time: r.Version.Time + 1, Origin: origin}
		r.Request = kv.RequestID{byte(origin), byte(r.Version.Time), byte(r.Version.Time >> 8), byte(r.Version.Time >> 16)}
		r.History = r.History.With(kv.Outcome{Request: r.Request, Version: r.Version})
		records = append(records, r)
	}
	return records
}

// Whichever records arrive, in whatever order, a trace never passes over a write and never finds a discarded one.
func TestTraceFollowsOnlyTheSurvivingWrites(t *testing.T) {
	kept := extend(kv.Record{Key: []byte("k")}, 1, 60)
	discarded := extend(kept[len(kept)-1], 2, 30)
	kept = append(kept, extend(kept[len(kept)-1], 3, 60)...)
	last := kept[len(kept)-1]
	for seed := range uint64(100) {
		rng, all := rand.New(rand.NewPCG(seed, 0)), append(discarded[:len(discarded):len(discarded)], kept...)
		rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		complete := seed%2 == 0
		if !complete {
			all = all[:rng.IntN(30)]
		}
		var log outcomeLog
		for i := range all {
			if log.Add(&all[i]); i == len(all)/2 {
				log.size.Store(outcomeGeneration)
			}
		}
		for _, r := range kept {
			got := log.Trace(r.Key, r.Request, last.Version, kv.Version{})
			if found := got.Request == r.Request; found && got.Version != r.Version || !found && (complete || r.Version.Newer(got.Version)) {
				t.Fatalf("seed %d: the write %v was traced to %+v", seed, r.Version, got)
			}
		}
		for _, r := range discarded {
			if got := log.Trace(r.Key, r.Request, last.Version, kv.Version{}); got.Request == r.Request || complete && !got.Version.IsZero() {
				t.Fatalf("seed %d: the discarded write %v was traced to %+v", seed, r.Version, got)
			}
		}
	}
}

func TestOutcomeLogIsBounded(t *testing.T) {
	var log outcomeLog
	records := extend(kv.Record{}, 1, kv.MaxOutcomes)
	r := records[len(records)-1]
	for i := range 3 * outcomeGeneration / kv.MaxOutcomes {
		r.Key = []byte{byte(i), byte(i >> 8)}
		log.Add(&r)
	}
	n := 0
	for i := range log.shards {
		n += (len(log.shards[i].young) + len(log.shards[i].old)) * kv.MaxOutcomes
	}
	if n < outcomeGeneration/2 || n > 2*outcomeGeneration {
		t.Errorf("the log holds %d outcomes, want between one and two generations of %d", n, outcomeGeneration)
	}
}

// A busy key writes into the blocks of dropped generations, whose old links must not show.
func TestOutcomeLogReusesDroppedGenerations(t *testing.T) {
	const perGeneration = 100 * blockLinks
	var log outcomeLog
	records := extend(kv.Record{Key: []byte("k")}, 1, 4*perGeneration)
	next := records
	addGeneration := func() {
		log.size.Store(outcomeGeneration)
		for i := range perGeneration {
			log.Add(&next[i])
		}
		next = next[perGeneration:]
	}
	addGeneration()
	addGeneration()
	if n := testing.AllocsPerRun(1, addGeneration); n > perGeneration/blockLinks/2 { // runs twice
		t.Errorf("%d outcomes took %v allocations", perGeneration, n)
	}
	last := records[len(records)-1]
	for i := 0; i < len(records); i += 50 {
		r := records[i]
		got := log.Trace(r.Key, r.Request, last.Version, kv.Version{})
		if kept := i >= 2*perGeneration; (got.Request == r.Request) != kept {
			t.Fatalf("write %d was traced to %+v", i, got)
		}
	}
}
