package e2e

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

const (
	nightKeys    = 100_000
	nightTouched = 60 // the keys that clients write again
)

// nights is a ring of peers, with what its clients know.
type nights struct {
	t      *testing.T
	rand   *rand.Rand
	peers  []*chordd
	secret string // the file

	// The operations that clients have sent while a copy of their key was running, and those of them that have failed.
	reachable, failed int

	writes      int
	acked       map[string][]string // the values of each touched key, from old to new
	uncertain   map[string][]string // the values of failed writes since the last of those
	overwritten map[string]bool     // the values that a client had read when it wrote their key
}

// TestFiveNights turns six encrypted peers off and on in random orders, with writes in between. Every acknowledged write
// must be served, have been overwritten by a client that saw it, or be reported and exported as a conflict.
func TestFiveNights(t *testing.T) {
	if os.Getenv("CHORD_LONG") == "" {
		t.Skip("set CHORD_LONG=1; the stage turnover of .ci/run does")
	}
	fullTier(t)
	seed := cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("-nemesis.seed %d", seed)
	n := &nights{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)),
		acked: map[string][]string{}, uncertain: map[string][]string{}, overwritten: map[string]bool{},
	}
	for i := range 6 {
		n.peers = append(n.peers, newChordd(t, fmt.Sprint("peer ", i), "--peer-to-peer"))
	}
	encrypt(t, n.peers)
	n.secret = n.peers[0].args[slices.Index(n.peers[0].args, "--secret-file")+1]
	for i, d := range n.peers {
		if i > 0 {
			d.args = append(d.args, "--join", n.peers[0].listen)
		}
		d.start()
		waitReady(t, d)
	}
	waitSettled(t, n.peers...)
	photo := n.load()
	before := n.export(n.peers[0])
	if len(before["hash"]) != 1 || len(before) <= nightKeys {
		t.Fatalf("the ring has only %d keys", len(before))
	}
	for i := range nightTouched {
		n.acked[fmt.Sprint("key", i)] = slices.Clone(before[fmt.Sprint("key", i)])
	}

	killed := false
	for night := range 5 {
		stale := n.evening()
		if night == 1 {
			n.writeAlone(stale)
		}
		n.morning()
		began := time.Now()
		eventually(t, 5*time.Minute, "replayed", func() error {
			for _, d := range n.peers {
				replaying, err := replayingOn(d)
				if replaying && !killed {
					killed = true
					d.kill()
					d.start()
				}
				if replaying || err != nil {
					return fmt.Errorf("%s is replaying (error: %v)", d.name, err)
				}
			}
			return n.recovered()
		})
		t.Logf("night %d: the ring had recovered %v after the last peer started", night, time.Since(began).Round(time.Second))
		t.Logf("%d of %d operations have failed so far, although their peer reached a copy of the key", n.failed, n.reachable)
		n.logFindings()
		if conflicts := n.judge(before); night > 0 && conflicts == 0 {
			t.Error("no conflict is reported")
		}
	}
	if !killed {
		t.Error("no peer was killed during a replay")
	}
	first := n.peers[0]
	if out := chord(t, "gc-chunks", "--yes", "--server", first.listen, "--context", n.secret); out.code != cli.ExitPrecondition {
		t.Errorf("gc-chunks before the conflicts were discarded: %+v", out)
	}
	for _, d := range n.peers {
		n.run(d, "recover", "--discard-set-aside", "--yes")
	}
	// A loss stays if its election has failed, or did not know the replicas that it missed.
	if out := chord(t, "recover", "--acknowledge-loss", "--yes", "--server", first.listen, "--context", n.secret); out.code != cli.ExitOK && out.code != cli.ExitPrecondition {
		t.Fatalf("acknowledging the remaining losses: %+v", out)
	}
	n.run(first, "gc-chunks", "--yes", "--older-than", "1m")
	if n.run(n.peers[0], "get", "photo") != string(photo) {
		t.Error("the chunked value has changed")
	}
}

