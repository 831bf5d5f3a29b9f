package main

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/chordkv/chord/tools/browser"
)

// picture is the path of the screenshot, relative to the repository root.
const picture = "docs/dashboard.png"

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 0 || strings.HasPrefix(args[0], "--"):
		err = dashboard(args)
	case slices.Equal(args, []string{"replay"}):
		err = replay()
	default:
		err = fmt.Errorf("unknown arguments %q; pass \"replay\", or flags for chordd", args)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "screenshot:", err)
		os.Exit(1)
	}
}

// dashboard takes the picture of the dashboard. It passes the flags to chordd.
func dashboard(flags []string) error {
	root, err := browser.Root()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "screenshot-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program, err := browser.Build(dir)
	if err != nil {
		return err
	}
	tab, err := browser.Open(1240, 830) // before the ring, because a starting browser would slow the servers down
	if err != nil {
		return err
	}
	defer tab.Close()
	if err := tab.Prefer("prefers-reduced-motion", "reduce"); err != nil { // animations also take CPU time from them
		return err
	}
	ring, err := browser.Start(program, append([]string{"--dev-servers", "4"}, flags...)...)
	if err != nil {
		return err
	}
	defer ring.Stop()
	if err := tab.Go(ring.Page); err != nil {
		return err
	}
	if err := tab.Until(`document.querySelector(".verdict.ok")`); err != nil {
		return err
	}
	load := exec.Command(filepath.Join(dir, "chord"), "bench", "mixed", "--server", ring.Listen,
		"--keys", "500", "--rate", "20", "--duration", "5m")
	load.Stderr = os.Stderr
	if err := load.Start(); err != nil {
		return err
	}
	defer func() {
		_ = load.Process.Kill() // it may have exited already
		_ = load.Wait()
	}()
	shot, err := afterJoin(tab)
	if err != nil {
		return err
	}
	small, err := fewColors(shot)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(root, picture), small, 0o644)
}

// afterJoin adds a fifth server with a click, and takes the screenshot when the ring is healthy again.
func afterJoin(tab *browser.Tab) ([]byte, error) {
	const chartTime = 30 * time.Second // fills the charts, before and after the join
	time.Sleep(chartTime)
	if err := tab.Do(chromedp.Click(chromedp.CSS(`p.chosen .start`))); err != nil {
		return nil, err
	}
	time.Sleep(chartTime)
	const healthy = `document.querySelector(".verdict.ok") && document.querySelectorAll(".disc.alive").length === 5 &&
		!document.querySelector(".todo li, .unsettled")`
	if err := tab.Until(healthy); err != nil {
		return nil, err
	}
	return tab.Screenshot()
}

// fewColors shrinks a PNG to about a third of its size by keeping only the 256 most common, visibly distinct colors.
func fewColors(file []byte) ([]byte, error) {
	full, err := png.Decode(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	seen := map[color.RGBA]int{}
	for y := range full.Bounds().Dy() {
		for x := range full.Bounds().Dx() {
			seen[color.RGBAModel.Convert(full.At(x, y)).(color.RGBA)]++
		}
	}
	var few color.Palette
	for _, c := range slices.SortedFunc(maps.Keys(seen), func(a, b color.RGBA) int { return cmp.Compare(seen[b], seen[a]) }) {
		if len(few) < 256 && !slices.ContainsFunc(few, func(other color.Color) bool { return alike(c, other.(color.RGBA)) }) {
			few = append(few, c)
		}
	}
	small := image.NewPaletted(full.Bounds(), few)
	draw.Draw(small, small.Bounds(), full, image.Point{}, draw.Src)
	var out bytes.Buffer
	err = (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small)
	return out.Bytes(), err
}

func alike(a, b color.RGBA) bool {
	distance := 0
	for _, d := range [...]int{int(a.R) - int(b.R), int(a.G) - int(b.G), int(a.B) - int(b.B)} {
		distance += max(d, -d)
	}
	return distance < 14
}
