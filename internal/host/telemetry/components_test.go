package telemetry

import (
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func TestChecked(t *testing.T) {
	for _, c := range []struct {
		status *chordv1.CheckStatus
		want   map[string]float64
	}{
		{nil, map[string]float64{}},
		{
			&chordv1.CheckStatus{Answers: 41_203, Wrong: 2, Missed: 3},
			map[string]float64{"chord_checked_answers_total": 41_203, "chord_wrong_answers_total": 2, "chord_missed_drills": 3},
		},
	} {
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(Checked(func() *chordv1.CheckStatus { return c.status }))
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]float64{}
		for _, f := range families {
			got[f.GetName()] = f.GetMetric()[0].GetCounter().GetValue() + f.GetMetric()[0].GetGauge().GetValue()
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("got %v, want %v", got, c.want)
		}
	}
}
