package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// textbookNode is a node as the JSON output of chord shows it. IDs have a fixed length, so they sort as text.
type textbookNode struct{ ID, Addr string }

// textbookRing computes routing tables and paths from the definitions in the Chord paper. It is sorted by ID.
type textbookRing []textbookNode

const textbookSuccessors = 3

// start returns n + 2^(i-1) modulo 2^160.
func (n textbookNode) start(i int) string {
	id, _ := new(big.Int).SetString(n.ID, 16)
	id.Add(id, new(big.Int).Lsh(big.NewInt(1), uint(i-1)))
	return fmt.Sprintf("%040x", id.SetBit(id, 160, 0))
}

// successor returns the index of the first node at or after id.
func (r textbookRing) successor(id string) int {
	return max(0, slices.IndexFunc(r, func(n textbookNode) bool { return n.ID >= id }))
}

// path returns the steps of a lookup from one node for the ID of another, each as "ADDRESS VIA".
func (r textbookRing) path(from, to int, fingers [][]int) []string {
	ahead := func(a, b int) int { return (b - a + len(r)) % len(r) }
	path := []string{r[from].Addr + " start"}
	for at := from; ahead(at, to) > textbookSuccessors; {
		next, via := (at+textbookSuccessors)%len(r), " successor"
		for _, f := range fingers[at] {
			if ahead(at, next) < ahead(at, f) && ahead(at, f) < ahead(at, to) {
				next, via = f, " finger"
			}
		}
		at, path = next, append(path, r[next].Addr+via)
	}
	return append(path, r[to].Addr+" successor")
}

// TestClassroomRing compares the finger tables and lookups of chordd --dev=chord with the definitions in the paper.
// Each comparison is retried, because a busy machine can make a server drop a slow finger for a while.
func TestClassroomRing(t *testing.T) {
	fullTier(t)
	d := newChordd(t, "classroom", "--dev=chord", "--listen", "127.0.0.1:0", "--admin", "off", "--data", "./chord-data")
	d.start()
	var server string
	eventually(t, time.Minute, "the banner", func() error {
		banner, _ := os.ReadFile(d.log)
		m := regexp.MustCompile(`--server (\S+) fingers\n`).FindSubmatch(banner)
		if m == nil {
			return fmt.Errorf("no suggestion to run chord fingers in %q", banner)
		}
		server = string(m[1])
		return nil
	})
	ask := func(result any, args ...string) error {
		out := chord(t, append(args, "--server", server, "-o", "json")...)
		if out.code != 0 {
			return errors.New(out.stderr)
		}
		return json.Unmarshal([]byte(out.stdout), result)
	}
	var members textbookRing
	eventually(t, time.Minute, "32 members", func() error {
		var list struct{ Nodes textbookRing }
		if err := ask(&list, "ring"); err != nil || len(list.Nodes) != 32 {
			return fmt.Errorf("%d members, error %v", len(list.Nodes), err)
		}
		members = list.Nodes
		return nil
	})
	slices.SortFunc(members, func(a, b textbookNode) int { return strings.Compare(a.ID, b.ID) })

	type row struct {
		Index      int
		Start, End string
		Node       textbookNode
	}
	fingers := make([][]int, len(members))
	for at, n := range members {
		var rows []row
		for i := 1; i <= 160; i++ {
			finger := members.successor(n.start(i))
			fingers[at], rows = append(fingers[at], finger), append(rows, row{i, n.start(i), n.start(i + 1), members[finger]})
		}
		around := slices.Concat(members[at:], members[:at])
		eventually(t, 2*time.Minute, "the finger table of "+n.ID, func() error {
			var got struct {
				Node, Predecessor textbookNode
				Successors        textbookRing
				Fingers           []row
			}
			if err := ask(&got, "fingers", n.ID[:16]); err != nil {
				return err
			}
			if got.Node != n || got.Predecessor != around[len(around)-1] ||
				!slices.Equal(got.Successors, around[1:1+textbookSuccessors]) || !slices.Equal(got.Fingers, rows) {
				return fmt.Errorf("got %v, want the rows %v in the ring %v", got, rows, around)
			}
			return nil
		})
	}

	hops, lookups := 0, 0
	for from := range members {
		for to := range members {
			if to == from {
				continue
			}
			want := members.path(from, to, fingers)
			hops, lookups = hops+len(want)-1, lookups+1
			if (from+to)%8 != 0 { // the ring runs a sample of the lookups, to keep the test short
				continue
			}
			eventually(t, 2*time.Minute, "the path of a lookup", func() error {
				if got, err := tracePath(t, members[from].Addr, members[to].ID); err != nil || !slices.Equal(got, want) {
					return fmt.Errorf("got %q, error %v; want %q", got, err, want)
				}
				return nil
			})
		}
	}
	// Over random rings, the mean is 2.64 with a standard deviation of 0.023, so the margin is 15 deviations.
	if mean, want := float64(hops)/float64(lookups), math.Log2(32)/2; math.Abs(mean-want) > 0.5 {
		t.Errorf("lookups take %.2f hops on average, want about %.1f", mean, want)
	}
}

// tracePath looks up an ID from a server, and returns the steps in the format of textbookRing.path.
func tracePath(t *testing.T, server, id string) (path []string, err error) {
	target, err := ring.ParseID(id)
	if err != nil {
		return nil, err
	}
	c, err := rpc.NewClient(rpc.DefaultClientConfig(server))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	_, err = c.Lookup(t.Context(), target, func(h rpc.Hop) { path = append(path, h.Node.Addr+" "+h.Via.String()) })
	return path, err
}
