package testtier

import "testing"

func TestEnvironmentSelectsTier(t *testing.T) {
	for _, tt := range []struct {
		name, value string
		want        string
	}{
		{"CHORD_FULL", "", "quick"},
		{"CHORD_FULL", "0", "quick"},
		{"CHORD_FULL", "1", "full"},
		{"CHORD_LONG", "1", "full"},
		{"CHORD_EXHAUSTIVE", "1", "full"},
	} {
		t.Run(tt.name+"="+tt.value, func(t *testing.T) {
			for _, name := range []string{"CHORD_FULL", "CHORD_LONG", "CHORD_EXHAUSTIVE"} {
				t.Setenv(name, "")
			}
			t.Setenv(tt.name, tt.value)
			if got := Pick("quick", "full"); got != tt.want {
				t.Errorf("Pick returned %s, want %s", got, tt.want)
			}
			ran := "quick"
			t.Run("slow test", func(t *testing.T) {
				FullOnly(t)
				ran = "full"
			})
			if ran != tt.want {
				t.Errorf("FullOnly behaved as in the %s tier, want %s", ran, tt.want)
			}
		})
	}
}
