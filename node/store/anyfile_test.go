package store_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

var (
	damageCases = flag.Int("damage.cases", testtier.Pick(25, 1000), "number of cases in TestDamageToAnyFile")
	damageSeed  = flag.Uint64("damage.seed", 1, "first seed of TestDamageToAnyFile and TestPowerCutAtAnyPoint")
)

// Whatever happens to one file, the store has all acknowledged data, or lists the affected keys as lost, or refuses to
// open. A refusal names the file and changes nothing, and a salvage then keeps what the damage has not touched.
func TestDamageToAnyFile(t *testing.T) {
	tally, directReads := make(spoil.Tally), int64(0)
	for seed, left := *damageSeed, *damageCases; left > 0; seed++ {
		rng := rand.New(rand.NewPCG(seed, 0))
		var cases []damageCase
		for _, state := range append(storeStates(t, rng, false), storeStates(t, rng, true)...) {
			for _, name := range slices.Sorted(maps.Keys(state.files)) {
				for _, d := range spoil.All(state.files[name], 5, rng) {
					cases = append(cases, damageCase{&state, name, d, &directReads})
				}
			}
		}
		rng.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
		for _, c := range cases[:min(left, len(cases))] {
			outcome, err := c.run(t)
			if err != nil {
				outcome = "FAILED"
				t.Errorf("seed %d, %s, %v of %d in %s: %v", seed, c.state.name, c.damage, len(c.state.files[c.file]), c.file, err)
			}
			tally.Add(c.file, outcome)
			left--
		}
	}
	t.Log(tally)
	if directReads == 0 && *damageCases >= 25 {
		t.Error("no case has covered direct reads")
	}
}

type damageCase struct {
	state  *storeState
	file   string
	damage spoil.Damage

	directReads *int64 // the total of all cases
}

func (c damageCase) run(t *testing.T) (outcome string, err error) {
	files := maps.Clone(c.state.files)
	files[c.file] = c.damage.Of(files[c.file])
	if c.damage.Kind == spoil.Delete {
		delete(files, c.file)
	}
	disk, opts := files.disk(t), manualOptions()
	opts.FS = disk
	if c.damage.Kind == spoil.Unreadable {
		opts.FS = unreadableFS{disk, "records/" + c.file, c.damage}
	}
	s, err := store.OpenPebble("records", opts)
	if err != nil {
		err = errors.Join(c.checkRefusal(err), c.checkSalvage(opts))
		if !maps.EqualFunc(files, imageOf(t, disk, "records"), bytes.Equal) {
			err = errors.Join(err, errors.New("the files have changed"))
		}
		return "refused", err
	}
	defer func() { noError(t, s.Abandon()) }()
	wrong, err := wrongKeys(s, c.state.want)
	if err == nil && len(wrong) == 0 { // any corruption has suspended direct reads, which will resume on the damaged files
		s.ClearCache()
		if err = s.RefreshDirectReads(); err == nil {
			wrong, err = wrongKeys(s, c.state.want)
		}
	}
	*c.directReads += s.Metrics().DirectReads
	switch {
	case err != nil:
		return "", err
	case len(wrong) > 0 && c.looksTorn():
		return "torn tail without a mark", nil
	case len(wrong) > 0:
		return "", fmt.Errorf("%d keys are silently missing or outdated", len(wrong))
	case len(s.Lost()) > 0:
		return "damaged range", nil
	case s.Birth() == 0:
		return "all data, new replica", nil
	}
	return "all data", nil
}

// looksTorn reports whether the damage is in the part of a file that no mark covers and no later sync follows. With a
// mark, that part is empty after a kill, and at most a second long after a power failure; see TestMarkSurvivesPowerCut.
func (c damageCase) looksTorn() bool {
	tail, hasTail := c.state.tails[c.file]
	// Pebble's other files show that the oldest unflushed log has existed, but not that an ingestion has followed it.
	isCut := c.damage.Kind == spoil.Truncate || c.damage.Kind == spoil.Delete && c.state.laterLogs[c.file]
	if hasTail {
		return isCut || c.damage.Kind != spoil.Delete && c.damage.End() > tail
	}
	return c.state.tails != nil && isCut && strings.HasSuffix(c.file, ".log")
}

