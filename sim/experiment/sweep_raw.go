package experiment

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// rawPattern matches the directories with the raw files of a sweep's runs.
const rawPattern = "raw/setting-*-seed-*"

// rawDir returns the directory for the raw files of a run, within the sweep's directory. Unlike the number of the
// point, the name stays the same when seeds are added.
func (s Sweep) rawDir(point int) string {
	return path.Join(path.Dir(rawPattern), fmt.Sprintf("setting-%d-seed-%d", point/s.seeds()+1, s.First+uint64(point%s.seeds())))
}

// copyRaw copies the raw files of the given runs from the directory of another sweep over the same grid.
func (s Sweep) copyRaw(to, from string, points ...int) error {
	if !s.Raw {
		return nil
	}
	for _, i := range points {
		dir := filepath.Join(to, s.rawDir(i))
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		if err := os.CopyFS(dir, os.DirFS(filepath.Join(from, s.rawDir(i)))); err != nil {
			return fmt.Errorf("copy %s from %s: %w", s.rawDir(i), from, err)
		}
	}
	return nil
}

// clearRaw removes the raw files of an earlier sweep.
func (d *Dir) clearRaw() error {
	dirs, err := fs.Glob(os.DirFS(d.Path), rawPattern)
	for _, dir := range dirs {
		if err := os.RemoveAll(filepath.Join(d.Path, dir)); err != nil {
			return err
		}
	}
	return err
}

func sameDir(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
