package format

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/chordkv/chord/internal/cli"
)

// AppendOnlyFile reads a multi-part Redis append-only file as one input. Its directory holds a base, incremental parts
// with the commands since then, and a manifest that lists them in order.
type AppendOnlyFile struct {
	parts []*os.File
	at    int
}

// appendOnlyPart matches the name of a part or of a copy of one. It captures the name of the whole file and the kind.
var appendOnlyPart = regexp.MustCompile(`^(.+)\.\d+\.(base|incr)\.(?:aof|rdb)(?:\.\w+)?$`)

// OpenAppendOnly opens the whole append-only file, given its directory, its manifest or any part. It returns nil, nil
// if path is none of these.
func OpenAppendOnly(path string) (*AppendOnlyFile, error) {
	if err := checkRewrite(path); err != nil {
		return nil, err
	}
	manifest := path
	part := appendOnlyPart.FindStringSubmatch(filepath.Base(path))
	inside, _ := filepath.Glob(filepath.Join(path, "*.aof.manifest"))
	switch {
	case len(inside) == 1:
		manifest = inside[0]
	case part != nil:
		manifest = filepath.Join(filepath.Dir(path), part[1]+".manifest")
	case !strings.HasSuffix(path, ".aof.manifest"):
		return nil, nil
	}
	text, err := os.ReadFile(manifest)
	switch {
	case errors.Is(err, os.ErrNotExist) && part != nil && part[2] == "base":
		return nil, nil // which is whole in itself
	case errors.Is(err, os.ErrNotExist):
		return nil, cli.Usagef("import: %s is only an incremental part of an append-only file", path).
			WithHint("Import the whole appendonlydir directory that it came from.")
	case err != nil:
		return nil, fmt.Errorf("import: %w", err)
	}
	if err := checkRewrite(filepath.Dir(manifest)); err != nil {
		return nil, err
	}
	a := &AppendOnlyFile{}
	for line := range bytes.Lines(text) {
		words, err := splitRedisLine(bytes.TrimSpace(line))
		if err != nil || len(words) < 6 || string(words[0]) != "file" || string(words[4]) != "type" {
			err = cli.Usagef("import: %s is not a valid Redis append-only manifest: %q", manifest, line)
		} else if string(words[5]) != "h" { // which is history
			err = a.open(filepath.Join(filepath.Dir(manifest), filepath.Base(string(words[1]))))
		}
		if err != nil {
			a.Close()
			return nil, err
		}
	}
	return a, nil
}

// checkRewrite rejects a directory in which Redis is still writing the base after CONFIG SET appendonly yes. Until it
// has finished, the manifest is missing or lists the data of an earlier time.
func checkRewrite(dir string) error {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return nil // the caller reports a path that cannot be opened
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	for _, f := range files {
		if name := f.Name(); strings.HasPrefix(name, "temp-") && strings.HasSuffix(name, ".incr") {
			return cli.Usagef("import: the data in %s is incomplete or stale, because Redis has not finished rewriting its append-only file (the temporary file %s still exists)", dir, name).
				WithHint("Wait until INFO persistence shows aof_rewrite_in_progress:0, then retry. " +
					"If this directory is a copy, copy it again.")
		}
	}
	return nil
}

// open opens the next part.
func (a *AppendOnlyFile) open(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	a.parts = append(a.parts, f)
	return nil
}

// Read implements io.Reader.
func (a *AppendOnlyFile) Read(p []byte) (int, error) {
	for a.at < len(a.parts) {
		if n, err := a.parts[a.at].Read(p); n > 0 || !errors.Is(err, io.EOF) {
			return n, err
		}
		a.at++
	}
	return 0, io.EOF
}

// Seek implements io.Seeker, but supports only offset 0 from the start or the end.
func (a *AppendOnlyFile) Seek(_ int64, whence int) (at int64, err error) {
	a.at = 0
	for _, f := range a.parts {
		part, err := f.Seek(0, whence)
		if err != nil {
			return 0, err
		}
		at += part
	}
	return at, nil
}

// Close implements io.Closer.
func (a *AppendOnlyFile) Close() error {
	var all error
	for _, f := range a.parts {
		all = errors.Join(all, f.Close())
	}
	return all
}
