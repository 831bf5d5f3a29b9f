package browser_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/chordkv/chord/tools/browser"
)

const well = `document.querySelector(".verdict.ok")`

// alive returns a JavaScript expression that is true if the diagram shows exactly n healthy servers.
func alive(n int) string {
	return fmt.Sprintf(`document.querySelectorAll(".disc.alive").length === %d`, n)
}

// TestKillAndStart kills a server with a click and checks that the page reports the failure. After another server is
// added, five are healthy again.
func TestKillAndStart(t *testing.T) {
	t.Parallel()
	r := ring(t)
	page := tab(t, r.Page, 1240, 1000)
	must(t, page.Until(well+` && `+alive(5)))
	other := fmt.Sprintf(`.disc:not([aria-label^=%q])`, r.Listen) // any server but the one that hosts the page
	must(t, page.Do(chromedp.Click(chromedp.CSS(other)), chromedp.Click(chromedp.CSS(`p.chosen .danger`))))
	must(t, page.Until(`document.querySelector(".disc.dead")`))
	must(t, page.Until(`document.querySelector(".happened").innerText.includes("is not responding")`))
	must(t, page.Do(chromedp.Click(chromedp.CSS(`p.chosen .start`))))
	must(t, page.Until(alive(5)))
}

// TestEverywhere opens every page at phone and desktop width, in both themes. No page or table may be wider than the
// screen.
func TestEverywhere(t *testing.T) {
	t.Parallel()
	r := ring(t)
	for _, width := range []int64{390, 1240} {
		page := tab(t, r.Page, width, 844)
		must(t, page.Until(well))
		process, err := browser.Eval[string](page, `document.querySelector("td a").hash`)
		must(t, err)
		for _, theme := range []string{"light", "dark"} {
			must(t, page.Prefer("prefers-color-scheme", theme, "prefers-reduced-motion", "reduce"))
			for _, route := range []string{"#/", "#/keys", "#/keys/", "#/key/aGVsbG8", process, "#/top", "#/keys/?db=31", "#/repair", "#/tour"} {
				_, err := browser.Eval[string](page, fmt.Sprintf("location.hash = %q", route))
				must(t, err)
				must(t, page.Until(`document.querySelector("main h1")`))
				wide, err := browser.Eval[int64](page, `document.documentElement.scrollWidth`)
				must(t, err)
				if wide > width {
					t.Errorf("%s is %d pixels wide on a screen of %d", route, wide, width)
				}
				cut, err := browser.Eval[int](page, `[...document.querySelectorAll(".scroll")].filter(e => e.scrollWidth > e.clientWidth).length`)
				must(t, err)
				if cut > 0 {
					t.Errorf("%s has %d tables that are cut off on a screen of %d", route, cut, width)
				}
			}
		}
	}
}

// TestServerGone: the page reports a lost connection, and recovers when a server responds again. A proxy holds the
// page's address in the meantime, because another program could take a port that was released.
func TestServerGone(t *testing.T) {
	t.Parallel()
	r := ring(t)
	var current atomic.Pointer[browser.Ring]
	current.Store(r)
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			target, _ := url.Parse(current.Load().Page) // chordd printed it
			p.SetURL(target)
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	})
	t.Cleanup(proxy.Close)
	page := tab(t, proxy.URL, 1000, 800)
	must(t, page.Until(well))
	r.Stop()
	must(t, page.Until(`document.querySelector(".lost")?.innerText.includes("since")`))
	current.Store(ring(t))
	must(t, page.Until(`!document.querySelector(".lost") && `+well))
}
