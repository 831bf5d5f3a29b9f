package main

import "testing"

func TestRecordSpace(t *testing.T) {
	// On disk, the result must not depend on how the stores happened to grow.
	for _, grown := range []ringUsage{{}, {records: 6000}, {records: -10}} {
		if got, err := recordSpace("pebble", 20, 1000, grown); got != 1247 || err != nil {
			t.Errorf("on disk, after %+v: got %v, %v, want 1247", grown, got, err)
		}
	}
	if got, err := recordSpace("memory", 20, 1000, ringUsage{records: 10, memory: 11_500}); got != 1150 || err != nil {
		t.Errorf("in memory: got %v, %v, want 1150", got, err)
	}
	for _, grown := range []ringUsage{{records: -10, memory: 5}, {records: 10, memory: 5000}} {
		if got, err := recordSpace("memory", 20, 1000, grown); err == nil {
			t.Errorf("in memory, after %+v: got %v, want an error", grown, got)
		}
	}
}
