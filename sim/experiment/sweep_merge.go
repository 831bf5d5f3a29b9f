package experiment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// ErrParts means that the result directories passed to Merge do not add up to one complete sweep. The message of the
// error that wraps ErrParts names the shard or seeds that are missing, or the directory that does not belong.
var ErrParts = errors.New("cannot merge the parts")

// part is the directory of a sweep over some of the seeds, or of a shard of one.
type part struct {
	path   string
	params paramsJSON
	shard  Shard // zero for all of the sweep
	sweep  Sweep
}

// what names the part in an error.
func (p part) what() string {
	if p.params.Shard == "" {
		return "the sweep over seeds " + setting(p.params, settingSeeds)
	}
	return "shard " + p.params.Shard
}

// FindParts returns the result directories to pass to Merge, sorted and without duplicates. If a path is a result
// directory, FindParts includes that path. Otherwise FindParts includes the result directories directly below the path.
func FindParts(paths ...string) ([]string, error) {
	var found []string
	for _, path := range paths {
		_, err := readParams(path)
		if err == nil {
			found = append(found, path)
			continue
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			inner := filepath.Join(path, e.Name())
			if _, err := readParams(inner); err == nil {
				found = append(found, inner)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}

// partErrors collects what is wrong with the parts of a sweep.
type partErrors []error

func (e *partErrors) add(path, format string, args ...any) {
	*e = append(*e, fmt.Errorf("%w: %s: %s", ErrParts, path, fmt.Sprintf(format, args...)))
}

// readParts reads the parts and checks that they are finished and make one sweep, all of it. They are sorted by seeds.
func readParts(paths []string) ([]part, error) {
	var parts []part
	var bad partErrors
	for _, path := range paths {
		p := part{path: path}
		var err error
		if p.params, err = readParams(path); err != nil {
			return nil, err
		}
		if p.params.Shard != "" {
			p.shard, err = ParseShard(p.params.Shard)
		}
		switch {
		case p.params.Kind != KindSweep || err != nil:
			bad.add(path, "the directory is not part of a sweep")
			continue
		case !p.params.Complete:
			bad.add(path, "this part is not finished; run %s again to resume it", p.what())
		}
		if p.sweep, err = sweepOf(p.params); err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	if len(parts) == 0 {
		return nil, cmp.Or(errors.Join(bad...), fmt.Errorf("%w: no part was found", ErrParts))
	}
	slices.SortStableFunc(parts, func(a, b part) int {
		return cmp.Or(cmp.Compare(a.sweep.First, b.sweep.First), cmp.Compare(a.sweep.Last, b.sweep.Last))
	})
	return parts, errors.Join(append(bad, checkParts(parts))...)
}

// checkParts reports what does not belong to the sweep of the first part, and if there is no such thing, what is
// missing: shards of the same seeds, and seeds between those of two parts.
func checkParts(parts []part) error {
	var bad partErrors
	first := parts[0]
	for _, p := range parts {
		like := p.params.withSeeds(first.params.Seed, setting(first.params, settingSeeds))
		like.Shard = first.params.Shard
		switch {
		case !first.params.same(like):
			bad.add(p.path, "this part belongs to a different sweep than %s: %s", first.path, difference(first.params, like))
		case !first.params.sameCode(like):
			bad.add(p.path, "this part was produced by commit %s, but %s was produced by commit %s", like.Commit, first.path, first.params.Commit)
		case first.params.changedInput(like) != "":
			bad.add(p.path, "this part read another version of %s than %s", first.params.changedInput(like), first.path)
		}
	}
	if bad != nil {
		return errors.Join(bad...)
	}
	next := first.sweep.First // the least seed that no part has had yet
	for from := 0; from < len(parts); {
		one := parts[from].sweep
		to := from + 1
		for to < len(parts) && parts[to].sweep.First == one.First && parts[to].sweep.Last == one.Last {
			to++
		}
		bad = append(bad, checkShards(parts[from:to])...)
		if one.First > next {
			bad = append(bad, fmt.Errorf("%w: seeds %s are missing", ErrParts, seedsText(next, one.First-1)))
		}
		from, next = to, max(next, one.Last+1)
	}
	return errors.Join(bad...)
}

// checkShards reports which of the shards over the same seeds is there twice or does not belong to the others, and if
// there is none, which are missing.
func checkShards(parts []part) (bad partErrors) {
	first := parts[0]
	seen := make([]string, max(1, first.shard.Of))
	for _, p := range parts {
		switch {
		case p.shard.Of != first.shard.Of:
			bad.add(p.path, "this part belongs to a sweep with %d shards, but %s belongs to a sweep with %d", max(1, p.shard.Of), first.path, len(seen))
		case seen[p.shard.Index] != "":
			bad.add(p.path, "%s is also in %s", p.what(), seen[p.shard.Index])
		default:
			seen[p.shard.Index] = p.path
		}
	}
	var missing []string
	for i, path := range seen {
		if path == "" {
			missing = append(missing, strconv.Itoa(i))
		}
	}
	switch {
	case bad != nil || missing == nil:
		return bad
	case len(missing) == 1:
		return partErrors{fmt.Errorf("%w: shard %s/%d is missing", ErrParts, missing[0], len(seen))}
	}
	// Slurm's --array accepts a list in this form.
	return partErrors{fmt.Errorf("%w: %d of %d shards are missing: %s", ErrParts, len(missing), len(seen), strings.Join(missing, ","))}
}

// Merge combines partial sweeps into one result. The first argument is the output directory. If the second argument is
// true, Merge discards any earlier results in that directory. The remaining arguments are the result directories of the
// partial sweeps.
//
// The partial sweeps must be either the shards of one sweep, or sweeps over consecutive seed ranges. The output is
// byte-identical to that of running the whole sweep at once. Merge returns ErrParts if the inputs do not form one
// complete sweep. It can also return the errors of [OpenDir].
func Merge(out string, fresh bool, paths ...string) (*Dir, *Report, error) {
	parts, err := readParts(paths)
	if err != nil {
		return nil, nil, err
	}
	s := parts[0].sweep
	for _, p := range parts {
		s.Last = max(s.Last, p.sweep.Last)
	}
	if err := s.checkGrid(); err != nil {
		return nil, nil, err
	}
	results := make([]*Outcome, s.Points())
	points := make([][]int, len(parts)) // of the whole sweep, by part
	for n, p := range parts {
		if s.Raw && sameDir(out, p.path) {
			return nil, nil, fmt.Errorf("%w: the output directory %s is one of the parts, whose raw files it would replace", ErrParts, out)
		}
		finished, err := p.sweep.finished(p.path, p.params)
		if err != nil {
			return nil, nil, err
		}
		for _, i := range p.shard.points(len(finished)) {
			if finished[i] == nil {
				return nil, nil, fmt.Errorf("%w: in %s, the file %s is missing or corrupt", ErrParts, p.path, pointName(sweepLabel, i))
			}
			at, _ := s.pointOf(p.sweep, i)
			results[at], points[n] = finished[i], append(points[n], at)
		}
	}
	base := []byte(setting(parts[0].params, settingScenario))
	report, err := s.report(results, base)
	if err != nil {
		return nil, nil, err
	}
	dir, err := OpenDir(out, s.wholeMeta(parts[0].params), fresh)
	if err != nil {
		return nil, nil, err
	}
	for n, p := range parts {
		if err := s.copyRaw(out, p.path, points[n]...); err != nil {
			return nil, nil, err
		}
	}
	return dir, report, dir.Write(report, true, File{"scenario.yaml", base})
}

// wholeMeta describes the sweep that a part belongs to.
func (s Sweep) wholeMeta(p paramsJSON) Meta {
	if seeds := seedsText(s.First, s.Last); seeds != setting(p, settingSeeds) {
		p = p.withSeeds(s.First, seeds)
		p.Command = commandWith(p.Command, "--seeds", seeds)
	}
	m := Meta{
		Kind: p.Kind, Name: p.Name, Title: sweepTitle(p.Name), Command: p.Command, Seed: p.Seed, Version: p.Version, Commit: p.Commit, Go: p.Go,
		inputs: p.Inputs,
	}
	for _, s := range p.Settings {
		m.Settings = append(m.Settings, Setting{Name: s.Name, Value: s.Value})
	}
	return m
}

// commandWith returns the words of a command with another value of a flag, which is the first of all if it was not
// there.
func commandWith(words []string, flag, value string) []string {
	words = slices.Clone(words)
	if i := slices.Index(words, flag); i >= 0 && i+1 < len(words) {
		words[i+1] = value
		return words
	}
	at := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "--") })
	if at < 0 {
		at = len(words)
	}
	return slices.Insert(words, at, flag, value)
}

func setting(p paramsJSON, name string) string {
	for _, s := range p.Settings {
		if s.Name == name {
			return s.Value
		}
	}
	return ""
}

// sweepOf rebuilds the grid of a sweep from what its directory says about it. The scenario stays text: to join results,
// the files that it names need not be at hand.
func sweepOf(p paramsJSON) (s Sweep, err error) {
	if s.First, s.Last, err = ParseSeeds(setting(p, settingSeeds)); err != nil {
		return s, err
	}
	s.Raw = setting(p, settingRaw) != ""
	for _, setting := range p.Settings {
		if setting.Name == settingScenario || setting.Name == settingSeeds || setting.Name == settingRaw {
			continue
		}
		a, err := ParseSweeping(setting.Name + "=" + setting.Value)
		if err != nil {
			return s, err
		}
		s.Axes = append(s.Axes, a)
	}
	return s, s.checkGrid()
}
