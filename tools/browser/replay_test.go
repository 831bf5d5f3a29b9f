package browser_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/chordkv/chord/tools/browser"
)

// truth is what the simulator itself saw during a recorded run; see sim/replay/testdata/record.
type truth struct {
	Moments []struct {
		At     int64
		Wrong  int
		Tables map[string][]string
	}
	Lookup struct {
		At          int64
		From, Owner string
		Hops        []string
	}
}

var recorder = sync.OnceValues(func() (string, error) {
	root, err := browser.Root()
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, "record")
	build := exec.Command("go", "build", "-o", program, "./sim/replay/testdata/record")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the recorder: %w\n%s", err, out)
	}
	return program, nil
})

// replay records a scenario and opens the page from a file.
func replay(t *testing.T, scenario string, width int64) (*browser.Tab, truth) {
	t.Helper()
	chromium(t)
	program, err := recorder()
	must(t, err)
	in, out := filepath.Join(t.TempDir(), "scenario.yaml"), filepath.Join(t.TempDir(), "replay.html")
	must(t, os.WriteFile(in, []byte(scenario), 0o600))
	var problems strings.Builder
	cmd := exec.Command(program, in, out)
	cmd.Stderr = &problems
	text, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &problems)
	}
	var want truth
	must(t, json.Unmarshal(text, &want))
	page := tab(t, "file://"+out, width, 900)
	must(t, page.Until(says("#clock", "0:00.000")))
	return page, want
}

func eval[T any](t *testing.T, page *browser.Tab, format string, args ...any) T {
	t.Helper()
	v, err := browser.Eval[T](page, fmt.Sprintf(format, args...))
	must(t, err)
	return v
}

// enter sets the value of a control, as a user does.
func enter(t *testing.T, page *browser.Tab, selector string, value any) {
	t.Helper()
	eval[bool](t, page, `{ const e = document.querySelector(%q); e.value = "%v";
		["input", "change"].every(type => e.dispatchEvent(new Event(type))) }`, selector, value)
}

func click(selector string) chromedp.Action[chromedp.Void] {
	return chromedp.Click(chromedp.CSS(selector))
}

const (
	// shownTable reads the finger table in the format of truth.
	shownTable = `[...document.querySelectorAll("#fingers tbody tr")].map(({cells: c}) => [c[0].textContent, c[1].firstChild.title,
		c[2].children[1].title, c[3].lastChild?.textContent ?? "", c[4].textContent.split(",")[0]].join(" "))`
	// shownState is the text that depends on the current moment.
	shownState = `["#clock", "#health", "#node", "#events"].map(s => document.querySelector(s).textContent).join("\n")`
)

const smallRing = `
name: small
preset: paper
nodes: 20
duration: 1m
series: 15s
node: {successors: 2, stabilize-interval: 10s, fix-fingers-interval: 3s}
churn: [{kind: poisson, from: 10s, joins: 0.1, crashes: 0.1}]
faults: [{kind: crash, at: 14900ms, count: 1}]
workload: [{op: lookup, rate: 1, from: 9s}]
`

