package experiment

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/input/typed"
)

// Param declares one parameter of an experiment.
type Param struct {
	Name string // lower-case words with hyphens
	Doc  string // description, including the unit

	// Full is the default value for a full run, and Quick is the default value for a quick run. Both must have the same
	// type: int, float64, time.Duration, string, or a slice of one of these types. If the value is a slice, the experiment
	// iterates over its elements.
	Full, Quick any
}

// Params holds the parameter values for one run of an experiment. Create it with Experiment.Defaults.
type Params struct {
	Seed    uint64 // random seed; independent runs use Seed, Seed+1, ...
	Quick   bool   // true if Experiment.Defaults returned the quick values; for information only
	Workers int    // number of simulations to run in parallel; does not affect results

	declared []Param
	values   []any // one for each declared
	store    *pointStore
}

// Setting is a parameter with its value as text, in the format that Params.With accepts.
type Setting struct {
	Name, Value, Doc string
}

// Settings returns all parameters in declaration order.
func (p Params) Settings() []Setting {
	out := make([]Setting, len(p.declared))
	for i, d := range p.declared {
		out[i] = Setting{d.Name, formatValue(p.values[i]), d.Doc}
	}
	return out
}

// With returns a copy of p in which the named parameter has a new value. The new value is given as text: a number, a
// duration such as 30s, a string, or a comma-separated list of these.
func (p Params) With(name, text string) (Params, error) {
	i := p.index(name)
	if i < 0 {
		return p, fmt.Errorf("there is no parameter named %q; the parameters are %s", name, strings.Join(p.names(), ", "))
	}
	v, err := parseValue(p.values[i], text)
	if err != nil {
		return p, fmt.Errorf("parameter %s: %w", name, err)
	}
	p.values = slices.Clone(p.values)
	p.values[i] = v
	return p, nil
}

// Int returns the value of an int parameter. Like the other getters, it panics if no such parameter is declared.
func (p Params) Int(name string) int { return paramValue[int](p, name) }

// Ints returns the value of a []int parameter.
func (p Params) Ints(name string) []int { return paramValue[[]int](p, name) }

// Float returns the value of a float64 parameter.
func (p Params) Float(name string) float64 { return paramValue[float64](p, name) }

// Floats returns the value of a []float64 parameter.
func (p Params) Floats(name string) []float64 { return paramValue[[]float64](p, name) }

// Duration returns the value of a time.Duration parameter.
func (p Params) Duration(name string) time.Duration { return paramValue[time.Duration](p, name) }

// Durations returns the value of a []time.Duration parameter.
func (p Params) Durations(name string) []time.Duration { return paramValue[[]time.Duration](p, name) }

// Text returns the value of a string parameter.
func (p Params) Text(name string) string { return paramValue[string](p, name) }

// Texts returns the value of a []string parameter.
func (p Params) Texts(name string) []string { return paramValue[[]string](p, name) }

func paramValue[T any](p Params, name string) T {
	i := p.index(name)
	if i < 0 {
		panic(fmt.Sprintf("experiment: no parameter %q", name))
	}
	v, ok := p.values[i].(T)
	if !ok {
		panic(fmt.Sprintf("experiment: parameter %q is a %T", name, p.values[i]))
	}
	return v
}

func (p Params) index(name string) int {
	return slices.IndexFunc(p.declared, func(d Param) bool { return d.Name == name })
}

func (p Params) names() []string {
	names := make([]string, len(p.declared))
	for i, d := range p.declared {
		names[i] = d.Name
	}
	return names
}

func checkKind(name string, v any) {
	switch v.(type) {
	case int, float64, time.Duration, string, []int, []float64, []time.Duration, []string:
	default:
		panic(fmt.Sprintf("experiment: parameter %q is a %T", name, v))
	}
}

func formatValue(v any) string {
	rv := reflect.ValueOf(v)
	if rv.Kind() != reflect.Slice {
		return fmt.Sprint(v)
	}
	parts := make([]string, rv.Len())
	for i := range parts {
		parts[i] = fmt.Sprint(rv.Index(i).Interface())
	}
	return strings.Join(parts, ",")
}

// parseValue reads text as a value of the type of like.
func parseValue(like any, text string) (any, error) {
	switch like.(type) {
	case int:
		return parseInt(text)
	case float64:
		return parseFloat(text)
	case time.Duration:
		return parseDuration(text)
	case string:
		return text, nil
	case []int:
		return parseList(text, parseInt)
	case []float64:
		return parseList(text, parseFloat)
	case []time.Duration:
		return parseList(text, parseDuration)
	}
	return parseList(text, func(s string) (string, error) { return s, nil })
}

func parseList[T any](text string, parse func(string) (T, error)) ([]T, error) {
	var list []T
	for part := range strings.SplitSeq(text, ",") {
		v, err := parse(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	return list, nil
}

func parseInt(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number", s)
	}
	return n, nil
}

func parseDuration(s string) (time.Duration, error) {
	d, err := typed.Duration(s)
	if err != nil {
		return 0, fmt.Errorf("%q: %w", s, err)
	}
	return d, nil
}

func parseFloat(s string) (float64, error) {
	x, err := strconv.ParseFloat(s, 64)
	if err != nil || x != x {
		return 0, fmt.Errorf("%q is not a number", s)
	}
	return x, nil
}
