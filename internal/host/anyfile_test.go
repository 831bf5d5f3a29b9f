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
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

var damageCases = flag.Int("damage.cases", testtier.Pick(2, 100), "limit on the cases in TestDamageToAnyFile")

const loneKeys = 20

// On Linux, reading the beginning of unreadableFile fails with EIO, because nothing is mapped at address 0.
const unreadableFile = "/proc/self/mem"

// A lone server has the only copy of its keys. Whatever happens to one file of its data directory or of its backup, it
// loses nothing silently, and the remedy of each refusal leads to a running server. The test of the same name in
// node/store tries many more offsets, and unreadable sectors in the stores.
func TestDamageToAnyFile(t *testing.T) {
	var cases []dirCase
	rng := rand.New(rand.NewPCG(1, 0))
	_, err := os.ReadFile(unreadableFile)
	hasEIO := platform.IsIOError(err)
	for _, state := range loneStates(t) {
		for _, name := range state.targets {
			readWhole := !strings.Contains(name, "/") && name != lockName
			for _, d := range spoil.All(state.files[name], 2, rng) {
				if d.Kind != spoil.Unreadable || hasEIO && readWhole && d.At == 0 {
					cases = append(cases, dirCase{state, name, d})
				}
			}
		}
	}
	rng.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	tally := make(spoil.Tally)
	for _, c := range cases[:min(*damageCases, len(cases))] {
		memnet.Run(t, fmt.Sprint(c.state.name, " ", c.name, " ", c.damage), func(t *testing.T) { tally.Add(c.name, c.run(t)) })
	}
	t.Log(tally)
}

// dirFiles holds the files below a directory, by their relative paths.
type dirFiles map[string][]byte

