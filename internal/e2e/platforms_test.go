package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/rpc/access"
)

// TestNativeRing needs nothing but Go, so the workflow also runs it on real Windows and macOS.
func TestNativeRing(t *testing.T) {
	fullTier(t)
	checkSurvivesKills(t, startRedisRing(t, func(int, *chordd) {}))
}

// TestPlatformsFormOneRing runs rings of different platforms.
func TestPlatformsFormOneRing(t *testing.T) {
	all := targets(t)
	amd64, small, windows, arm := all[0], all[1], all[2], all[3]
	for _, ring := range [][3]target{{amd64, small, windows}, {amd64, arm, arm}} {
		t.Run(ring[1].name+" and "+ring[2].name, func(t *testing.T) {
			checkSurvivesKills(t, startRedisRing(t, func(i int, d *chordd) { ring[i].assign(d) }))
		})
	}
}

// checkSurvivesKills writes every type of value, and kills first each server in turn and then all at once. While one
// server is down, the other two accept more writes, so every server is once necessary for a quorum.
func checkSurvivesKills(t *testing.T, ring []*chordd) {
	t.Helper()
	dir := t.TempDir()
	writeAllTypes(t, ring)
	mustChord(t, ring[0].operate("export", filepath.Join(dir, "want.jsonl"))...)

	// Each of these writes is idempotent, so it can be repeated until the failover is complete.
	types := [][2]string{
		{"SET %s 5000000000", "GET %s"},
		{"HSET %s field 5000000000", "HGET %s field"},
		{"ZADD %s 5000000000 member", "ZSCORE %s member"},
		{"SADD %s 5000000000", "SRANDMEMBER %s"},
	}
	const keysPerOutage = 40
	for i, d := range ring {
		d.kill()
		eventually(t, 30*time.Second, "writing without "+d.name, func() error {
			for n := i * keysPerOutage; n < (i+1)*keysPerOutage; n++ {
				if _, err := ring[(i+1)%len(ring)].redis(fmt.Sprintf(types[n%len(types)][0], fmt.Sprint("outage:", n))); err != nil {
					return err
				}
			}
			return nil
		})
		d.start()
		waitRecovered(t, ring)
	}
	for _, d := range ring {
		d.kill()
	}
	for _, d := range ring {
		d.start()
	}
	waitRecovered(t, ring)
	for n := range len(ring) * keysPerOutage {
		d, key := ring[n%len(ring)], fmt.Sprint("outage:", n)
		if got, err := d.redis(fmt.Sprintf(types[n%len(types)][1], key)); err != nil || got != "5000000000" {
			t.Errorf("%s: %s = %q, %v; want 5000000000", d.name, key, got, err)
		}
		mustRedisIn(t, d, "0", "DEL "+key)
	}
	checkFormat9Data(t, dir, ring)
}

// writeAllTypes writes the data that checkFormat9Data expects.
func writeAllTypes(t *testing.T, ring []*chordd) {
	t.Helper()
	waitForFormat(t, ring, 9)
	waitForSingleShard(t, ring)
	writeOlderData(t, ring[len(ring)-1])
	writeRecentData(t, ring[len(ring)/2])
	mustRedisIn(t, ring[0], "0", "SET {busy0}a 1")
}

// TestPlatformsExchangeData moves the directory of a killed server, a backup and a snapshot from each platform to the
// next. A single server has no replica that could hide a loss.
func TestPlatformsExchangeData(t *testing.T) {
	all := targets(t)
	for i, from := range all {
		to := all[(i+1)%len(all)]
		t.Run(from.name+" to "+to.name, func(t *testing.T) {
			dir := t.TempDir()
			snapshot, backup := filepath.Join(dir, "ring.snapshot"), filepath.Join(dir, "backup")
			d := from.newServer(t)
			d.start()
			waitReady(t, d)
			writeAllTypes(t, []*chordd{d})
			from.must(t, "chord", d.operate("export", filepath.Join(dir, "want.jsonl"))...)
			from.must(t, "chord", d.operate("snapshot", "save", snapshot)...)
			mustChord(t, d.operate("backup", from.drive+backup)...)
			from.wantPrivate(t, snapshot, backup)
			d.kill()

			to.assign(d)
			restored := filepath.Join(dir, "restored")
			to.must(t, "chordd", "restore", backup, restored)
			for _, d.data = range []string{d.data, restored} {
				d.start()
				waitReady(t, d)
				checkFormat9Data(t, dir, []*chordd{d})
				d.kill()
			}

			empty := to.newServer(t)
			empty.start()
			waitReady(t, empty)
			to.must(t, "chord", empty.operate("snapshot", "restore", snapshot)...)
			waitReady(t, empty)
			checkFormat9Data(t, dir, []*chordd{empty})
		})
	}
}

