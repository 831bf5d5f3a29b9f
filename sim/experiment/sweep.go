package experiment

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/chordkv/chord/sim"
)

// The settings of a sweep beside its axes.
const (
	settingScenario = "scenario"
	settingSeeds    = "seeds"
	settingRaw      = "raw"
)

// Sweep is a parameter sweep, which runs one base scenario with many different settings. Each axis of the sweep lists
// the values to try for one field of the scenario. The sweep runs every combination of those values once per seed.
type Sweep struct {
	Base  sim.Scenario
	Axes  []Sweeping
	First uint64 // first seed
	Last  uint64 // last seed, at least First
	Raw   bool   // also write the files of [Raw] for each run
}

// Sweeping is one axis of a Sweep: a scenario field and the values to try.
type Sweeping struct {
	Path   string // path of the field, such as network.loss or churn[0].joins
	Values []string
}

// ParseSweeping parses an axis in the form PATH=VALUE,VALUE,...
func ParseSweeping(text string) (Sweeping, error) {
	path, values, ok := strings.Cut(text, "=")
	if !ok || path == "" || values == "" {
		return Sweeping{}, fmt.Errorf("%q must have the form PATH=VALUE,VALUE,..., such as network.loss=0,0.01", text)
	}
	a := Sweeping{Path: strings.TrimSpace(path)}
	for _, v := range splitValues(values) {
		if v == "" || slices.Contains(a.Values, v) {
			return Sweeping{}, fmt.Errorf("%q contains an empty or repeated value", text)
		}
		a.Values = append(a.Values, v)
	}
	return a, nil
}

// splitValues parts text at the commas that stand in no brackets, so that a value may be a list.
func splitValues(text string) []string {
	var values []string
	depth, from := 0, 0
	for i, c := range text {
		switch {
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			depth--
		case c == ',' && depth == 0:
			values, from = append(values, strings.TrimSpace(text[from:i])), i+1
		}
	}
	return append(values, strings.TrimSpace(text[from:]))
}

// seeds returns how many seeds each setting runs with.
func (s Sweep) seeds() int { return int(s.Last-s.First) + 1 }

// settings returns how many combinations of values there are.
func (s Sweep) settings() int {
	n := 1
	for _, a := range s.Axes {
		n *= len(a.Values)
	}
	return n
}

// Points returns the number of runs in the sweep. Each run is called a point. Points are numbered so that the seed
// varies fastest: the first combination of axis values runs with every seed, then the second combination, and so on.
// With n seeds, point i uses combination i/n and seed s.First + i%n.
func (s Sweep) Points() int { return s.settings() * s.seeds() }

// values returns the values of a setting, one for each axis; the last axis changes fastest.
func (s Sweep) values(setting int) []string {
	values := make([]string, len(s.Axes))
	for i, a := range slices.Backward(s.Axes) {
		values[i] = a.Values[setting%len(a.Values)]
		setting /= len(a.Values)
	}
	return values
}

// Scenario returns the scenario for the run (point) with the given number. It returns the same errors as
// sim.ParseScenario.
func (s Sweep) Scenario(point int) (sim.Scenario, error) {
	seed := s.First + uint64(point%s.seeds())
	return With(s.Base, append(s.changes(point/s.seeds()), "seed="+strconv.FormatUint(seed, 10))...)
}

// changes returns a setting in the form that With accepts.
func (s Sweep) changes(setting int) []string {
	var changes []string
	for i, v := range s.values(setting) {
		changes = append(changes, s.Axes[i].Path+"="+v)
	}
	return changes
}

// maxPoints bounds a sweep, against grids that nobody meant.
const maxPoints = 1_000_000

// Validate checks the scenario for every combination of axis values, so that mistakes are found before any run starts.
func (s Sweep) Validate() error {
	if err := s.checkGrid(); err != nil {
		return err
	}
	for setting := range s.settings() {
		if _, err := s.Scenario(setting * s.seeds()); err != nil {
			return err
		}
	}
	return nil
}

// checkGrid is Validate without the scenario.
func (s Sweep) checkGrid() error {
	n := s.seeds()
	for i, a := range s.Axes {
		if a.Path == "seed" {
			return errors.New("use --seeds to sweep over seeds")
		}
		if slices.ContainsFunc(s.Axes[:i], func(b Sweeping) bool { return a.Path == b.Path }) {
			return fmt.Errorf("the field %s is set twice; list all its values in one --set", a.Path)
		}
		if n *= len(a.Values); n > maxPoints {
			return fmt.Errorf("the sweep has more than %s runs", groupDigits(maxPoints))
		}
	}
	return nil
}

