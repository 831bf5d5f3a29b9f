package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	keyring "github.com/chordkv/chord/ring"
)

var buildChordsim = sync.OnceValue(func() error {
	cmd := exec.Command("go", "build", "-race=false", "-o", binDir+string(filepath.Separator), "./cmd/chordsim")
	cmd.Dir = filepath.Join("..", "..")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build chordsim: %w\n%s", err, out)
	}
	return nil
})

// prediction is a row of one of the tables of a rehearsal.
type prediction struct {
	Server, Figure                  string
	Now, After, Expected, Low, High float64
}

// rehearsed is the result of "chordsim rehearse".
type rehearsed struct {
	Dir, Headline string
	Notes         []string
	Tables        []struct{ Rows []prediction }
}

// of returns the prediction for a server or a figure.
func (r rehearsed) of(t *testing.T, name string) prediction {
	t.Helper()
	for _, table := range r.Tables {
		if i := slices.IndexFunc(table.Rows, func(p prediction) bool { return p.Server == name || p.Figure == name }); i >= 0 {
			return table.Rows[i]
		}
	}
	t.Fatalf("the rehearsal says nothing about %s", name)
	return prediction{}
}

// wantWithin checks that a real value is in the range that the rehearsal has stated.
func (r rehearsed) wantWithin(t *testing.T, name string, real float64) {
	t.Helper()
	p := r.of(t, name)
	t.Logf("%s: real %.0f, predicted %.0f (%.0f to %.0f)", name, real, max(p.After, p.Expected), p.Low, p.High)
	if real < p.Low || real > p.High {
		t.Errorf("%s: the real value %v is outside the stated range, %v to %v", name, real, p.Low, p.High)
	}
}