func readDirFiles(t *testing.T, dir string) dirFiles {
	files := make(dirFiles)
	mustSucceed(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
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
	cfg.TLS, cfg.MaxKeyBytes = TLSOn, 100 // for the files that these settings cause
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

type dirCase struct {
	state  dirState
	name   string
	damage spoil.Damage
}

// damagedDir returns a new directory with the damage.
func (c dirCase) damagedDir(t *testing.T) string {
	dir := t.TempDir()
	for name, content := range c.state.files {
		path := filepath.Join(dir, name)
		mustSucceed(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600))
	}
	if path := filepath.Join(dir, c.name); c.damage.Kind == spoil.Unreadable {
		mustSucceed(t, os.Remove(path), os.Symlink(unreadableFile, path))
	} else {
		mustSucceed(t, c.damage.Apply(path))
	}
	return dir
}

// restoreBackup does the work of "chordd restore --damaged".
func restoreBackup(t *testing.T, from, to string) error {
	_, err := store.Inspect(t.Context(), from, new(atomic.Int64))
	if errors.Is(err, node.ErrCorrupt) {
		return datadir.WithRemedy(err, filepath.Join(from, "records"))
	}
	if err != nil {
		return err
	}
	return store.Restore(t.Context(), from, to, new(atomic.Int64))
}

// start runs a server on the damaged directory, and follows the remedy of a refusal.
func (c dirCase) start(t *testing.T) (p *process, refused bool) {
	dir := c.damagedDir(t)
	if c.state.name == "backup" {
		restored := t.TempDir()
		if err := restoreBackup(t, dir, restored); err != nil {
			refused = true
			mustSucceed(t, restoreBackup(t, c.followRemedy(t, dir, err), restored))
		}
		dir = restored
	}
	before := readDirFiles(t, dir)
	p, stop, err := runLone(t, dir)
	if err == nil {
		if _, err = countSetAside(p); err == nil {
			return p, refused
		}
		stop()
	} else {
		after := readDirFiles(t, dir)
		if _, had := before[lockName]; !had {
			delete(after, lockName)
		}
		if !maps.EqualFunc(before, after, bytes.Equal) {
			t.Errorf("the refusal has changed the directory: %v", err)
		}
	}
	p, _, err = runLone(t, c.followRemedy(t, dir, err))
	mustSucceed(t, err)
	return p, true
}

func (c dirCase) run(t *testing.T) (outcome string) {
	p, refused := c.start(t)
	want := c.state
	if c.name == "chord.json" { // the remedy copies only the store
		want = dirState{}
	}
	c.checkRecalled(t, p, want, refused)
	if p.standing.StayingOut() {
		mustSucceed(t, p.standing.letIn())
		time.Sleep(3 * time.Second)
	}
	mustSucceed(t, p.fence.Adopt(want.restore.Next(restoring.Open, 0)))
	missing, err := missingKeys(t, p)
	if err != nil && !refused && len(p.data.Records.Lost()) > 0 {
		return "damaged range"
	}
	aside, failed := countSetAside(p)
	mustSucceed(t, err, failed)
	missing += max(want.setAside-aside, 0)
	holdsRecords := strings.HasSuffix(c.name, ".log") || strings.HasSuffix(c.name, ".sst")
	if missing > 0 && (!holdsRecords || !refused || len(p.losses.Open()) == len(want.losses)) {
		t.Errorf("refused: %v; %d records are missing, and the reported losses are %v", refused, missing, p.losses.Open())
	}
	if refused {
		return "refused"
	}
	return "all data"
}

// checkRecalled checks what the server has read from the files outside its stores.
func (c dirCase) checkRecalled(t *testing.T, p *process, want dirState, refused bool) {
	if got := p.fence.State(); got != want.restore {
		t.Errorf("the state of the restore is %v, want %v", got, want.restore)
	}
	for _, loss := range want.losses {
		if !slices.ContainsFunc(p.losses.Open(), func(e *chordv1.ForcedElection) bool { return proto.Equal(e, loss) }) {
			t.Errorf("the past losses are %v, want %v", p.losses.Open(), loss)
		}
	}
	if refused || c.damage.Kind == spoil.Delete { // an operator may delete the following files
		return
	}
	founders, _, err := p.data.Founders()
	mustSucceed(t, err)
	switch {
	case c.name == "founders.json" && !reflect.DeepEqual(founders, want.founders):
		t.Errorf("the founders are %+v, want %+v", founders, want.founders)
	case c.name == access.FileName, c.name == duplicateName:
		t.Error("the server has started")
	case c.name == leftName && !p.standing.StayingOut():
		t.Error("the server has rejoined")
	}
}

func countSetAside(p *process) (n int, err error) {
	for after := (node.Record{}); ; {
		page, err := p.data.Aside.Page(after)
		if len(page) == 0 {
			return n, err
		}
		n, after = n+len(page), page[len(page)-1]
	}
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
	// The path of a temporary directory contains the test's name, and thus the file's.
	text, name := strings.ReplaceAll(refusal.Error(), dir, "DIR"), filepath.Base(c.name)
	if !strings.Contains(text, name) && !strings.Contains(text, spoil.Pattern(name)) {
		t.Errorf("the refusal does not name the file: %s", text)
	}
	switch advice := salvageAdvice.FindStringSubmatch(refusal.Error()); {
	case advice != nil:
		before := readDirFiles(t, advice[1])
		s, err := store.Salvage(t.Context(), advice[1], new(atomic.Int64))
		mustSucceed(t, err)
		after := readDirFiles(t, s.Original)
		if !maps.EqualFunc(before, after, bytes.Equal) {
			t.Error("the salvage has changed the original files")
		}
	case strings.Contains(text, "you can delete it"), strings.Contains(text, "remove it"), strings.Contains(text, "and delete DIR"):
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

// A missing store is a loss only if no other server has kept the ring running. A lone server accepts that loss only with
// the operator's consent.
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
			consent := filepath.Join(cfg.Data, startEmptyName)
			if c.servers == 1 {
				before := readDirFiles(t, cfg.Data)
				if _, err := startProcess(t.Context(), cfg, Options{TuneStore: smallStore}, false); err == nil || !strings.Contains(err.Error(), consent) {
					t.Fatalf("got %v, want a refusal with a remedy", err)
				}
				if !maps.EqualFunc(before, readDirFiles(t, cfg.Data), bytes.Equal) {
					t.Error("the refusal has changed the directory")
				}
				write(t, consent, "")
			}
			mustSucceed(t, mustStart(t, cfg).end())
			if _, err := os.Stat(consent); err == nil {
				t.Error("the consent has outlasted the start")
			}
			p, err := startProcess(t.Context(), cfg, Options{TuneStore: smallStore}, false)
			mustSucceed(t, err)
			if got, want := len(p.losses.Open()), c.losses; got != want {
				t.Errorf("after another restart, got %d losses, want %d", got, want)
			}
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			mustSucceed(t, p.run(ended, t.Context(), p.joinAndServe))
		})
	}
}
