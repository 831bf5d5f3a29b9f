package platform_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
)

// The alarm is the kernel's, so this test needs real time.
func TestAlarmIsNotEarly(t *testing.T) {
	const d = 10 * time.Millisecond
	began := time.Now()
	if err := platform.AwaitAlarm(d); err != nil || time.Since(began) < d {
		t.Errorf("got %v after %v, want no error after at least %v", err, time.Since(began), d)
	}
}
