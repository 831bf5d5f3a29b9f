package host

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

var damageCases = flag.Int("damage.cases", testtier.Pick(2, 100), "limit on the cases in TestDamageToAnyFile")

const loneKeys = 20

// A lone server has the only copy of its keys. Whatever happens to one file of its data directory or of its backup, it
// loses nothing silently, and the remedy of each refusal leads to a running server. The test of the same name in
// node/store tries many more offsets, and unreadable sectors.
func TestDamageToAnyFile(t *testing.T) {
	var cases []dirCase
	rng := rand.New(rand.NewPCG(1, 0))
	dirs := loneDirectories(t)
	for _, state := range slices.Sorted(maps.Keys(dirs)) {
		for _, name := range slices.Sorted(maps.Keys(dirs[state])) {
			for _, d := range spoil.All(dirs[state][name], 2, rng) {
				if d.Kind != spoil.Unreadable {
					cases = append(cases, dirCase{state, dirs[state], name, d})
				}
			}
		}
	}
	rng.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	tally := make(spoil.Tally)
	for _, c := range cases[:min(*damageCases, len(cases))] {
		memnet.Run(t, fmt.Sprint(c.state, " ", c.name, " ", c.damage), func(t *testing.T) { tally.Add(c.name, c.run(t)) })
	}
	t.Log(tally)
}

// dirFiles holds the files below a directory, by their relative paths.
type dirFiles map[string][]byte

