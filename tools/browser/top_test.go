package browser_test

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/chordkv/chord/tools/browser"
)

// TestTop follows the hottest key into its database. The key contains HTML, which must be displayed as text.
func TestTop(t *testing.T) {
	t.Parallel()
	const key, shown = `<img src=x onerror=alert(1)>\x1b\xff`, "<img src=x onerror=alert(1)>⟨U+001B⟩⟨FF⟩"
	r := ring(t)
	conn, err := net.Dial("tcp", r.Redis())
	must(t, err)
	defer conn.Close()
	go func() { _, _ = io.Copy(io.Discard, conn) }()
	go func() {
		for range time.Tick(50 * time.Millisecond) {
			if _, err := fmt.Fprintf(conn, "SELECT 17\r\nSET \"%s\" hello\r\nGET \"%[1]s\"\r\nGET cold\r\n", key); err != nil {
				return
			}
		}
	}()
	page := tab(t, r.Page+"#/top", 1240, 1000)
	const first = `[aria-label="Hottest keys"] tbody tr`
	must(t, page.Until(says(first, shown+"17")+` && `+says(`[aria-label="Hottest tags"]`, "All keys of the database")))
	if n, err := browser.Eval[int](page, `document.querySelectorAll("main img").length`); err != nil || n != 0 {
		t.Errorf("a key was rendered as %d HTML elements, %v", n, err)
	}
	must(t, page.Do(chromedp.Click(chromedp.CSS(first+" a"))))
	must(t, page.Until(says("h1", shown)+` && `+says("pre", "hello")+` && document.querySelector(".database select").value === "17"`))
	must(t, page.Do(chromedp.Click(chromedp.CSS(`header nav a[href^="#/keys"]`)), chromedp.Click(chromedp.CSS(`.finder:last-child button`))))
	must(t, page.Until(says("tbody", shown)))
	_, err = browser.Eval[bool](page, `(select => (select.value = 1, select.dispatchEvent(new Event("change"))))(document.querySelector(".database select"))`)
	must(t, err)
	must(t, page.Until(says("[role=status]", "0 keys.")))
}
