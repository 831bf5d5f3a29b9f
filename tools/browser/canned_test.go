package browser_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/tools/browser"
)

type object = map[string]any

// canned serves the page with fixed responses, for rings too large to start in a test. Each server has eight virtual
// nodes, one server is down, and one is behind. The event stream sends a fixed number of updates, so that the browser's
// work does not depend on how long a test takes.
func canned(t *testing.T, processes int) string {
	t.Helper()
	root, err := browser.Root()
	must(t, err)
	random := rand.New(rand.NewPCG(1, 2))
	id := func(digits int) string {
		text := ""
		for range digits {
			text += fmt.Sprintf("%x", random.IntN(16))
		}
		return text
	}
	now := time.Now().UnixMilli()
	var all []object
	for i := range processes {
		state := "alive"
		if i == 2 {
			state = "dead"
		}
		var nodes []object
		for range 8 {
			nodes = append(nodes, object{"id": id(40), "serving": state == "alive", "settled": true})
		}
		all = append(all, object{
			"id": id(32), "addr": fmt.Sprintf("10.0.%d.%d:7400", i/100, i%100+1), "state": state, "since": now, "seen": now, "error": "", "version": "1",
			"ready": true, "replicas": 3, "write_quorum": 2, "read_quorum": 2, "store": "memory", "records": "1000", "memory_bytes": "1", "memory_limit": "2",
			"gossip": object{}, "repair": object{"behind": 0, "comparing": 0, "waiting": 0, "held": 0, "left": "0", "moved": "0"},
			"rates": object{"reads": 1, "writes": 1, "errors": 0, "p50_ms": 1, "p99_ms": 1}, "troubles": []object{}, "nodes": nodes,
		})
	}
	for _, owner := range all[:2] {
		owner["replication"] = object{"behind": []object{{"addr": all[3]["addr"], "copied": "100", "left": "300"}}}
		owner["nodes"].([]object)[0]["degraded"] = true
	}
	findings := []object{{"id": "behind", "severity": "soon", "addr": all[3]["addr"], "what": "it is behind", "why": "about 3 seconds left", "do": []object{}}}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(filepath.Join(root, "internal/observe/dash/web"))))
	mux.HandleFunc("/api/v1/ring", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(object{
			"at": now, "self": all[0]["id"], "cluster": "1", "seq": 1, "processes": all, "flows": []object{}, "events": []object{},
			"severity": "soon", "sentence": "One server is not responding. No data has been lost.", "detail": "", "findings": findings,
		})
	})
	mux.HandleFunc("/api/v1/events", func(w http.ResponseWriter, r *http.Request) {
		for i := range 20 {
			value := object{}
			for k, v := range all[3+i%(processes-3)] {
				if k != "nodes" {
					value[k] = v
				}
			}
			value["seen"] = time.Now().UnixMilli()
			text, _ := json.Marshal(object{"k": "process", "value": value})
			_, _ = fmt.Fprintf(w, "data: %s\n\n", text)
			_ = http.NewResponseController(w).Flush()
			time.Sleep(100 * time.Millisecond)
		}
		<-r.Context().Done()
	})
	mux.HandleFunc("/api/v1/history", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(object{"reads": []int{1}, "writes": []int{1}, "p99_ms": []int{1}})
	})
	mux.HandleFunc("/api/v1/keys/", func(w http.ResponseWriter, _ *http.Request) {
		owner := object{"id": strings.Repeat("8", 40), "addr": all[0]["addr"]}
		_ = json.NewEncoder(w).Encode(object{"id": strings.Repeat("7", 40), "owner": owner, "replicas": []object{}, "error": "no quorum"})
	})
	server := httptest.NewServer(mux)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

// TestReplicaBehind: a server that its owners report as behind is not drawn as healthy, and its progress is shown.
func TestReplicaBehind(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5)+"/#/repair", 1240, 1000)
	must(t, page.Until(`document.querySelector('.disc.copying[aria-label^="10.0.0.4:7400"]')`))
	must(t, page.Until(says(".lead", "Replicas are in sync for 30 of 32 key ranges.")))
	must(t, page.Until(`document.querySelectorAll(".unsettled").length === 2`))
	must(t, page.Until(says(".jobs", "10.0.0.4:7400")+" && "+says(".jobs", "about 3 seconds left")))
	must(t, page.Until(`document.querySelector(".jobs progress").value === 0.25`))
}

