package browser_test

import (
	"encoding/base64"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/chordkv/chord/tools/browser"
)

// says returns a JavaScript expression that is true if the selected element contains text.
func says(selector, text string) string {
	return fmt.Sprintf(`document.querySelector(%q)?.textContent.includes(%q)`, selector, text)
}

// TestKey creates and edits a key, and then runs into a concurrent change. The key and value contain HTML, which must
// be displayed as text.
func TestKey(t *testing.T) {
	t.Parallel()
	const key, value = "<img src=x onerror=alert(1)>\u202e", `{"id": 12345678901234567890, "html": "<script>alert(1)</script>"}`
	page := tab(t, ring(t).Page, 1240, 1000)
	must(t, page.Until(well))
	path := base64.RawURLEncoding.EncodeToString([]byte(key))
	_, err := browser.Eval[string](page, fmt.Sprintf("location.hash = '#/key/%s'", path))
	must(t, err)

	must(t, page.Until(says("h1", "<img src=x onerror=alert(1)>⟨U+202E⟩")))
	edit := func(text string) error {
		return page.Do(chromedp.Click(chromedp.CSS(`.edit > button`)), chromedp.SetValue(chromedp.CSS(`textarea`), text), chromedp.Click(chromedp.CSS(`.edit .primary`)))
	}
	must(t, page.Do(chromedp.Click(chromedp.CSS(`.edit > button`))))
	must(t, page.Until(`document.activeElement.matches("textarea")`)) // keyboard users can start typing immediately
	must(t, page.Do(chromedp.Click(chromedp.CSS(`.edit button:not(.primary)`))))
	must(t, edit(value))
	must(t, page.Until(says("pre", `"id": 12345678901234567890`)+` && `+says("pre", `<script>alert(1)</script>`)))
	if n, err := browser.Eval[int](page, `document.querySelectorAll("main img, main script").length`); err != nil || n != 0 {
		t.Errorf("a key or value was rendered as %d HTML elements, %v", n, err)
	}

	must(t, page.Do(chromedp.Click(chromedp.CSS(`.edit > button`)), chromedp.WaitVisible(chromedp.CSS(`textarea`))))
	_, err = browser.Eval[string](page, fmt.Sprintf(`fetch("api/v1/keys/%s").then(r => r.json()).then(k =>
		fetch("api/v1/keys/%[1]s", {method: "PUT", body: "theirs", headers: {"If-Match": k.version}})).then(r => r.text())`, path))
	must(t, err)
	must(t, page.Do(chromedp.SetValue(chromedp.CSS(`textarea`), "mine"), chromedp.Click(chromedp.CSS(`.edit .primary`))))
	must(t, page.Until(says(".problem", "Nothing was overwritten")))
	must(t, page.Do(chromedp.Click(chromedp.CSS(`.problem button`))))
	must(t, page.Until(says("pre", "theirs")))
}

// TestCollection checks that the dashboard displays a Redis hash and a sorted set.
func TestCollection(t *testing.T) {
	t.Parallel()
	r := ring(t)
	put := exec.Command(filepath.Join(dir, "chord"), "import", "-", "--server", r.Listen)
	put.Stdin = strings.NewReader(`{"key":"user","form":"hash","value":{"name":"<b>Ann</b>","city":"Ulm"}}
{"key":"ranks","form":"sorted set","value":[["ann",1.5],["bob",20]]}`)
	if out, err := put.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	page := tab(t, r.Page+"#/key/dXNlcg", 1240, 1000)
	must(t, page.Until(says(".elements", "<b>Ann</b>")+` && `+says(".side", "A hash with 2 elements:")))
	_, err := browser.Eval[string](page, "location.hash = '#/key/cmFua3M'")
	must(t, err)
	must(t, page.Until(says(".elements tr:last-child td:last-child", "20")))
	if edit, err := browser.Eval[bool](page, `!!document.querySelector(".edit input")`); edit || err != nil {
		t.Errorf("the page offers to replace a collection with a file, %v", err)
	}
	_, err = browser.Eval[string](page, "location.hash = '#/keys/'")
	must(t, err)
	must(t, page.Until(says("tbody", "sorted set")+` && `+says("tbody", "hash")+` && !`+says("tbody", "?")))
}

