package sim

import (
	"cmp"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

// The scenario reference lists every protocol parameter with its actual default and its value in the preset
// paper, and none that has no effect.
func TestProtocolParametersAreDocumented(t *testing.T) {
	page, err := os.ReadFile("scenarios/README.md")
	if err != nil {
		t.Fatal(err)
	}
	defaults := reflect.ValueOf(DefaultScenario().Node)
	paper := reflect.ValueOf(presetConfig(PresetPaper))
	for i, name := range yamlfile.FieldNames(defaults.Type()) {
		row := regexp.MustCompile("(?m)^\\| `" + name + "` \\| (\\S+) \\|([^|]*)\\|").FindSubmatch(page)
		if ignored := slices.Contains(ignoredSettings, name); ignored || row == nil {
			if ignored != (row == nil) {
				t.Errorf("%s: documented: %v, has an effect: %v", name, row != nil, !ignored)
			}
			continue
		}
		want := defaults.Field(i)
		got := reflect.New(want.Type()).Elem()
		if err := yamlfile.SetScalar(got, string(row[1]), name); err != nil || !got.Equal(want) {
			t.Errorf("%s: the documented default is %s (%v), want %v", name, row[1], err, want)
		}
		text := cmp.Or(strings.TrimSpace(string(row[2])), string(row[1]))
		if err := yamlfile.SetScalar(got, text, name); err != nil || !got.Equal(paper.Field(i)) {
			t.Errorf("%s: the documented value in the preset paper is %s (%v), want %v", name, text, err, paper.Field(i))
		}
	}
}
