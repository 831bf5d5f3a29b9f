package door

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	// The parallel tests mostly wait for timers, so more of them can run than there are cores. -parallel overrides this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	m.Run()
}
