package typed_test

import (
	"testing"

	"github.com/chordkv/chord/internal/input/typed"
)

func TestCountAndSize(t *testing.T) {
	const refused = -1
	for text, want := range map[string][2]int64{ // as a count, and as a size
		"500000000": {5e8, 5e8}, "500,000,000": {5e8, 5e8}, "500_000_000": {5e8, 5e8}, "500 000 000": {5e8, 5e8},
		"5e8": {5e8, 5e8}, "5.0E+08": {5e8, 5e8}, "500M": {5e8, 5e8}, "1.5k": {1500, 1500}, "1,500": {1500, 1500}, "41.0": {41, 41},
		"0.5 billion": {5e8, refused}, "2B": {2e9, 2}, "500m": {refused, 5e8},
		"43GB": {refused, 43e9}, "43 gb": {refused, 43e9}, "1.1GiB": {refused, 1181116006}, "20MB/s": {refused, 20e6},
		"": {refused, refused}, "41.5": {refused, refused}, "41.000": {refused, refused}, "1,5": {refused, refused},
		"1,500GB": {refused, refused}, "0,500": {refused, refused}, "1Gb/s": {refused, refused}, "-1": {refused, refused},
		"1e19": {refused, refused}, "1e999999999": {refused, refused}, "lots": {refused, refused},
	} {
		for i, read := range []func(string) (int64, error){typed.Count, typed.Size} {
			got, err := read(text)
			if err != nil {
				got = refused
			}
			if got != want[i] {
				t.Errorf("%s(%q): got %d, want %d", []string{"Count", "Size"}[i], text, got, want[i])
			}
		}
	}
}
