package format

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/cli"
)

// The directory of a multi-part Redis append-only file holds a base, incremental parts with the commands since then,
// and a manifest that lists them in order.

// appendOnlyPart matches the name of a part or of a copy of one. It captures the name of the whole file and the kind.
var appendOnlyPart = regexp.MustCompile(`^(.+)\.\d+\.(base|incr)\.(?:aof|rdb)(?:\.\w+)?$`)

// OpenAppendOnly opens the whole append-only file, given its directory, its manifest or any part. It returns nil, nil
// if path is none of these.
func OpenAppendOnly(path string) (*File, error) {
	if err := checkRewrite(path); err != nil {
		return nil, err
	}
	manifest := path
	part := appendOnlyPart.FindStringSubmatch(filepath.Base(path))
	inside := manifestsIn(path)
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
	names, err := parseManifest(text)
	if err != nil {
		return nil, cli.Usagef("import: %s is not a valid Redis append-only manifest: %v", manifest, err)
	}
	whole := &File{manifest: manifest, manifestText: text}
	for _, name := range names {
		f, err := os.Open(filepath.Join(filepath.Dir(manifest), filepath.Base(name)))
		if err == nil {
			err = whole.add(f)
		}
		if err != nil {
			whole.Close()
			return nil, fmt.Errorf("import: %w", err)
		}
	}
	return whole, nil
}

// manifestsIn returns the paths of the manifests in a directory. Their names depend on the setting appendfilename.
func manifestsIn(dir string) (paths []string) {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return nil // opening a named pipe would consume it
	}
	files, _ := os.ReadDir(dir) // checkRewrite has reported any error
	for _, f := range files {
		if name := f.Name(); strings.HasSuffix(name, ".manifest") && !strings.HasPrefix(name, "temp-") {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// parseManifest returns the names of the parts in the order in which Redis loads them. Each line of a manifest is a
// comment, or pairs of a name and a value in any order.
func parseManifest(text []byte) (names []string, err error) {
	for line := range bytes.Lines(text) {
		if line = bytes.TrimSpace(line); len(line) == 0 || line[0] == '#' {
			continue
		}
		words, err := splitRedisLine(line)
		fields := make(map[string]string)
		for ; len(words) > 1; words = words[2:] {
			fields[strings.ToLower(string(words[0]))] = string(words[1])
		}
		switch name, kind := fields["file"], fields["type"]; {
		case err != nil || name == "" || len(kind) != 1 || !strings.Contains("bih", kind):
			return nil, fmt.Errorf("%q", line)
		case kind == "b":
			names = slices.Insert(names, 0, name)
		case kind == "i": // the remaining type is history, which the base includes
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, errors.New("it lists no files")
	}
	return names, nil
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