func (n *nights) run(d *chordd, args ...string) string {
	n.t.Helper()
	out := chord(n.t, append(args, "--server", d.listen, "--context", n.secret)...)
	if out.code != cli.ExitOK {
		n.t.Fatalf("chord %q: exit code %d: %.2000s %s", args, out.code, out.stdout, out.stderr)
	}
	return out.stdout
}

// load writes the keys, a hash with as many fields, and a chunked value, which it returns.
func (n *nights) load() (photo []byte) {
	var lines []byte
	var fields []string
	for i := range nightKeys {
		lines = fmt.Appendf(lines, `{"key":"key%d","value":"first%[1]d"}`+"\n", i)
		fields = append(fields, fmt.Sprintf(`"field%d":"value%[1]d"`, i))
	}
	lines = fmt.Appendf(lines, `{"key":"hash","form":"hash","value":{%s}}`+"\n", strings.Join(fields, ","))
	for len(photo) < 8<<20 {
		photo = binary.BigEndian.AppendUint64(photo, n.rand.Uint64())
	}
	keys, file := filepath.Join(n.t.TempDir(), "keys.jsonl"), filepath.Join(n.t.TempDir(), "photo")
	if err := errors.Join(os.WriteFile(keys, lines, 0o600), os.WriteFile(file, photo, 0o600)); err != nil {
		n.t.Fatal(err)
	}
	n.run(n.peers[0], "import", keys)
	n.run(n.peers[1], "put", "--chunked", "photo", file)
	return photo
}

func (n *nights) shuffled() []*chordd {
	order := slices.Clone(n.peers)
	n.rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	return order
}

// evening kills half of the peers, lets the rest continue without them, and then stops the rest in either way. It
// returns one of the first half.
func (n *nights) evening() (stale *chordd) {
	order := n.shuffled()
	n.write(order, 2*time.Second)
	for _, d := range order[:3] {
		d.kill()
	}
	n.write(order[3:], 20*time.Second)
	for i, d := range order[3:] {
		n.write(order[3+i:], time.Second)
		if n.rand.IntN(3) == 0 {
			d.kill()
		} else {
			d.terminate(2 * time.Minute)
		}
	}
	return order[0]
}

// writeAlone recovers the ring from one stale peer, whose writes then conflict with those of the evening.
func (n *nights) writeAlone(d *chordd) {
	d.start()
	eventually(n.t, 2*time.Minute, "recovered alone", func() error {
		out := chord(n.t, "recover", "--yes", "--server", d.listen, "--context", n.secret)
		if err := d.ready(); err != nil || out.code != cli.ExitOK {
			return fmt.Errorf("chord recover: %+v (ready: %v)", out, err)
		}
		return nil
	})
	n.write([]*chordd{d}, 5*time.Second)
	d.kill()
}

// morning gives the first four peers time to continue without the last two.
func (n *nights) morning() {
	order := n.shuffled()
	for i, d := range order {
		if i == 4 {
			n.write(order[:i], 20*time.Second)
		}
		d.start()
	}
}

// write changes random keys through random peers. Its compare-and-set shows which value it has overwritten.
func (n *nights) write(through []*chordd, period time.Duration) {
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		d, key := through[n.rand.IntN(len(through))], fmt.Sprint("key", n.rand.IntN(nightTouched))
		cfg := rpc.DefaultClientConfig(d.listen)
		cfg.Access = d.pass
		c, err := rpc.NewClient(cfg)
		if err != nil {
			n.t.Fatal(err)
		}
		err = n.writeKey(c, key)
		c.Close()
		if len(through) > 1 { // Five of the six peers have each key, and keep it when they stop.
			n.reachable++
			if err != nil && !errors.Is(err, node.ErrCondition) {
				n.failed++
			}
		}
	}
}