func tryRehearse(t *testing.T, args ...string) output {
	t.Helper()
	if err := buildChordsim(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	args = append([]string{"rehearse", "-o", "json", "--out", filepath.Join(dir, "out"), "--timeout", patience(10 * time.Second).String()}, args...)
	cmd := exec.CommandContext(t.Context(), filepath.Join(binDir, "chordsim"), args...)
	cmd.Env = append(environment(), "HOME="+dir, "XDG_CONFIG_HOME="+dir)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return output{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

func rehearse(t *testing.T, args ...string) (r rehearsed) {
	t.Helper()
	out := tryRehearse(t, args...)
	if err := json.Unmarshal([]byte(out.stdout), &r); err != nil || out.code != 0 {
		t.Fatalf("chordsim rehearse %q: exit code %d, %v\n%s", args, out.code, err, out.stderr)
	}
	t.Logf("%s\n%s", r.Headline, strings.Join(r.Notes, "\n"))
	return r
}

// seededServers prepares n servers. Each has the ID that it would choose if it joined after the previous ones, except
// that the random seed of the ID is fixed, so that every run of a test has the same ring.
func seededServers(t *testing.T, n int, args ...string) (servers []*chordd) {
	t.Helper()
	const vnodes = 8
	layout := keyring.NewLayout(replicas, node.DefaultConfig().Successors, nil)
	for i := range n {
		d := newChordd(t, fmt.Sprintf("server %d", i), args...)
		id := layout.Join(keyring.Server{ID: keyring.ServerID{0xe2, byte(i)}, VNodes: vnodes}).ID
		dir, err := store.OpenDir(d.data, store.DirOptions{VNodes: vnodes, Random: bytes.NewReader(id[:]), Now: time.Now})
		if err == nil {
			err = dir.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		servers = append(servers, d)
	}
	return servers
}

// unevenKeys returns keys of which a quarter share one hash tag.
func unevenKeys(n int) map[string]string {
	pairs := map[string]string{}
	for i := range n {
		key := fmt.Sprintf("key-%d", i)
		if i%4 == 0 {
			key = "{tenant}" + key
		}
		pairs[key] = strings.Repeat("v", 100)
	}
	return pairs
}

// restingRecords waits until every key is on exactly its replicas, and returns how many records each server has.
func restingRecords(t *testing.T, servers []*chordd, want map[string]string) map[string]float64 {
	t.Helper()
	c, records := waitHeld(t, servers, want), map[string]float64{}
	waitSettled(t, servers...)
	for _, d := range servers {
		records[d.listen] = float64(c.count(d))
	}
	return records
}

// TestRehearsalOfOneDeath rehearses that one of five servers dies, and then kills it. A busy machine can only make the
// repair slower, so only the lower end of the stated time is compared.
func TestRehearsalOfOneDeath(t *testing.T) {
	fullTier(t)
	t.Parallel()
	want, servers := unevenKeys(4000), seededServers(t, 5, "--grace", "2s")
	startAll(t, servers)
	waitSettled(t, servers...)
	importAll(t, servers[0], want)
	before := restingRecords(t, servers, want)
	victim := slices.MaxFunc(servers, func(a, b *chordd) int { return int(before[a.listen] - before[b.listen]) }) // it stores the tag
	left := slices.DeleteFunc(slices.Clone(servers), func(d *chordd) bool { return d == victim })

	what := "kill " + victim.listen
	r := rehearse(t, "--server", left[0].listen, "--what", what)
	for _, d := range servers {
		if now := r.of(t, d.listen).Now; now != before[d.listen] {
			t.Errorf("%s: the rehearsal counted %v records, but there are %v", d.name, now, before[d.listen])
		}
	}
	// The keys that the victim shares with another server are those that lose their quorum if that one fails too.
	c, owned, shared := waitHeld(t, servers, want), 0.0, map[string]float64{}
	for key := range want {
		group := c.group(key)
		if group[0] == victim.listen {
			owned++
		}
		for _, addr := range group {
			if addr != victim.listen && slices.Contains(group, victim.listen) {
				shared[addr]++
			}
		}
	}
	for name, keys := range map[string]float64{"failover_share": owned, "next_failure_share": slices.Max(slices.Collect(maps.Values(shared)))} {
		if predicted := r.of(t, name).Expected * float64(len(want)); math.Abs(predicted-keys) > 0.5 {
			t.Errorf("%s: %v keys were predicted, but there are %v", name, predicted, keys)
		}
	}
	again := rehearse(t, "--ring", filepath.Join(r.Dir, "ring.yaml"), "--what", what)
	if again.Headline != r.Headline {
		t.Errorf("ring.yaml gives another answer than the ring:\n%s", again.Headline)
	}

	killed := time.Now()
	victim.kill()
	eventually(t, 30*time.Second, "all replicas restored", func() error {
		n, err := recordsOf(left)
		if err == nil && n < replicas*len(want) {
			err = fmt.Errorf("%d records", n)
		}
		return err
	})
	if took, earliest := time.Since(killed).Seconds(), r.of(t, "restored_seconds").Low; took < earliest || earliest == 0 {
		t.Errorf("the replicas were restored after %.1f s, but the rehearsal stated at least %.1f s", took, earliest)
	}
	checkExport(t, left[0], want) // reads every key at a quorum
	r.wantWithin(t, "unavailable_share", 0)
	after, copied := restingRecords(t, left, want), 0.0
	for _, d := range left {
		real := after[d.listen]
		if predicted := r.of(t, d.listen).After; math.Abs(predicted-real) > 0.03*real {
			t.Errorf("%s has %v records, but %v were predicted", d.name, real, predicted)
		}
		r.wantWithin(t, d.listen, real)
		copied += real - before[d.listen]
	}
	r.wantWithin(t, "copied_records", copied)
}

// TestRehearsalOfThreeJoins rehearses that three servers become six, and then starts the new ones.
func TestRehearsalOfThreeJoins(t *testing.T) {
	fullTier(t)
	t.Parallel()
	want, servers := packageList(11, 4000), seededServers(t, 6)
	startAll(t, servers[:3])
	waitSettled(t, servers[:3]...)
	importAll(t, servers[0], want)
	records := restingRecords(t, servers[:3], want)
	r := rehearse(t, "--server", servers[0].listen, "--what", "join 3")

	copied := 0.0
	for n := 4; n <= len(servers); n++ {
		d := servers[n-1]
		d.start("--join", servers[0].listen)
		waitReady(t, d)
		records = restingRecords(t, servers[:n], want)
		copied += records[d.listen]
	}
	r.wantWithin(t, "copied_records", copied)
	fullest := 0.0
	for i, d := range servers {
		name := d.listen
		if i >= 3 {
			name = fmt.Sprintf("new-%d", i-2)
		}
		r.wantWithin(t, name, records[d.listen])
		fullest = max(fullest, records[d.listen])
		if p := r.of(t, name); p.High-p.Low > p.After/2 {
			t.Errorf("%s: the range from %v to %v is too wide to be useful", name, p.Low, p.High)
		}
	}
	r.wantWithin(t, "fullest_records", fullest)
}

// TestRehearsalOfOldServers reads a ring of commit a0ab3395, whose servers report neither settings nor key ranges.
func TestRehearsalOfOldServers(t *testing.T) {
	fullTier(t)
	old := chorddOf(t, "a0ab3395")
	t.Parallel()
	servers := seededServers(t, 4, "--gossip", "off")
	for _, d := range servers {
		d.program = old
	}
	startAll(t, servers)
	waitSettled(t, servers...)
	want := packageList(12, 1000)
	importAll(t, servers[0], want)
	before := restingRecords(t, servers, want)

	r := rehearse(t, "--server", servers[1].listen, "--what", "kill "+servers[0].listen)
	for _, part := range []string{"All servers are too old", "100% of the ring could not be counted"} {
		if !strings.Contains(strings.Join(r.Notes, " "), part) {
			t.Errorf("the assumptions do not include %q", part)
		}
	}
	r.wantWithin(t, "copied_records", before[servers[0].listen])
	r.wantWithin(t, servers[1].listen, float64(len(want)))
}

// TestRehearsalAndCostsOfEncryptedRing checks that a rehearsal needs a login, and that measured costs make a plan.
func TestRehearsalAndCostsOfEncryptedRing(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := t.TempDir()
	secret, costs := filepath.Join(dir, "secret"), filepath.Join(dir, "costs.json")
	if err := os.WriteFile(secret, fmt.Appendf(nil, "%x\n", sha256.Sum256([]byte(t.Name()))), 0o600); err != nil {
		t.Fatal(err)
	}
	servers := startRing(t, 3, "--secret-file", secret, "--tls", "on", "--store", "memory")
	waitSettled(t, servers...)
	login := []string{"--server", servers[0].listen, "--context", secret}

	if out := tryRehearse(t, "--server", servers[0].listen, "--what", "restart each"); out.code != 7 {
		t.Errorf("without a login: exit code %d, want 7\n%s", out.code, out.stderr)
	}
	if r := rehearse(t, append(login, "--what", "restart each")...); !strings.Contains(r.Headline, "3 servers") {
		t.Error("the rehearsal has not found all servers")
	}

	mustChord(t, append(login, "bench", "--costs", costs, "--keys", "1000", "--clients", "4", "--duration", "200ms", "--timeout", "1m")...)
	if keys := mustChord(t, append(login, "keys")...); keys != "" {
		t.Errorf("bench --costs has left keys:\n%.200s", keys)
	}
	// A record takes its 1,000 bytes and less than as much again, so 3 GB of replicas need more than 6 servers.
	plan := rehearse(t, "--costs", costs, "--keys", "1000000", "--size", "1000", "--operations", "1", "--memory", "500MB")
	if n := plan.of(t, "servers").Expected; n <= 6 || n > 18 || !strings.Contains(plan.Headline, "The first limit is memory") {
		t.Errorf("the plan has %v servers, want 7 to 18 that are limited by memory", n)
	}
}
