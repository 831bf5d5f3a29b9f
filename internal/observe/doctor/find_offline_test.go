package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestOfflineFindings(t *testing.T) {
	// cutOff leaves the first peer as the only one that has reported.
	cutOff := func(v *View) *Process {
		v.Processes = v.Processes[:3]
		for i := range v.Processes[1:] {
			p := &v.Processes[i+1]
			p.State, p.Since, p.Error = Dead, ago(time.Minute), "timed out"
		}
		p, missing := &v.Processes[0], []string{"10.0.0.2:7400", "10.0.0.3:7400"}
		p.Closed = []Closed{{Share: 1, Keep: append([]string{p.Addr}, missing...), Missed: missing}}
		p.Offline = Offline{Active: true, Waiting: 12, Missing: missing}
		return p
	}
	for name, test := range map[string]struct {
		change   func(*View)
		findings string
		has      []string
		recovers bool
	}{
		"a member":  {func(v *View) { cutOff(v) }, "offline", []string{"works offline, and has 12 writes waiting for 10.0.0.2:7400", "10.0.0.3:7400"}, true},
		"no writes": {func(v *View) { cutOff(v).Offline.Waiting = 0 }, "offline", []string{"waits for 10.0.0.2:7400, 10.0.0.3:7400, and has no writes to replay"}, true},
		"a replaced secret": {func(v *View) {
			cutOff(v)
			v.Processes[1].SecretReplaced = TimeOf(time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC))
		}, "old-secret offline", []string{"10.0.0.2:7400 has a different ring secret", "replaced on 2026-12-01 at 08:00:00 UTC", "CHORDD_TOKEN"}, true},
		"restarted": {func(v *View) { cutOff(v).Ready = false }, "offline", nil, true},
		"no network": {func(v *View) {
			p := cutOff(v)
			p.Ready, p.Closed, p.Offline.Disconnected = false, nil, "it has no address"
		}, "offline", []string{"because it has no address"}, false},
		"a replay": {func(v *View) { v.Processes[1].Offline.Waiting = 1 }, "offline-writes", []string{"10.0.0.2:7400 has yet to replay one offline write"}, false},
		"stuck":    {func(v *View) { v.Processes[1].Offline = Offline{Waiting: 2, Error: "disk full"} }, "offline-writes", []string{"stuck: disk full"}, false},
		"settings differ": {func(v *View) {
			v.Processes[0].Settings = map[string]string{"work-offline": "true"}
			v.Processes[1].Settings = map[string]string{"work-offline": "false"}
		}, "settings", []string{"--work-offline"}, false},
		"others lack the setting": {func(v *View) { v.Processes[0].Settings = map[string]string{"work-offline": "true"} }, "", nil, false},
	} {
		v := five()
		test.change(&v)
		report := Examine(v)
		var ids []string
		for _, f := range report.Findings {
			ids = append(ids, f.ID)
		}
		text := fmt.Sprint(report)
		if strings.Join(ids, " ") != test.findings || strings.Contains(text, "chord recover") != test.recovers || strings.Contains(text, "is healthy") != (ids == nil) {
			t.Errorf("%s: got %s, want the findings %q", name, text, test.findings)
		}
		for _, want := range test.has {
			if !strings.Contains(text, want) {
				t.Errorf("%s: the report lacks %q: %s", name, want, text)
			}
		}
	}
}