// TestFingers traces a lookup and draws a finger table in a ring that routes as in the paper.
func TestFingers(t *testing.T) {
	t.Parallel()
	r := ring(t, "--dev=chord", "--dev-servers", "12")
	page := tab(t, r.Page, 1240, 1000)
	must(t, page.Until(well))
	// Node IDs are random, so look for a key that the first server does not own.
	_, err := browser.Eval[string](page, fmt.Sprintf(`import("chord/bytes.js").then(async ({toBase64url, utf8}) => {
		for (let i = 0; ; i++) {
			const key = toBase64url(utf8("key" + i)), {owner} = await (await fetch("api/v1/keys/" + key)).json();
			if (owner && owner.addr !== %q) return location.hash = "#/key/" + key;
		}
	})`, r.Listen))
	must(t, err)
	must(t, page.Do(chromedp.Click(chromedp.CSS(`.tabs .tab:nth-child(3)`))))
	must(t, page.Until(`document.querySelectorAll(".hops li").length >= 2 && document.querySelectorAll(".hop").length >= 2`))
	silent, err := browser.Eval[int](page, `[...document.querySelectorAll(".hops li p")].filter(p => !p.textContent).length`)
	must(t, err)
	if silent > 0 {
		t.Errorf("%d hops have no explanation", silent)
	}
	must(t, page.Until(says(".hops li:last-child", "via successor list")))

	_, err = browser.Eval[string](page, `fetch("api/v1/ring").then(r => r.json()).then(r => location.hash = "#/process/" + r.processes[0].id)`)
	must(t, err)
	must(t, page.Until(says(".fingers tbody tr", "successor")+` && `+says(".fingers tbody tr:last-child td", "160")))
	must(t, page.Until(`document.querySelectorAll(".fingers .interval").length === document.querySelectorAll(".fingers tbody tr").length &&
		document.querySelectorAll(".fingers .pointer").length === document.querySelectorAll(".fingers tr.finger, .fingers tr.successor").length`))
	must(t, page.Do(chromedp.Click(chromedp.CSS(`.fingers tbody tr:last-child td`))))
	must(t, page.Until(`document.querySelector(".fingers g.on title")?.textContent.endsWith("160")`))
}

// TestTour completes the guided tour using only the keyboard.
func TestTour(t *testing.T) {
	t.Parallel()
	page := tab(t, ring(t).Page+"#/tour", 1240, 1000)
	must(t, page.Until(`document.querySelector(".tour input")?.value && `+alive(5)))
	press := func(selector string) error { // presses Tab until the element has the focus, then Enter
		for range 60 {
			if err := page.Do(chromedp.KeyEvent(kb.Tab)); err != nil {
				return err
			}
			if there, err := browser.Eval[bool](page, fmt.Sprintf(`document.activeElement.matches(%q)`, selector)); err != nil || there {
				return page.Do(chromedp.KeyEvent(kb.Enter))
			}
		}
		return fmt.Errorf("Tab does not lead to %s", selector)
	}
	must(t, press(`.tour form .primary`))
	must(t, page.Until(`document.querySelector(".holds.owner") && `+says(".tour .primary", "Kill")))
	must(t, press(`.tour .primary`))
	must(t, page.Until(says(".tour .here h2", "No data was lost")))
	if text, err := browser.Eval[string](page, `document.querySelector(".checks").innerText`); err != nil || text == "" {
		t.Errorf("%q, %v", text, err)
	}
	must(t, press(`.tour .here button`)) // starts a server, which may take over the address and the key
	must(t, page.Until(alive(5)+` && `+says(".checks", "3 of 3 replicas")+` && `+says(".tour .here h2", "No data was lost")))
}
