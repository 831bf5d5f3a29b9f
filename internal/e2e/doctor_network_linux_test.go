package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/doctor"
)

// TestDoctorNamesNetworkFaults checks that chord doctor and the dashboard name a network fault at the faulty server and
// at a healthy one, that they never suggest chord recover, and that chord recover refuses to run.
func TestDoctorNamesNetworkFaults(t *testing.T) {
	fullTier(t)
	t.Parallel()
	b := startTestbed(t, ringSpec{servers: 3})
	ring, outside := b.ring, []string{ipProgram(), "netns", "exec", b.namespaces()[3]}
	first, healthy, last := ring[0], ring[1], ring[2]

	// diagnosed waits until every report consists of the given findings.
	diagnosed := func(want ...string) {
		t.Helper()
		eventually(t, time.Minute, "diagnosed", func() error {
			var errs []error
			for _, d := range []*chordd{first, healthy} {
				page, err := d.get("/api/v1/ring")
				command := chordWithin(t, outside, "doctor", "--server", d.listen, "-o", "json")
				errs = append(errs, err, checkFindings(t, d.name+", dashboard", page, want), checkFindings(t, d.name+", chord doctor", command.stdout, want))
			}
			return errors.Join(errs...)
		})
	}

	faultOneWayCalls.begin(b, ring)
	diagnosed(fmt.Sprintf("bridged: %s cannot connect to %s", first.listen, last.listen))
	if metrics, err := first.get("/metrics"); !strings.Contains(metrics, `chord_indirect_links{state="bridged"} 1`) {
		t.Errorf("the metrics do not count the bridged link (error: %v)", err)
	}

	faultMute.begin(b, ring)
	diagnosed("isolated: " + first.listen + " cannot open connections to other servers")
	eventually(t, time.Minute, "refused", func() error {
		out := chordWithin(t, outside, "recover", "--yes", "--server", first.listen, "-o", "json")
		if out.code != cli.ExitPrecondition {
			t.Fatalf("chord recover was not refused: %+v", out)
		}
		if !strings.Contains(out.stdout+out.stderr, "STILL_RUNNING") { // the server may not have lost its quorum yet
			return fmt.Errorf("chord recover: %+v", out)
		}
		return nil
	})

	faultDeaf.begin(b, ring)
	diagnosed("isolated: " + first.listen + " does not accept connections from other servers")

	b.drop()
	diagnosed()
}

// checkFindings compares a report in JSON with the wanted findings. A report that suggests chord recover fails the test
// at once.
func checkFindings(t *testing.T, source, text string, want []string) error {
	t.Helper()
	var report doctor.Report
	if err := json.Unmarshal([]byte(text), &report); err != nil {
		return fmt.Errorf("%s: %w", source, err)
	}
	if strings.Contains(fmt.Sprint(report), "chord recover") {
		t.Fatalf("%s suggests chord recover: %+v", source, report)
	}
	var got []string
	for _, f := range report.Findings {
		got = append(got, f.ID+": "+f.What)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s: got %q, want %q", source, got, want)
	}
	return nil
}