// isNamedIn accepts a pattern for a deleted file, whose number may be unknown.
func (c damageCase) isNamedIn(text string) bool {
	return strings.Contains(text, c.file) || c.damage.Kind == spoil.Delete && strings.Contains(text, spoil.Pattern(c.file))
}

func (c damageCase) checkRefusal(err error) error {
	switch {
	case !errors.Is(err, kv.ErrCorrupt):
		return fmt.Errorf("the server would offer no remedy for: %w", err)
	case !c.isNamedIn(err.Error()) && !c.looksTorn():
		return fmt.Errorf("the refusal does not name the file: %w", err)
	case c.file == "synced":
		return fmt.Errorf("the mark alone has caused a refusal: %w", err)
	case strings.HasPrefix(c.state.name, "stopped") && strings.HasSuffix(c.file, ".log") && c.damage.Kind != spoil.Unreadable:
		return fmt.Errorf("a stopped store depends on its log: %w", err)
	}
	return nil
}

// checkSalvage follows the refusal's remedy.
func (c damageCase) checkSalvage(opts store.PebbleOptions) (err error) {
	skipped, err := store.Rebuild(opts.FS, "records", "rebuilt")
	if err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	s, err := store.OpenPebble("rebuilt", opts)
	if err != nil {
		return fmt.Errorf("open the salvaged store: %w", err)
	}
	defer func() { err = errors.Join(err, s.Abandon()) }()
	wrong, err := wrongKeys(s, c.state.want)
	isLog := strings.HasSuffix(c.file, ".log")
	if !isLog { // without the manifest or a table, dropped keys can reappear
		wrong = slices.DeleteFunc(wrong, func(key string) bool { return c.state.want[key].Version.IsZero() })
	}
	if len(wrong) > 0 && !c.isNamedIn(skipped) && !c.looksTorn() {
		return fmt.Errorf("the salvage has lost %d keys, but does not name the file: %q", len(wrong), skipped)
	}
	allowed := 0
	switch {
	case isLog && c.damage.Kind == spoil.Flip && !strings.Contains(c.state.name, "ingestion"):
		allowed = 1
	case isLog || strings.HasSuffix(c.file, ".sst"):
		allowed = len(c.state.want)
	}
	if len(wrong) > allowed || s.Birth() != 0 || len(s.Lost()) > 0 {
		return fmt.Errorf("after the salvage, the keys %v are wrong, the birth is %d, and %v is lost", wrong, s.Birth(), s.Lost())
	}
	return errors.Join(err, treeError(s))
}

// wrongKeys returns the keys that differ from the wanted records, although the store does not list them as lost.
func wrongKeys(s *store.Pebble, want map[string]kv.Record) (wrong []string, err error) {
	for key, r := range want {
		got, _, err := s.GetAt(r.Place, r.Key)
		switch {
		case arcset.Contains(s.Lost(), r.Place):
		case err != nil:
			return nil, err
		case got.Version != r.Version || !bytes.Equal(got.Value, r.Value):
			wrong = append(wrong, key)
		}
	}
	return wrong, nil
}

// unreadableFS fails the reads of one sector.
type unreadableFS struct {
	vfs.FS
	path   string
	sector spoil.Damage
}

func (f unreadableFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil || name != f.path {
		return file, err
	}
	return &unreadableFile{File: file, sector: f.sector}, nil
}

type unreadableFile struct {
	vfs.File
	sector spoil.Damage
	next   int64
}

func (f *unreadableFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	if int(offset) < f.sector.End() && int(offset)+n > f.sector.At {
		return max(f.sector.At-int(offset), 0), syscall.EIO
	}
	return n, err
}

func (f *unreadableFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.next)
	f.next += int64(n)
	return n, err
}