// TestManyProcesses: with 125 servers and 1,000 virtual nodes, a click costs the browser less than a second. The test
// measures the CPU time of the page's thread, so other load on the machine does not affect it.
func TestManyProcesses(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 125), 1240, 1000)
	must(t, page.Until(`document.querySelectorAll(".disc").length === 125`))
	arcs, err := browser.Eval[int](page, `document.querySelectorAll(".arc").length`)
	must(t, err)
	if arcs != 124*8 {
		t.Errorf("got %d key ranges, want those of 124 servers", arcs)
	}
	before, err := page.Computed()
	must(t, err)
	const clicks = 5
	for i := range clicks {
		addr := fmt.Sprintf("10.0.0.%d:7400", 10+i)
		_, err := browser.Eval[bool](page, fmt.Sprintf(`document.querySelector('.disc[aria-label^="%s"]').dispatchEvent(new MouseEvent("click", {bubbles: true}))`, addr))
		must(t, err)
		must(t, page.Until(says("p.chosen b", addr)))
	}
	after, err := page.Computed()
	must(t, err)
	t.Logf("%v of CPU time per click, including background work", (after-before)/clicks)
	if a := (after - before) / clicks; a > time.Second {
		t.Errorf("the browser uses %v of CPU time per click, want less than a second", a)
	}
}

// TestLargeRingLabels: all 32 servers have a legible label, on a desktop and on a phone.
func TestLargeRingLabels(t *testing.T) {
	t.Parallel()
	address := canned(t, 32)
	for _, width := range []int64{390, 1240} {
		must(t, tab(t, address, width, 900).Until(`[...document.querySelectorAll(".disc text")]
			.filter(e => e.textContent.startsWith("10.0.0.") && parseFloat(getComputedStyle(e).fontSize) * e.ownerSVGElement.clientWidth / 640 > 11)
			.length === 32`))
	}
}

// TestSpread: crowded positions move apart, also across position 0, and keep their order.
func TestSpread(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5), 800, 600)
	got, err := browser.Eval[string](page, `import("chord/circle.js").then(({spread}) => {
		const anchors = [0.001, 0.3, 0.5, 0.502, 0.504, 0.999];
		return [...anchors, 0.501].map(spread(anchors, 0.02)).map(at => at.toFixed(3)).join(" ");
	})`)
	must(t, err)
	if want := "0.010 0.300 0.482 0.502 0.522 0.990 0.492"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestHopNumbers: the start of a lookup and a failed RPC are not hops, but the RPC to the owner is.
func TestHopNumbers(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5), 800, 600)
	got, err := browser.Eval[string](page, `import("chord/trace.js").then(({stepsOf}) => stepsOf({}, {trace: {style: "fingers", hops: [
		{node: "a", via: "start"}, {node: "b", via: "finger", error: "unreachable"}, {node: "c", via: "finger"}, {node: "d", via: "successor"},
	]}}).map(s => s.number + ":" + (s.from ?? "") + s.node).join(" "))`)
	must(t, err)
	if want := "0:a ×:ab 1:ac 2:cd"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestStoryOfThePast: lines are in the order of their times, and a count is a lower bound if events may be missing.
func TestStoryOfThePast(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5), 800, 600)
	got, err := browser.Eval[string](page, `import("chord/story.js").then(({tell, words}) => [
		{at: 0, p: "a", k: "joined", node: "1"}, {at: 1, p: "b", k: "joined", node: "2"},
		{at: 90000, p: "a", k: "owned", node: "1"}, {at: 80000, p: "b", k: "dead", process: "x", addr: "X"},
	].reduce((all, e) => tell(all, e, id => id, 0), []).map(l => words(l).what).join("; "))`)
	must(t, err)
	if want := "1 key range has a new owner; X is not responding; At least 2 servers joined with 2 virtual nodes"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestStoryOfZeros: an event omits counts that are zero, which must not appear as NaN.
func TestStoryOfZeros(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5), 800, 600)
	got, err := browser.Eval[string](page, `import("chord/story.js").then(({tell, words}) => [
		{at: 0, p: "a", k: "dropped"}, {at: 1, p: "a", k: "held", node: "1"}, {at: 2, p: "a", k: "clock"},
	].reduce((all, e) => tell(all, e, id => id), []).map(l => words(l).what).join("; "))`)
	must(t, err)
	if strings.Contains(got, "NaN") || strings.Contains(got, "removed") || !strings.Contains(got, "postponed") {
		t.Errorf("got %q, want lines without NaN, and no line about removing no records", got)
	}
}