// Meta returns the description of the sweep that is saved in its result directory. The caller must fill in the fields
// Command, Version, Commit, Go and Shard.
func (s Sweep) Meta() Meta {
	list := []Setting{
		{Name: settingScenario, Value: string(s.Base.YAML())},
		{Name: settingSeeds, Value: seedsText(s.First, s.Last)},
	}
	if s.Raw {
		list = append(list, Setting{Name: settingRaw, Value: "true"})
	}
	for _, a := range s.Axes {
		list = append(list, Setting{Name: a.Path, Value: strings.Join(a.Values, ",")})
	}
	m := Meta{Kind: KindSweep, Name: s.Base.Name, Title: sweepTitle(s.Base.Name), Seed: s.First, Settings: list}
	for setting := range s.settings() {
		if scenario, err := s.Scenario(setting * s.seeds()); err == nil { // Validate and Run report the error
			m.AddInputs(scenario.Files()...)
		}
	}
	return m
}

func seedsText(first, last uint64) string { return fmt.Sprintf("%d..%d", first, last) }

func sweepTitle(name string) string { return "Sweep over " + name }

// ParseSeeds parses a range of seeds, such as "1..100", or a single seed.
func ParseSeeds(text string) (first, last uint64, err error) {
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	first, err1 := strconv.ParseUint(from, 10, 64)
	last, err2 := strconv.ParseUint(to, 10, 64)
	if err1 != nil || err2 != nil || last < first || last-first >= maxPoints {
		return 0, 0, fmt.Errorf("%q must have the form FIRST..LAST, and cover at most %s seeds", text, groupDigits(maxPoints))
	}
	return first, last, nil
}

// With returns a copy of s with changes applied. Each change is PATH=VALUE, where VALUE is YAML. If the result is
// invalid, With returns the error of sim.ParseScenario.
func With(s sim.Scenario, changes ...string) (sim.Scenario, error) {
	if len(changes) == 0 {
		return s, nil
	}
	text, err := changeYAML(s.YAML(), changes)
	if err != nil {
		return s, err
	}
	return sim.ParseScenario(changedName, text)
}

// changeYAML applies changes, as for With, to the text of a scenario.
func changeYAML(base []byte, changes []string) ([]byte, error) {
	var tree any
	if err := yaml.UnmarshalWithOptions(base, &tree, yaml.UseOrderedMap()); err != nil {
		return nil, fmt.Errorf("scenario: %w", err)
	}
	for _, change := range changes {
		path, text, ok := strings.Cut(change, "=")
		if !ok {
			return nil, fmt.Errorf("%q must have the form PATH=VALUE", change)
		}
		var value any
		if err := yaml.UnmarshalWithOptions([]byte(text), &value, yaml.UseOrderedMap()); err != nil {
			return nil, fmt.Errorf("%s: %q is not valid YAML", path, text)
		}
		var err error
		if tree, err = setPath(tree, path, value); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	text, err := yaml.MarshalWithOptions(tree, yaml.IndentSequence(true))
	if err != nil {
		return nil, fmt.Errorf("scenario: %w", err)
	}
	return text, nil
}

// changedName stands in errors for a scenario that is in no file.
const changedName = "scenario"

// setPath returns the tree with a value at a path such as churn[0].on.mean. Mappings on the way are made where there
// are none; an element of a list must be there, or be the next one.
func setPath(tree any, path string, value any) (any, error) {
	name, rest, _ := strings.Cut(path, ".")
	name, index, indexed := strings.Cut(name, "[")
	items, ok := tree.(yaml.MapSlice)
	if tree != nil && !ok || name == "" {
		return nil, errors.New("the scenario has no such field")
	}
	at := slices.IndexFunc(items, func(item yaml.MapItem) bool { return item.Key == name })
	var old any
	if at >= 0 {
		old = items[at].Value
	}
	set := func(inner any) (any, error) {
		if rest == "" {
			return value, nil
		}
		return setPath(inner, rest, value)
	}
	var fresh any
	var err error
	if indexed {
		fresh, err = setElement(old, strings.TrimSuffix(index, "]"), set)
	} else {
		fresh, err = set(old)
	}
	if err != nil {
		return nil, err
	}
	if at < 0 {
		return append(items, yaml.MapItem{Key: name, Value: fresh}), nil
	}
	items[at].Value = fresh
	return items, nil
}

// setElement replaces an element of a list by what set makes of it.
func setElement(list any, index string, set func(any) (any, error)) (any, error) {
	elements, _ := list.([]any)
	i, err := strconv.Atoi(index)
	if err != nil || i < 0 || i > len(elements) {
		return nil, fmt.Errorf("the index [%s] is out of range, because the list has %d entries", index, len(elements))
	}
	if i == len(elements) {
		elements = append(elements, nil)
	}
	elements[i], err = set(elements[i])
	return elements, err
}