func TestReplay(t *testing.T) {
	t.Parallel()
	page, want := replay(t, smallRing, 1300)

	// Play to the end, where playback stops.
	must(t, page.Do(chromedp.KeyEvent("++++"), click("#play")))
	must(t, page.Until(says("#clock", "1:00.")+" && "+says("#play", "Play")))

	// Stepping back and forward again restores the same state.
	must(t, page.Do(click("#back")))
	last := eval[string](t, page, shownState)
	must(t, page.Do(chromedp.KeyEvent(kb.ArrowLeft)))
	if eval[string](t, page, shownState) == last {
		t.Error("stepping back changed nothing")
	}
	must(t, page.Do(chromedp.KeyEvent(kb.ArrowRight)))
	if got := eval[string](t, page, shownState); got != last {
		t.Errorf("after a step back and a step forward:\n%s\nwant:\n%s", got, last)
	}

	// Going backward, every node's table and the number of wrong pointers are the simulator's.
	if want.Moments[0].Wrong == 0 {
		t.Error("the scenario has no wrong pointer right after its crash")
	}
	for _, m := range slices.Backward(want.Moments) {
		enter(t, page, "#scrub", m.At)
		health := fmt.Sprintf("%d nodes. Every successor", len(m.Tables))
		if m.Wrong > 0 {
			health = fmt.Sprintf("%d nodes. %d successor", len(m.Tables), m.Wrong)
		}
		must(t, page.Until(says("#health", health)))
		for _, server := range slices.Sorted(maps.Keys(m.Tables)) {
			enter(t, page, "#find", server)
			if got := eval[[]string](t, page, shownTable); !slices.Equal(got, m.Tables[server]) {
				t.Fatalf("%s at %d µs:\n%s\nwant:\n%s", server, m.At, strings.Join(got, "\n"), strings.Join(m.Tables[server], "\n"))
			}
		}
	}

	// A click on the ring selects a node. The top of the ring is 50 pixels below the top of a wide canvas.
	must(t, page.Do(chromedp.KeyEvent(kb.Escape)))
	must(t, page.Until(says("#node", "Select a node")))
	top := eval[[]float64](t, page, `{ const r = document.querySelector("#ring").getBoundingClientRect(); [r.x + r.width / 2, r.y + 50] }`)
	must(t, page.Do(chromedp.MouseClickXY(top[0], top[1])))
	must(t, page.Until(says("#node-title", "is in the ring")))

	// Jump to the first crash.
	must(t, page.Do(chromedp.KeyEvent(kb.Home)))
	eval[any](t, page, `[...document.querySelectorAll("#events button")].find(b => b.textContent.endsWith("crashes")).click() ?? 0`)
	must(t, page.Until(says(`#events [aria-current="true"]`, "crashes")+" && "+says("#node", "The successor should be")))

	// Follow a lookup to its end, and step back through its hops.
	enter(t, page, "#scrub", want.Lookup.At)
	must(t, page.Do(click("#follow")))
	must(t, page.Until(says("#lookup-title", want.Lookup.From+" looks up")+" && "+says("#outcome", "Found the owner, "+want.Lookup.Owner+",")))
	hops := eval[[]string](t, page, `[...document.querySelectorAll("#hops button")].map(b =>
		b.children[1].textContent.replace(/ at \w+, from (?:a )?(\w+).*/, " $1"))`)
	if len(hops) < 2 || !slices.Equal(hops, want.Lookup.Hops) {
		t.Fatalf("hops %q, want %q and at least two", hops, want.Lookup.Hops)
	}
	for pending := 1; pending <= len(hops); pending++ {
		must(t, page.Do(click("#back")))
		must(t, page.Until(fmt.Sprintf(`document.querySelectorAll("#hops .future").length === %d`, pending)))
	}

	if n := eval[int](t, page, `performance.getEntriesByType("resource").length`); n != 0 {
		t.Errorf("the page made %d requests", n)
	}
}

// TestReplayOfPartition follows lookups that find an owner on their own side, which the simulator counts as correct.
func TestReplayOfPartition(t *testing.T) {
	t.Parallel()
	page, _ := replay(t, `
preset: paper
nodes: 12
duration: 40s
faults: [{kind: partition, at: 1s, for: 1m}]
workload: [{op: lookup, rate: 1}]
`, 1300)
	shown := eval[string](t, page, `Array.from({length: 30}, () => {
		const $ = s => document.querySelector(s);
		$("#follow").click();
		while ($("#outcome").textContent.startsWith("In progress")) $("#forward").click();
		return $("#hops").textContent + " " + $("#outcome").textContent;
	}).join("\n")`)
	for _, want := range []string{"Found the owner", "The key belongs to", "unanswered RPC"} {
		if !strings.Contains(shown, want) {
			t.Errorf("no lookup says %q:\n%s", want, shown)
		}
	}
}

// TestSampledReplay opens a ring above the sampling limit on a narrow screen. The scenario's name must stay text.
func TestSampledReplay(t *testing.T) {
	t.Parallel()
	const name = `</script><img src=x>&amp;`
	page, _ := replay(t, "name: '"+name+"'\nnodes: 5001\nduration: 100ms\nseries: 100ms", 380)
	must(t, page.Until(says("h1", name)+" && document.images.length === 0"))
	must(t, page.Until(says("#notice", "1 in 3 nodes")+" && "+says("#health", "sampled nodes. Every successor pointer is correct.")))
	if !eval[bool](t, page, `document.documentElement.scrollWidth <= innerWidth`) {
		t.Error("the page is wider than the screen")
	}
}