// TestColorsAfterShrinking: when a ring shrinks to eight servers, each gets a color of its own.
func TestColorsAfterShrinking(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 9), 800, 600)
	got, err := browser.Eval[int](page, `import("chord/state.js").then(async ({apply, begin, colorOf, load}) => {
		const ring = await (await fetch("api/v1/ring")).json();
		const state = apply(load(begin(), ring), {k: "gone", process: ring.processes[3].id});
		return new Set(state.processes.map(p => colorOf(state, p.id))).size;
	})`)
	must(t, err)
	if got != 8 {
		t.Errorf("8 servers have %d different colors", got)
	}
}

// TestUnavailableKey: the page must not claim that a key is absent when the read failed.
func TestUnavailableKey(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5)+"/#/key/aGVsbG8", 800, 600)
	must(t, page.Until(says(".side", "no quorum")))
	if absent, err := browser.Eval[bool](page, says(".side", "does not exist")); absent || err != nil {
		t.Errorf("the page says that the key does not exist: %v, %v", absent, err)
	}
}

// TestTransfers: an event omits counts that are zero, which must not affect a transfer's direction or size.
func TestTransfers(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5), 800, 600)
	got, err := browser.Eval[string](page, `import("chord/state.js").then(({apply, begin}) => [
		{k: "moved", at: 1, p: "a", addr: "b", sent: "7", bytes: "70"},
		{k: "moved", at: 1, p: "a", addr: "c", received: "3", bytes: "30"},
	].reduce(apply, begin()).flows.map(f => [f.from, f.to, f.records].join(" ")).join(", "))`)
	must(t, err)
	if want := "a b 7, c a 3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestBytes: invisible characters and invalid bytes are shown by their code, and other text is unchanged.
func TestBytes(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5), 800, 600)
	for _, test := range []struct{ bytes, want string }{
		{`utf8("plain")`, `plain`},
		{`utf8("a\u202eb\u0000c\n d")`, `a⟨U+202E⟩b⟨U+0000⟩c⟨U+000A⟩ d`},
		{`utf8("שלום 你好 👩‍🚀")`, `שלום 你好 👩⟨U+200D⟩🚀`},
		{`utf8("\ufeffx\u00a0y")`, `⟨U+FEFF⟩x⟨U+00A0⟩y`},
		{`Uint8Array.of(97, 0xe2, 0x82, 98, 0xff, 0xe2, 0x82, 0xac)`, `a⟨E2⟩⟨82⟩b⟨FF⟩€`},
	} {
		got, err := browser.Eval[string](page, `import("chord/bytes.js").then(({pieces, utf8}) => pieces(`+test.bytes+`).map(p => p.text ?? p.mark).join(""))`)
		must(t, err)
		if got != test.want {
			t.Errorf("%s is shown as %q, want %q", test.bytes, got, test.want)
		}
	}
	same, err := browser.Eval[bool](page, `import("chord/bytes.js").then(b => {
		const all = Uint8Array.from({length: 70000}, (_, i) => i * 7 + (i >> 8));
		const equal = other => other.length === all.length && other.every((v, i) => v === all[i]);
		return equal(b.fromBase64url(b.toBase64url(all))) && equal(b.fromHex(b.toHex(all)));
	})`)
	must(t, err)
	if !same {
		t.Error("bytes changed in a round trip through base64url or hex")
	}
}

// TestStory: reports of one incident from many nodes become one line, and a repeated incident gets a new line.
func TestStory(t *testing.T) {
	t.Parallel()
	page := tab(t, canned(t, 5), 800, 600)
	got, err := browser.Eval[string](page, `import("chord/story.js").then(({tell, words}) => {
		const events = [
			{p: "a", k: "alive", process: "y", addr: "Y"},
			{p: "a", k: "dead", process: "x", addr: "X"}, {p: "b", k: "dead", process: "x", addr: "X"}, {p: "c", k: "dead", process: "y", addr: "Y"},
			{p: "a", k: "neighbors", node: "1"}, {p: "b", k: "neighbors", node: "2"}, {p: "b", k: "neighbors", node: "2"},
			{p: "a", k: "moved", addr: "B", sent: "10", bytes: "1"}, {p: "b", k: "moved", addr: "A", received: "10", bytes: "1"},
			{p: "a", k: "alive", process: "x", addr: "X"}, {p: "b", k: "alive", process: "x", addr: "X"}, {p: "a", k: "dead", process: "x", addr: "X"},
			{p: "a", k: "a kind of tomorrow"},
		];
		const lines = events.reduce((all, e, i) => tell(all, {...e, seq: i, at: i}, id => id.toUpperCase()), []);
		return lines.map(l => words(l).what).reverse().join("\n");
	})`)
	must(t, err)
	want := `X is not responding
Y is not responding
The ring stabilized in 2 ms: 2 virtual nodes have new neighbors
10 records copied between servers
X is back
X is not responding`
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