// TestPlatformsSimulateAlike checks that a scenario has the same checksum on every platform.
func TestPlatformsSimulateAlike(t *testing.T) {
	want := make(map[string]string) // by scenario, from the first platform
	for _, p := range targets(t) {
		t.Run(p.name, func(t *testing.T) {
			for _, scenario := range [][]string{{"first", "--nodes", "30"}, {"commands"}, {"stable-core"}} { // the last has log-normal sessions
				out := p.must(t, "chordsim", append([]string{"run", "-o", "json"}, scenario...)...)
				var got struct{ Checksum string }
				if err := json.Unmarshal([]byte(out), &got); err != nil || got.Checksum == "" {
					t.Fatalf("no checksum: %v\n%s", err, out)
				}
				name := scenario[0]
				if want[name] = cmp.Or(want[name], got.Checksum); got.Checksum != want[name] {
					t.Errorf("%v has the checksum %s, want %s", scenario, got.Checksum, want[name])
				}
			}
		})
	}
}

// TestPlatformsRunEncrypted checks that a server keeps its secret private, locks its directory, and stops on Ctrl-C.
func TestPlatformsRunEncrypted(t *testing.T) {
	for _, p := range targets(t) {
		t.Run(p.name, func(t *testing.T) {
			d := p.newServer(t, "--tls", "on")
			d.start()
			waitReady(t, d)
			p.wantPrivate(t, d.data, filepath.Join(d.data, access.FileName))
			p.must(t, "chord", d.operate("put", "hello", "world", "--context", d.data)...)
			if out := p.run(t, "chordd", "inspect", d.data); out.code == 0 || !strings.Contains(out.stderr, "in use by process") {
				t.Errorf("inspecting a directory in use: %+v", out)
			}
			if err := d.cmd.Process.Signal(os.Interrupt); err != nil { // Wine delivers it as Ctrl-C
				t.Fatal(err)
			}
			if code := d.wait(20 * time.Second); code != 0 || !strings.Contains(d.printed(), "stopping") {
				t.Errorf("exit code %d, want 0 after a graceful shutdown", code)
			}
		})
	}
}

// TestPlatformsRefuseClearly checks the messages for what a platform cannot do.
func TestPlatformsRefuseClearly(t *testing.T) {
	all := targets(t)
	small, windows := all[1], all[2]
	const server = "chordd --listen 127.0.0.1:0 --admin off --gossip off "
	for _, c := range []struct {
		on            target
		command, want string
	}{
		{small, server + "--cache-bytes 1GiB", "32-bit"},
		{small, server + "--cache-bytes 4GiB", "32-bit"}, // would be 0 if it were truncated
		{small, server + "--store memory --max-memory 1GiB", "32-bit"},
		{small, "chordsim run first --nodes 1000000", "is available"},
		{windows, server + `--data Q:\missing\drive`, `data directory Q:\missing\drive`},
		{windows, "chordsim run side-by-side --real", "not available on Windows"},
	} {
		words := strings.Fields(c.command)
		if out := c.on.run(t, words[0], words[1:]...); out.code == 0 || !strings.Contains(out.stderr, c.want) {
			t.Errorf("%s: %s: exit code %d and %q, want a failure with %q", c.on.name, c.command, out.code, out.stderr, c.want)
		}
	}
}

// TestPlatformsKeep64Bits checks replies whose numbers do not fit a 32-bit int.
func TestPlatformsKeep64Bits(t *testing.T) {
	for _, p := range targets(t) {
		t.Run(p.name, func(t *testing.T) { checkKeeps64Bits(t, p) })
	}
}

func checkKeeps64Bits(t *testing.T, p target) {
	d := p.newServer(t)
	d.start()
	waitReady(t, d)
	waitForSingleShard(t, []*chordd{d})
	for _, c := range [][2]string{
		{"INCRBY counter 5000000000", ":5000000000"},
		{`EVAL "return 1700000000000" 0`, ":1700000000000"},
		{`EVAL "return string.format('%d %x', 1700000000000, 2^40)" 0`, "1700000000000 10000000000"},
		{`EVAL "return cmsgpack.unpack(cmsgpack.pack(2^40))" 0`, ":1099511627776"},
		{`EVAL "return (struct.unpack('i8', struct.pack('i8', -2^40)))" 0`, ":-1099511627776"},
		{`EVAL "return math.random(2^40, 2^40)" 0`, ":1099511627776"},
		{`EVAL "return string.sub('abc', -2^32 + 2, 2^32 + 1)" 0`, "abc"},
		{"XGROUP CREATE stream group 0 MKSTREAM", "+OK"},
		{"XAUTOCLAIM stream group consumer 0 0 COUNT 5000000000", "*3"},
	} {
		if got, err := d.redis(c[0]); err != nil || got != c[1] {
			t.Errorf("%s: %s = %q, %v; want %q", p.name, c[0], got, err, c[1])
		}
	}
	conn, err := dialLines(d.memcached)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := conn.ask("set key 0 0 2147483647"); err != nil || !strings.Contains(got, "too large") {
		t.Errorf("%s: a memcached value of 2 GiB: %q, %v; want a refusal", p.name, got, err)
	}
	conn.Close()
}
