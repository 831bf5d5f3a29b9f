package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/chordkv/chord/tools/browser"
)

// toThirdCrash steps through the replay until the third crash, which selects the node with the wrong pointer.
const toThirdCrash = `for (let crashes = 0, steps = 0; crashes < 3 && steps < 1000; steps++) {
	document.querySelector("#forward").click();
	if (document.querySelector('#events [aria-current="true"]').textContent.endsWith("crashes")) crashes++;
}; true`

// replay records the scenario "classroom", and takes the picture just after a crash.
func replay() error {
	root, err := browser.Root()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "screenshot-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	record := exec.Command("go", "run", "./cmd/chordsim", "run", "classroom", "--record", "--out", dir)
	record.Dir = root
	if out, err := record.CombinedOutput(); err != nil {
		return fmt.Errorf("record the run: %w\n%s", err, out)
	}
	tab, err := browser.Open(1340, 800)
	if err != nil {
		return err
	}
	defer tab.Close()
	if err := tab.Go("file://" + filepath.Join(dir, "replay.html")); err != nil {
		return err
	}
	if err := tab.Until(`document.querySelector("#clock").textContent`); err != nil {
		return err
	}
	if _, err := browser.Eval[bool](tab, toThirdCrash); err != nil {
		return err
	}
	shot, err := tab.Screenshot()
	if err != nil {
		return err
	}
	small, err := fewColors(shot)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(root, "docs/replay.png"), small, 0o644)
}
