package leaktest

import (
	"log"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// patience is how long a goroutine may take to end. It is far longer than goleak's own half second, because memberlist
// lets a probe that is in flight run until its timeout, and because the machine may be busy.
const patience = time.Minute

// Start notes the goroutines that are running now. The returned function fails the test if others exist and do not end.
func Start(t testing.TB) (check func()) {
	current := goleak.IgnoreCurrent()
	return func() {
		t.Helper()
		if err := find(current); err != nil {
			t.Error(err)
		}
	}
}

// Main runs the tests of a package, and fails if they leave goroutines that do not end.
func Main(m *testing.M) {
	if code := m.Run(); code != 0 {
		os.Exit(code)
	}
	if err := find(); err != nil {
		log.Fatal(err)
	}
}

func find(options ...goleak.Option) error {
	err := goleak.Find(options...)
	for deadline := time.Now().Add(patience); err != nil && time.Now().Before(deadline); {
		err = goleak.Find(options...) // which sleeps between its own attempts
	}
	return err
}
