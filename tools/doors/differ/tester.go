package differ

import (
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	chapter  = 500 // commands per chapter
	pipeline = 16  // commands that are sent before their replies are read
	keys     = 8   // keys per chapter; few, so that commands interact
	atOnce   = 4   // chapters that run concurrently
)

// program distinguishes this process's keys from those of earlier runs, which may still be on a server.
var program = crand.Text()[:8]

// patience is how often a chapter is retried after a command timed out in the server, which happens on a busy machine.
// A command that times out every time is reported as a difference.
const patience = 10

// tired matches the replies that indicate such a timeout.
var tired = regexp.MustCompile(`^-(UNKNOWN|UNAVAILABLE) |(^|\n)SERVER_ERROR (outcome unknown|try again)`)

// Tester compares two servers.
type Tester struct {
	Protocol
	Got  func() (net.Conn, error) // connects to the server under test
	Want func() (net.Conn, error) // connects to the reference server
	run  atomic.Int64             // counts the runs of chapters, so that each run gets fresh keys
}

// Finding is a difference that is not documented.
type Finding struct {
	Seed      uint64
	Chapter   int
	Commands  []string // the commands that reproduce the difference
	Last      int      // index of the command whose reply differs; later ones were in its pipeline
	Once      bool     // the difference could not be reproduced
	Got, Want string
}

func (f Finding) String() string {
	note, first := "", 0
	if f.Once {
		note, first = ", not reproducible", max(0, f.Last-20)
	}
	lines := slices.Clone(f.Commands[first:])
	lines[f.Last-first] += "   <-- replies (got, then want):"
	return fmt.Sprintf("seed %d, chapter %d%s\n    %s\n  %.300q\n  %.300q", f.Seed, f.Chapter, note, strings.Join(lines, "\n    "), f.Got, f.Want)
}

// Run sends approximately the given number of commands, and returns the first difference of each kind. An error means
// that the reference server failed. Failures of the server under test are returned as findings.
func (t *Tester) Run(seed uint64, commands int) ([]Finding, error) {
	whole := make([]int, chapter)
	for i := range whole {
		whole[i] = i
	}
	failures, errs := make([]*failure, (commands+chapter-1)/chapter), make([]error, atOnce)
	var wait sync.WaitGroup
	for worker := range atOnce {
		wait.Go(func() {
			for i := worker; i < len(failures) && errs[worker] == nil; i += atOnce {
				failures[i], errs[worker] = t.play(seed, i, whole)
			}
		})
	}
	wait.Wait()

	var found []Finding
	known := make(map[string]bool)
	for i, f := range failures {
		var err error
		for try := 0; f != nil && err == nil && tired.MatchString(f.Got) && try < patience; try++ {
			f, err = t.play(seed, i, whole) // the other chapters have finished, so the load is lower
		}
		if err != nil {
			return found, err
		}
		if f == nil || known[f.sort()] {
			continue
		}
		known[f.sort()] = true
		short, err := t.shorten(f)
		if err != nil {
			return found, err
		}
		found = append(found, short.Finding)
	}
	return found, errors.Join(errs...)
}

// failure is a Finding plus the indexes of the chapter's commands that led to it.
type failure struct {
	Finding
	keep []int
}

// sort returns a key for deduplicating failures. It consists of the command's name and the start of each reply.
func (f *failure) sort() string {
	word, _, _ := strings.Cut(f.Commands[f.Last], " ")
	return fmt.Sprintf("%s %.2s %.2s", strings.ToUpper(word), f.Got, f.Want)
}

// shorten removes commands for as long as the replies still differ. It tries removing half of them, then a quarter, and
// so on.
func (t *Tester) shorten(f *failure) (*failure, error) {
	again, err := t.play(f.Seed, f.Chapter, f.keep)
	if again == nil {
		f.Once = true
		return f, err
	}
	f = again
	for size := len(f.keep) / 2; size > 0; size = min(size/2, len(f.keep)-1) {
		for from := 0; from+size < len(f.keep); {
			less, err := t.play(f.Seed, f.Chapter, slices.Delete(slices.Clone(f.keep), from, from+size))
			if err != nil {
				return nil, err
			}
			if less != nil {
				f = less
			} else {
				from += size
			}
		}
	}
	return f, nil
}

// play sends the chapter's commands whose indexes are in keep, and returns the first difference, or nil.
func (t *Tester) play(seed uint64, number int, keep []int) (*failure, error) {
	prefix := fmt.Sprintf("%s:%s:%d:%d:", program, t.Name, seed, t.run.Add(1))
	names := make([]string, keys)
	for i := range names {
		names[i] = prefix + strconv.Itoa(i)
	}
	r := rand.New(rand.NewPCG(seed, uint64(number)))
	all := make([]Command, chapter)
	for i := range all {
		all[i] = t.Command(r, names)
	}

	got, want := newSide(t.Protocol, t.Got), newSide(t.Protocol, t.Want)
	defer got.close()
	defer want.close()
	parted := make(map[string]bool) // keys whose contents differ for a documented reason
	for at, next := 0, 0; at < len(keep) && want.err == nil; at = next {
		var run []Command
		for ; next < len(keep) && keep[next]/pipeline == keep[at]/pipeline; next++ { // keep the original pipeline boundaries
			run = append(run, all[keep[next]])
		}
		var answers []string
		answered := make(chan struct{})
		go func() {
			answers = got.send(run)
			close(answered)
		}()
		expected := want.send(run)
		<-answered
		for i, c := range run {
			if t.same(c, answers[i], expected[i], parted) {
				continue
			}
			f := &failure{Finding{Seed: seed, Chapter: number, Last: at + i, Got: answers[i], Want: expected[i]}, keep[:next]}
			for _, j := range f.keep {
				f.Commands = append(f.Commands, strings.ReplaceAll(all[j].Text, prefix, "key"))
			}
			return f, nil
		}
	}
	return nil, want.broken()
}

// same reports whether two replies are equal or differ only in an accepted way.
func (t *Tester) same(c Command, got, want string, parted map[string]bool) bool {
	if slices.ContainsFunc(c.Keys, func(k string) bool { return parted[k] }) {
		for _, k := range c.Keys { // the divergence may spread to the command's other keys
			parted[k] = true
		}
		return true
	}
	if t.Plain != nil {
		got, want = t.Plain(c, got), t.Plain(c, want)
	}
	if got == want || t.Same != nil && t.Same(c, got, want) {
		return true
	}
	for _, d := range t.Documented {
		if d.Is(c, got, want) {
			d.seen.Store(true)
			for _, k := range c.Keys {
				parted[k] = parted[k] || d.Parts
			}
			return true
		}
	}
	return false
}
