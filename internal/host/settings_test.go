package host

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// Every setting of the table reaches chord doctor and the metric, and no other does.
func TestSharedSettings(t *testing.T) { memnet.Bubble(t, testSharedSettings) }

func testSharedSettings(t *testing.T) {
	w := &examinedRing{t: t}
	usual, odd, cache := onDisk(t), onDisk(t), inMemory()
	usual.Listen, usual.Sync = "127.0.0.1:7400", "always"
	odd.Join, cache.Join = []string{usual.Listen}, []string{usual.Listen}
	odd.Replicas, odd.WriteQuorum, odd.ReadQuorum, odd.Sync, odd.PeerToPeer = 4, 4, 4, "never", true
	odd.ForgetDead, odd.TombstoneGrace, odd.GossipPace = time.Hour, time.Hour, 3*time.Second
	odd.MaxKeyBytes, odd.MaxValueBytes, odd.MemcachedDB = 500, 500_000, 1
	odd.Evict, odd.RespSentinelNames = []string{"1=2MiB"}, []string{"other"}
	laptop := onDisk(t) // only peers report --work-offline
	laptop.Join, laptop.PeerToPeer, laptop.ForgetDead, laptop.WorkOffline = odd.Join, true, time.Hour, true
	for i, cfg := range []Config{usual, odd, cache, laptop} {
		w.servers = append(w.servers, w.start(cfg, byte(i+1)))
		time.Sleep(3 * time.Second)
	}
	w.client = client(t, usual.Listen)
	var reported []string
	for _, f := range w.examine().Findings {
		if flag, ok := strings.CutPrefix(f.What, "servers have different values of --"); ok {
			reported = append(reported, flag)
		}
	}
	want := len(doctor.SharedSettings())
	if len(reported) != want {
		t.Errorf("chord doctor reports %v, want all %d settings", reported, want)
	}
	families, err := w.servers[1].metrics.Gather()
	series := 0
	for _, f := range families {
		if f.GetName() == "chord_setting_info" {
			series = len(f.GetMetric())
		}
	}
	if err != nil || series != want {
		t.Errorf("got %d series, %v, want %d", series, err, want)
	}
}

func TestEquivalentMasterNames(t *testing.T) {
	for _, pair := range [][2][]string{{nil, {"mymaster=0"}}, {{"a", "b=2"}, {"b=2", "a=0"}}} {
		a, b := Config{RespSentinelNames: pair[0]}, Config{RespSentinelNames: pair[1]}
		if a.masterNames() != b.masterNames() {
			t.Errorf("%q differs from %q", a.masterNames(), b.masterNames())
		}
	}
}
