package large

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// TestIdleLab measures a ring as chordd --dev runs it: without TLS, and with a self-check of all keys.
func TestIdleLab(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		const size = 50
		empty, metrics := liveHeap(), prometheus.NewRegistry()
		stop, end := context.WithCancel(t.Context())
		lab, err := host.StartLab(stop, size, func(i int) host.Config {
			cfg := host.DefaultConfig()
			cfg.Listen, cfg.Admin, cfg.Store = memnet.Server(i).Port(ringPort), host.Off, host.StoreMemory
			return cfg
		}, host.Options{Registerer: metrics})
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() { done <- lab.Run(stop, stop) }()
		defer func() {
			end()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}()
		time.Sleep(10 * time.Second)
		for i := range keysPerServer * size {
			op := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "key:", i), Value: make([]byte, 100)}
			if _, err := lab.Ring[0].Here().Do(t.Context(), op); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(*rest)
		atMost(t, "MiB of live heap of a server", (liveHeap()-empty)/size/(1<<20), 3.5)
		atMost(t, "connections of a server", readMetrics(t, metrics).connections/size, 85)
	})
}
