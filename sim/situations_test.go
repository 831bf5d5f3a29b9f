package sim_test

import (
	"path/filepath"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

// The scenarios that expose mutants find nothing in the unmodified code. Some have a regression seed.
func TestSituations(t *testing.T) {
	testtier.FullOnly(t)
	skipUnderRace(t)
	found := map[string]uint64{"clocks-ahead": 61, "joins-abreast": 2, "leaving": 4, "sweeps": 3}
	files, err := filepath.Glob("testdata/mutants/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d files, %v", len(files), err)
	}
	for _, file := range files {
		s, err := sim.ReadScenario(file)
		if err != nil {
			t.Fatal(err)
		}
		seeds := []uint64{11, 12, 13}
		if seed, ok := found[s.Name]; ok {
			seeds = append(seeds, seed)
		}
		for _, s.Seed = range seeds {
			if _, err := sim.Run(t.Context(), s, sim.Observer{}); err != nil {
				t.Errorf("%s, seed %d: %v", s.Name, s.Seed, err)
			}
		}
	}
}
