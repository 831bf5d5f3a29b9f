package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A savedRing holds the data directories of three servers after a load.
type savedRing struct {
	Peak    float64 // writes per second during the load
	Program string  // the chordd that was loaded
	Port    int     // the directories contain the servers' addresses

	dir string
}

const manifestName = "load.json"

// saved returns the saved ring of a dataset, which it loads first if necessary.
func (o *options) saved(ctx context.Context, d dataset) (*savedRing, error) {
	s := &savedRing{dir: filepath.Join(o.dir, d.String())}
	manifest, err := os.ReadFile(filepath.Join(s.dir, manifestName))
	if errors.Is(err, fs.ErrNotExist) {
		err = s.load(ctx, o, d)
	} else if err == nil {
		err = json.Unmarshal(manifest, s)
	}
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", s.dir, err)
	}
	if s.Port != o.port {
		return nil, fmt.Errorf("the ring in %s needs -port %d", s.dir, s.Port)
	}
	return s, nil
}

func (s *savedRing) load(ctx context.Context, o *options, d dataset) error {
	ctx, c, err := newCluster(ctx, o, d, "load")
	if err != nil {
		return err
	}
	defer c.close()
	if err := c.startInSync(ctx, 0, 1, 2); err != nil {
		return err
	}
	c.avoid()
	c.clients.lap()
	if err := c.clients.load(ctx); err != nil {
		return err
	}
	s.Peak, s.Program, s.Port = c.clients.lap().rate(), o.chordd, o.port
	if err := c.verify(ctx); err != nil {
		return err
	}
	if err := c.awaitCompactions(ctx); err != nil {
		return err
	}
	c.killAll() // a graceful stop would save state that a crashed server lacks
	manifest, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.dir, manifestName), manifest, 0o644); err != nil {
		return err
	}
	return os.Rename(c.dir, s.dir)
}

// awaitCompactions waits until the set of tables stops changing, so that no trial pays for the load.
func (c *cluster) awaitCompactions(ctx context.Context) error {
	tables := func() []string {
		names, _ := fs.Glob(os.DirFS(c.dir), "*/records/*.sst") // the pattern is valid
		return names
	}
	return c.options.await(ctx, "compactions", func(ctx context.Context) error {
		before := tables()
		sleep(ctx, 2*time.Second)
		if !slices.Equal(before, tables()) {
			return errors.New("the tables keep changing")
		}
		return nil
	})
}

// copyTo copies the data directories. Tables never change, so they are linked instead.
func (s *savedRing) copyTo(dir string) error {
	return fs.WalkDir(os.DirFS(s.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		from, to := filepath.Join(s.dir, name), filepath.Join(dir, name)
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return os.MkdirAll(to, 0o700)
		case strings.HasSuffix(name, ".sst"):
			return errors.Join(os.Link(from, to), readFile(to))
		}
		return copyFile(from, to)
	})
}

// readFile brings a table into the page cache, where it was when the peak was measured.
func readFile(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(io.Discard, file)
	return err
}

// copyFile syncs the copy, so that the kernel does not write it during a measurement.
func copyFile(from, to string) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, src)
	return errors.Join(err, dst.Sync(), dst.Close())
}
