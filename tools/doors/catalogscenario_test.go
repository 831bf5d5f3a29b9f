package doors_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// scenario is a sequence of commands that starts with an empty database. testdata/catalog/README.md has the notation.
type scenario struct {
	name   string
	scales []string
	except []string // labels of the paths on which it does not run
	lines  []line
}

// line is one line of a scenario.
type line struct {
	source     string // its position and text
	repeated   bool
	client     string // empty for the main client, which sends commands in the path's mode
	action     string // of a named client: ":", ">" or "<"
	words      []string
	equivalent []string // what Redis receives instead of words
	except     []string
	only       string // "type" or "elements", if only that aspect of the reply is compared
	want       string // the prefix of a reply that differs from Redis as documented
}

var linePattern = regexp.MustCompile(`^(each )?(?:([a-z]+[0-9#]?)([:<>]) ?)?(.*?)(?: => (.*?))?(?: ; (type|elements))?(?: ; except (.*?))?(?: ; want (.*))?$`)

func readScenarios(t *testing.T) (all []*scenario) {
	files, err := filepath.Glob("testdata/catalog/*.txt")
	must(t, err)
	for _, file := range files {
		content, err := os.ReadFile(file)
		must(t, err)
		for i, text := range strings.Split(string(content), "\n") {
			switch {
			case text == "", strings.HasPrefix(text, "//"):
			case strings.HasPrefix(text, "== "):
				head, except, _ := strings.Cut(text, " ; except ")
				words := strings.Fields(head)
				all = append(all, &scenario{name: words[1], scales: words[2:], except: strings.Fields(except)})
			default:
				m, s := linePattern.FindStringSubmatch(text), all[len(all)-1]
				s.lines = append(s.lines, line{
					source: fmt.Sprintf("%s:%d: %s", file, i+1, text), repeated: m[1] != "", client: m[2], action: m[3],
					words: strings.Fields(m[4]), equivalent: strings.Fields(m[5]),
					only: m[6], except: strings.Fields(m[7]), want: m[8],
				})
			}
		}
	}
	return all
}

// expansion replaces the placeholders of a scenario for one run.
type expansion struct {
	size
	keyOf func(name string) string
	keys  map[string]bool // that the run uses
}

// expand returns the lines that one line stands for.
func (x *expansion) expand(l line) []line {
	lines := []line{l}
	if l.repeated {
		lines = slices.Repeat(lines, x.count)
	}
	for i := range lines {
		lines[i].client = strings.ReplaceAll(l.client, "#", strconv.Itoa(i+1))
		lines[i].words, lines[i].equivalent = x.words(l.words, i+1), x.words(l.equivalent, i+1)
	}
	return lines
}

func (x *expansion) words(template []string, number int) (words []string) {
	for i := 0; i < len(template); i++ {
		switch word := strings.ReplaceAll(template[i], "#", strconv.Itoa(number)); {
		case word == "{":
			end := i + slices.Index(template[i:], "}")
			for n := range x.count {
				words = append(words, x.words(template[i+1:end], n+1)...)
			}
			i = end
		case word == "$count":
			words = append(words, strconv.Itoa(x.count))
		case word == "$bytes":
			words = append(words, strconv.Itoa(x.bytes))
		case word == "$string":
			words = append(words, sealPayload("\x00"+rdbLength(x.bytes)+noise()[:x.bytes]))
		case word == "$list":
			words = append(words, sealPayload("\x01"+rdbLength(x.count)+strings.Repeat(rdbLength(x.bytes)+noise()[:x.bytes], x.count)))
		case word[0] == '%':
			words = append(words, word[1:]+noise()[len(word)-1:x.bytes])
		case word[0] == '@':
			key := x.keyOf(word[1:])
			words, x.keys[key] = append(words, key), true
		default:
			words = append(words, word)
		}
	}
	return words
}

// noise fills values. It has no period, so parts of a value cannot change places unnoticed.
var noise = sync.OnceValue(func() string {
	b := make([]byte, maxValue)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return string(b)
})
