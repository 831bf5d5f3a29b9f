package sim

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/input/plaintext"
	"github.com/chordkv/chord/internal/input/yamlfile"
)

//go:embed scenarios
var shipped embed.FS

// shippedPrefix marks the names of files that come with the program instead of the file system.
const shippedPrefix = "shipped:"

// Shipped returns the names of the built-in scenarios. To read one of them, pass "shipped:NAME.yaml" to ReadScenario.
func Shipped() []string {
	entries, err := shipped.ReadDir("scenarios")
	if err != nil {
		panic("sim: embedded scenarios: " + err.Error())
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".yaml"); ok {
			names = append(names, name)
		}
	}
	return names
}

// ReadScenario reads and validates a scenario file or a built-in scenario. It also validates the files that the
// scenario refers to, and makes their paths absolute so that the scenario can be saved in another directory. If the
// content is invalid, the error is a *ScenarioError.
func ReadScenario(name string) (Scenario, error) {
	text, err := readFile(name, yamlfile.MaxBytes)
	var unreadable *plaintext.Error
	if errors.As(err, &unreadable) {
		return Scenario{}, &ScenarioError{File: name, Problems: []Problem{{Message: unreadable.Error()}}}
	}
	if err != nil {
		return Scenario{}, fmt.Errorf("scenario: %w", err)
	}
	return ParseScenario(name, text)
}

// ParseScenario is like ReadScenario, but parses text instead of reading a file. The first argument is the file name to
// use in errors. Relative paths in the scenario are resolved against the directory part of that file name.
func ParseScenario(name string, text []byte) (Scenario, error) {
	s, d := decodeScenario(text)
	problems := problemsOf(d)
	if err := s.resolve(name); err != nil {
		return Scenario{}, fmt.Errorf("scenario: %w", err)
	}
	if !d.Has("nodes") && s.followsTraces() {
		s.deriveNodes()
	}
	unread := make(map[string]bool)
	for _, p := range d.Problems {
		unread[p.Path] = true
	}
	for _, p := range append(s.problems(), s.outsideProblems()...) {
		// What could not be read has its default, about which nothing is to be said.
		if !unread[p.Path] {
			p.Line, p.Column = d.Locate(p.Path)
			problems = append(problems, p)
		}
	}
	if len(problems) > 0 {
		slices.SortStableFunc(problems, func(a, b Problem) int { return a.Line - b.Line })
		return Scenario{}, &ScenarioError{File: name, Problems: problems, text: text}
	}
	return s, nil
}

// resolve makes the names of files independent of where the scenario is.
func (s *Scenario) resolve(name string) error {
	files := []*string{&s.Network.Latency.File}
	for i := range s.Churn {
		files = append(files, &s.Churn[i].File)
	}
	for _, f := range files {
		switch {
		case *f == "" || filepath.IsAbs(*f) || strings.HasPrefix(*f, shippedPrefix):
		case strings.HasPrefix(name, shippedPrefix):
			*f = shippedPrefix + *f
		default:
			path, err := filepath.Abs(filepath.Join(filepath.Dir(name), *f))
			if err != nil {
				return err
			}
			*f = path
		}
	}
	return nil
}

// Files returns the latency matrix and the traces that the scenario reads, except for built-in files.
func (s Scenario) Files() []string {
	files := []string{s.Network.Latency.File}
	for _, c := range s.Churn {
		files = append(files, c.File)
	}
	return slices.DeleteFunc(files, func(f string) bool { return f == "" || strings.HasPrefix(f, shippedPrefix) })
}

// fileProblems reports what is wrong with the files that the scenario names.
func (s Scenario) fileProblems() []Problem {
	var v validator
	if file := s.Network.Latency.File; file != "" {
		if m, err := readMatrix(file, s.Network.Latency.Unit); err != nil {
			v.bad("network.latency.file", "%v", err)
		} else {
			v.sites(s.Classes, m)
		}
	}
	_, problems := s.planTraces()
	return append(v.problems, problems...)
}

// readFile reads the text of a file, however it was saved, or of one that comes with the program.
func readFile(name string, limit int64) ([]byte, error) {
	if rest, ok := strings.CutPrefix(name, shippedPrefix); ok {
		text, err := fs.ReadFile(shipped, "scenarios/"+rest)
		if err != nil {
			return nil, fmt.Errorf("%s: no such built-in file; the built-in scenarios are %s", name, strings.Join(Shipped(), ", "))
		}
		return text, nil
	}
	text, err := plaintext.ReadFile(name, limit)
	if unreadable := (*plaintext.Error)(nil); errors.As(err, &unreadable) {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, err
}
