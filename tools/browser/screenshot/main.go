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
	"time"

	"github.com/chromedp/chromedp"

	"github.com/chordkv/chord/tools/browser"
)

// picture is the path of the screenshot, relative to the repository root.
const picture = "docs/dashboard.png"

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 0:
		err = run()
	case slices.Equal(args, []string{"replay"}):
		err = replay()
	default:
		err = fmt.Errorf("unknown arguments %q; the only argument is \"replay\"", args)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "screenshot:", err)
		os.Exit(1)
	}
}

func run() error {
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
	ring, err := browser.Start(program) // the default ports look familiar to readers
	if err != nil {
		return err
	}
	defer ring.Stop()
	load := exec.Command(filepath.Join(dir, "chord"), "bench", "mixed", "--server", ring.Listen, "--keys", "20000", "--rate", "400", "--duration", "3m")
	if err := load.Start(); err != nil {
		return err
	}
	defer func() {
		_ = load.Process.Kill() // it may have exited already
		_ = load.Wait()
	}()
	tab, err := browser.Open(1240, 830)
	if err != nil {
		return err
	}
	defer tab.Close()
	if err := tab.Go(ring.Page); err != nil {
		return err
	}
	time.Sleep(2 * time.Minute) // let the charts fill with data
	shot, err := afterKill(tab)
	if err != nil {
		return err
	}
	small, err := fewColors(shot)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(root, picture), small, 0o644)
}

// afterKill kills the third server with a click, and takes the screenshot while the others re-replicate its keys.
func afterKill(tab *browser.Tab) ([]byte, error) {
	err := tab.Do(chromedp.Click(chromedp.CSS(`.disc[aria-label*=":7420"]`)), chromedp.Click(chromedp.CSS(`p.chosen .danger`)))
	if err == nil {
		err = tab.Until(`document.querySelector(".disc.dead") && document.querySelector(".flow") && document.querySelector(".todo li")`)
	}
	if err != nil {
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