func readDirFiles(t *testing.T, dir string) dirFiles {
	files := make(dirFiles)
	mustSucceed(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	}))
	return files
}

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// runLone runs a server until stop is called.
func runLone(t *testing.T, dir string) (p *process, stop func(), err error) {
	cfg := inMemory()
	cfg.Store, cfg.Data, cfg.CacheBytes = StorePebble, dir, 1<<20
	tune := func(o *store.PebbleOptions) { o.BallastBytes = 1 << 10 }
	if p, err = startProcess(context.Background(), cfg, Options{TuneStore: tune, id: ring.ServerID{0: byte(len(dir)), 15: 1}}, false); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := p.run(ctx, context.Background(), p.joinAndServe); err != nil {
			t.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	time.Sleep(3 * time.Second) // a server with corrupt records may never be ready
	return p, stop, nil
}

// loneDirectories returns the files of a killed and of a stopped server, and those of a backup.
func loneDirectories(t *testing.T) map[string]dirFiles {
	dirs := make(map[string]dirFiles)
	memnet.Run(t, "setup", func(t *testing.T) {
		dir := t.TempDir()
		for half := range 2 { // the first half ends up in tables
			p, stop, err := runLone(t, dir)
			mustSucceed(t, err)
			for i := half; i < loneKeys; i += 2 {
				key := fmt.Append(nil, "key-", i)
				_, err := p.core.Do(t.Context(), node.Op{Kind: node.OpPut, Key: key, Value: key})
				mustSucceed(t, err)
			}
			backup := filepath.Join(t.TempDir(), "backup")
			_, err = p.data.aside.Add(t.Context(), p.data.records, ring.FullArc())
			mustSucceed(t, err, p.admin.backup(t.Context(), backup))
			time.Sleep(time.Millisecond) // no file changes while the other goroutines wait
			dirs["killed"], dirs["backup"] = readDirFiles(t, dir), readDirFiles(t, backup)
			stop()
		}
		dirs["stopped"] = readDirFiles(t, dir)
	})
	return dirs
}

type dirCase struct {
	state  string
	files  dirFiles
	name   string
	damage spoil.Damage
}

func (c dirCase) run(t *testing.T) (outcome string) {
	dir := t.TempDir()
	for name, content := range c.files {
		path := filepath.Join(dir, name)
		mustSucceed(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
	}
	mustSucceed(t, c.damage.Apply(filepath.Join(dir, c.name)))
	outcome = "all data"
	if c.state == "backup" { // as "chordd restore --damaged" does
		if _, err := store.Inspect(t.Context(), dir, new(atomic.Int64)); err != nil {
			if errors.Is(err, node.ErrCorrupt) {
				err = withRemedy(err, filepath.Join(dir, "records"))
			}
			outcome, dir = "refused", c.followRemedy(t, dir, err)
			_, err = store.Inspect(t.Context(), dir, new(atomic.Int64))
			mustSucceed(t, err)
		}
		dir = restoredCopy(t, dir)
	}
	p, stop, err := runLone(t, dir)
	if err == nil {
		if _, err = p.data.aside.Page(node.Record{}); err != nil {
			stop()
		}
	}
	if err != nil {
		outcome, dir = "refused", c.followRemedy(t, dir, err)
		p, _, err = runLone(t, dir)
		mustSucceed(t, err)
	}
	missing, err := missingKeys(t, p)
	if err != nil && outcome != "refused" && len(p.data.records.Lost()) > 0 {
		return "damaged range"
	}
	aside, failed := p.data.aside.Page(node.Record{})
	mustSucceed(t, err, failed)
	if hasAside := c.state != "backup" && c.name != "chord.json"; hasAside { // a restore copies only the store
		missing += max(loneKeys-len(aside), 0)
	}
	holdsRecords := strings.HasSuffix(c.name, ".log") || strings.HasSuffix(c.name, ".sst")
	if missing > 0 && (!holdsRecords || outcome != "refused" || len(p.openLosses()) == 0) {
		t.Errorf("%s: %d records are missing, and the reported losses are %v", outcome, missing, p.openLosses())
	}
	return outcome
}

func missingKeys(t *testing.T, p *process) (missing int, failed error) {
	for i := range loneKeys {
		key := fmt.Append(nil, "key-", i)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		r, err := p.core.Do(ctx, node.Op{Kind: node.OpGet, Key: key})
		cancel()
		if err != nil {
			failed = err
		} else if !bytes.Equal(r.Value, key) {
			missing++
		}
	}
	if missing > 0 && failed != nil {
		t.Errorf("%d keys are reported as absent, and others fail: %v", missing, failed)
	}
	return missing, failed
}

func restoredCopy(t *testing.T, dir string) string {
	restored := t.TempDir()
	mustSucceed(t, store.Restore(t.Context(), dir, restored, new(atomic.Int64)))
	return restored
}

var salvageAdvice = regexp.MustCompile(`"chordd salvage ['"]?([^'"]+)`)

// followRemedy does what a refusal advises for the only copy, and returns the data directory to start from.
func (c dirCase) followRemedy(t *testing.T, dir string, refusal error) string {
	text, name := refusal.Error(), filepath.Base(c.name)
	if !strings.Contains(text, name) && !strings.Contains(text, spoil.Pattern(name)) && !strings.Contains(text, "were set aside in") {
		t.Errorf("the refusal does not name the file: %s", text)
	}
	switch advice := salvageAdvice.FindStringSubmatch(text); {
	case advice != nil:
		before := readDirFiles(t, advice[1])
		s, err := store.Salvage(t.Context(), advice[1], new(atomic.Int64))
		mustSucceed(t, err)
		after := readDirFiles(t, s.Original)
		delete(after, "files.json")
		if !maps.EqualFunc(before, after, bytes.Equal) {
			t.Error("the salvage has changed the original files")
		}
	case strings.Contains(text, "you can delete it"):
		mustSucceed(t, os.Remove(filepath.Join(dir, c.name)))
	case strings.Contains(text, "of a new lone server"):
		fresh := filepath.Join(t.TempDir(), "fresh")
		_, stop, err := runLone(t, fresh)
		mustSucceed(t, err)
		stop()
		mustSucceed(t, os.Rename(filepath.Join(fresh, name), filepath.Join(dir, name)))
		return restoredCopy(t, dir)
	default:
		t.Fatalf("the refusal has no remedy: %s", text)
	}
	return dir
}

// A missing store is a loss only if no other server has kept the ring running.
func TestMissingStore(t *testing.T) {
	for _, c := range []struct {
		servers, losses int
		left            string // a directory that remains
	}{{1, 1, ""}, {1, 1, "records/lost+found"}, {3, 0, ""}} {
		memnet.Run(t, fmt.Sprint(c.servers, c.left), func(t *testing.T) {
			cfg := onDisk(t)
			first := mustStart(t, cfg)
			for range c.servers - 1 {
				other := inMemory()
				other.Join = []string{cfg.Listen}
				mustStart(t, other)
			}
			time.Sleep(5 * time.Second) // until all are replicas
			mustSucceed(t, first.end(), os.RemoveAll(filepath.Join(cfg.Data, "records")), os.MkdirAll(filepath.Join(cfg.Data, c.left), 0o700))
			mustSucceed(t, mustStart(t, cfg).end())
			p, err := startProcess(t.Context(), cfg, Options{TuneStore: smallStore}, false)
			mustSucceed(t, err)
			if got, want := len(p.openLosses()), c.losses; got != want {
				t.Errorf("after another restart, got %d losses, want %d", got, want)
			}
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			mustSucceed(t, p.run(ended, t.Context(), p.joinAndServe))
		})
	}
}
