package spoil

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
)

// Kind is a kind of damage.
type Kind string

// The kinds of damage.
const (
	Flip     Kind = "flipped bit"
	Zero     Kind = "zeroed sector"
	Truncate Kind = "truncation"
	Delete   Kind = "deletion"
	// Unreadable leaves the content as it is. The test's file system must fail the reads of the sector.
	Unreadable Kind = "unreadable sector"
)

const sectorBytes = 512

// Damage is one fault in one file.
type Damage struct {
	Kind Kind
	At   int // the offset of a byte
}

// String describes the damage.
func (d Damage) String() string { return fmt.Sprintf("%s at byte %d", d.Kind, d.At) }

// All returns the deletion of a file, and every other kind of damage at its first byte, at its last byte, at the last
// byte before any trailing zeros, and at some random offsets.
func All(content []byte, random int, rng *rand.Rand) []Damage {
	all := []Damage{{Kind: Delete}}
	used := len(bytes.TrimRight(content, "\x00"))
	if used == 0 {
		return all
	}
	offsets := []int{0, len(content) - 1, used - 1}
	for range random {
		offsets = append(offsets, rng.IntN(used))
	}
	seen := make(map[Damage]bool)
	for _, at := range offsets {
		sector := at - at%sectorBytes
		for _, d := range []Damage{{Flip, at}, {Truncate, at}, {Zero, sector}, {Unreadable, sector}} {
			if !seen[d] {
				all, seen[d] = append(all, d), true
			}
		}
	}
	return all
}

// Any applies random damage to a file of the operating system.
func Any(path string, rng *rand.Rand) (Damage, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return Damage{}, err
	}
	all := slices.DeleteFunc(All(content, 3, rng), func(d Damage) bool { return d.Kind == Unreadable })
	d := all[rng.IntN(len(all))]
	return d, d.Apply(path)
}

// End returns the offset after the damaged bit or sector.
func (d Damage) End() int {
	if d.Kind == Flip {
		return d.At + 1
	}
	return d.At + sectorBytes
}

// Of returns a damaged copy of a file's content. The caller handles Delete and Unreadable.
func (d Damage) Of(content []byte) []byte {
	content = bytes.Clone(content)
	switch d.Kind {
	case Flip:
		content[d.At] ^= 1 << (d.At % 8)
	case Zero:
		clear(content[d.At:min(d.End(), len(content))])
	case Truncate:
		content = content[:d.At]
	}
	return content
}

// Apply damages a file of the operating system, which cannot be made Unreadable.
func (d Damage) Apply(path string) error {
	switch d.Kind {
	case Delete:
		return os.Remove(path)
	case Unreadable:
		return fmt.Errorf("cannot give %s an %v", path, d)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, d.Of(content), 0o600)
}

var numbers = regexp.MustCompile(`(marker\.[a-z-]+\.).*|[0-9]+`)

// Pattern returns the kind of a file, such as "*.log".
func Pattern(name string) string { return numbers.ReplaceAllString(name, "$1*") }