func (n *nights) writeKey(c *rpc.Client, key string) error {
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
	defer cancel()
	seen, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: []byte(key)})
	if err != nil {
		return err
	}
	n.writes++
	value := fmt.Sprint("write", n.writes)
	put := node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(value), If: node.IfAbsent}
	if seen.Found {
		put.If, put.Version = node.IfVersion, seen.Version
	}
	switch _, err = c.Do(ctx, put); {
	case err == nil:
		n.acked[key], n.uncertain[key] = append(n.acked[key], value), nil
	case errors.Is(err, node.ErrUnknown):
		n.uncertain[key] = append(n.uncertain[key], value)
	default:
		return err
	}
	n.overwritten[string(seen.Value)] = true
	return err
}

func replayingOn(d *chordd) (bool, error) {
	metrics, err := d.get("/metrics")
	return err == nil && !strings.Contains(metrics, "\nchord_replaying_records 0\n"), err
}

// recovered returns nil once doctor reports nothing but past elections and notes.
func (n *nights) recovered() error {
	for _, d := range n.peers {
		if err := d.ready(); err != nil {
			return err
		}
	}
	findings, err := n.findings()
	if err != nil {
		return err
	}
	for _, f := range findings {
		if f.Severity != doctor.Note && f.ID != "forced" {
			return fmt.Errorf("%s: %s (%s)", f.ID, f.What, f.Why)
		}
	}
	return nil
}

func (n *nights) findings() ([]doctor.Finding, error) {
	var report doctor.Report
	out := chord(n.t, "doctor", "-o", "json", "--server", n.peers[0].listen, "--context", n.secret)
	if err := json.Unmarshal([]byte(out.stdout), &report); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out.stderr)
	}
	return report.Findings, nil
}

// logFindings shows what is left for an operator when all peers are back.
func (n *nights) logFindings() {
	findings, err := n.findings()
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Logf("doctor has %d findings", len(findings))
	for _, f := range findings {
		n.t.Logf("  %s: %s", f.ID, f.What)
	}
}

// export returns the values of each key.
func (n *nights) export(d *chordd, flags ...string) map[string][]string {
	values := make(map[string][]string)
	for line := range strings.Lines(n.run(d, append([]string{"export"}, flags...)...)) {
		var pair struct {
			Key   string
			Value json.RawMessage
		}
		if err := json.Unmarshal([]byte(line), &pair); err != nil {
			n.t.Fatal(err)
		}
		values[pair.Key] = append(values[pair.Key], strings.Trim(string(pair.Value), `"`))
	}
	return values
}

// judge checks all keys, and returns the number of values that are reported as conflicts.
func (n *nights) judge(before map[string][]string) int {
	served, report := n.export(n.peers[0]), n.run(n.peers[0], "doctor")
	conflicts := make(map[string]bool)
	for _, d := range n.peers {
		if !strings.Contains(report, "--set-aside --server "+d.listen) {
			continue
		}
		for key, values := range n.export(d, "--set-aside") {
			if n.acked[key] == nil {
				n.t.Fatalf("%s reports a conflict for %q, which nobody has touched", d.name, key)
			}
			for _, value := range values {
				conflicts[value] = true
			}
		}
	}
	acknowledged := 0
	for key, first := range before {
		acked := n.acked[key]
		if acked == nil {
			if !slices.Equal(served[key], first) {
				n.t.Fatalf("nobody has touched %q, but it has changed to %.100q", key, served[key])
			}
			continue
		}
		acknowledged += len(acked) - 1
		got := strings.Join(served[key], "")
		if got != acked[len(acked)-1] && !slices.Contains(n.uncertain[key], got) {
			n.t.Fatalf("%s is %q after the writes %q", key, got, acked)
		}
		for _, value := range acked {
			if value != got && !n.overwritten[value] && !conflicts[value] {
				n.t.Fatalf("the value %q of %s is neither served, overwritten nor reported", value, key)
			}
		}
	}
	n.t.Logf("%d writes were acknowledged so far, and %d values are reported as conflicts", acknowledged, len(conflicts))
	return len(conflicts)
}
