package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"
)

// Installed returns the path of Chromium, or "" if it is not installed.
func Installed() string {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// Tab is a page in its own browser instance.
type Tab struct {
	ctx    context.Context
	cancel func()
}

// Open starts a headless browser with a new profile and the given viewport size.
func Open(width, height int64) (*Tab, error) {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(Installed()))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium's sandbox does not work as root
	}
	ctx, endBrowser := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, endTab := chromedp.NewContext(ctx)
	t := &Tab{ctx, func() { endTab(); endBrowser() }}
	err := chromedp.Do(ctx, chromedp.EmulateViewport(width, height)) // the first action's context determines the browser's lifetime
	if err == nil {
		_, err = chromedp.Call(t.ctx, performance.Enable, performance.EnableParams{TimeDomain: performance.EnableTimeDomainThreadTicks})
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// Go navigates to a URL.
func (t *Tab) Go(address string) error { return t.Do(chromedp.Navigate(address)) }

// Complaints starts watching the console, and returns a function that lists the errors logged so far, such as
// exceptions and policy violations. Network errors are ignored.
func (t *Tab) Complaints() func() []string {
	var mu sync.Mutex
	var found []string
	messages := chromedp.Console(t.ctx)
	go func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			if m.IsException() || m.Type == "error" && m.Source != "network" {
				mu.Lock()
				found = append(found, m.String())
				mu.Unlock()
			}
		}
	}()
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(found)
	}
}

// Close shuts down the browser.
func (t *Tab) Close() { t.cancel() }

// Prefer emulates CSS media features, given as name and value pairs such as "prefers-color-scheme", "dark".
func (t *Tab) Prefer(features ...string) error {
	var params emulation.SetEmulatedMediaParams
	for i := 0; i+1 < len(features); i += 2 {
		params.Features = append(params.Features, &emulation.MediaFeature{Name: features[i], Value: features[i+1]})
	}
	_, err := chromedp.Call(t.ctx, emulation.SetEmulatedMedia, params)
	return err
}

// Do performs user actions in order. Each action waits for the element that it needs.
func (t *Tab) Do(steps ...chromedp.Action[chromedp.Void]) error {
	ctx, cancel := context.WithTimeout(t.ctx, patience)
	defer cancel()
	return chromedp.Do(ctx, steps...)
}

// Until waits until a JavaScript expression evaluates to true in the page.
func (t *Tab) Until(expression string) error {
	var err error
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		var is bool
		if is, err = Eval[bool](t, "!!("+expression+")"); is {
			return nil
		}
	}
	text, _ := Eval[string](t, "document.body.innerText")
	return fmt.Errorf("timed out waiting for %s (last error: %v)\nPage text:\n%s", expression, err, text)
}

// Eval evaluates a JavaScript expression in the page. If the result is a promise, Eval waits for its value.
func Eval[T any](t *Tab, expression string) (T, error) {
	ctx, cancel := context.WithTimeout(t.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// Screenshot captures the viewport as a PNG.
func (t *Tab) Screenshot() ([]byte, error) {
	ctx, cancel := context.WithTimeout(t.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.CaptureScreenshot())
}

// Computed returns the CPU time that the page's main thread has used since the tab was opened.
func (t *Tab) Computed() (time.Duration, error) {
	m, err := chromedp.Call(t.ctx, performance.GetMetrics, cdp.Empty{})
	if err != nil {
		return 0, err
	}
	for _, metric := range m.Metrics {
		if metric.Name == "TaskDuration" {
			return time.Duration(metric.Value * float64(time.Second)), nil
		}
	}
	return 0, errors.New("the browser did not report the TaskDuration metric")
}
