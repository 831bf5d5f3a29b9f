package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/kv"
)

// filesName is the file that lists all files of a backup with their sizes. The list reveals an incomplete copy of a
// backup. The sync mark alone cannot, because it may be among the missing files.
const filesName = "files.json"

// file is one entry of the list.
type file struct {
	Name  string `json:"name"` // relative to the backup's directory
	Bytes int64  `json:"bytes"`
}

// writeFileList writes the list of the files in a backup.
func writeFileList(backup string) error {
	var all []file
	err := filepath.WalkDir(backup, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		name, err := filepath.Rel(backup, path)
		all = append(all, file{filepath.ToSlash(name), info.Size()})
		return err
	})
	if err != nil {
		return err
	}
	raw, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(backup, filesName), append(raw, '\n'))
}

// checkFileList compares a backup with its file list, and describes each file that is missing or has the wrong size.
// The result listed is false if no list applies. That is the case if the backup has no list, or if a server has used
// the directory since the backup.
func checkFileList(dir string) (missing []string, listed bool, err error) {
	if _, err := os.Stat(filepath.Join(dir, recordsName, copiedName)); err != nil {
		if _, err := os.Stat(filepath.Join(dir, recordsName)); errors.Is(err, fs.ErrNotExist) {
			return []string{recordsName + " is missing"}, false, nil
		}
		return nil, false, nil
	}
	raw, err := os.ReadFile(filepath.Join(dir, filesName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if platform.IsIOError(err) {
		return nil, false, errlike.New(kv.ErrCorrupt, "%s is unreadable: %w", filesName, err)
	}
	if err != nil {
		return nil, false, fmt.Errorf("read %s: %w", filesName, err)
	}
	var all []file
	if err := json.Unmarshal(raw, &all); err != nil {
		return nil, false, errlike.New(kv.ErrCorrupt, "%s is corrupt: %w", filesName, err)
	}
	for _, f := range all {
		info, err := os.Stat(filepath.Join(dir, filepath.FromSlash(f.Name)))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, f.Name+" is missing")
		case err != nil:
			return nil, false, err
		case info.Size() != f.Bytes:
			missing = append(missing, fmt.Sprintf("%s has %d bytes, not %d", f.Name, info.Size(), f.Bytes))
		}
	}
	return missing, true, nil
}

// incompleteError returns the error for the problems that checkFileList has found, or nil if there are none.
func incompleteError(missing []string) error {
	const most = 5
	n := len(missing)
	if n == 0 {
		return nil
	}
	text := strings.Join(missing[:min(n, most)], ", ")
	if n > most {
		text += fmt.Sprintf(", and %d more", n-most)
	}
	return errlike.New(kv.ErrCorrupt, "the backup is incomplete (%s), or its %s is corrupt; copy it again, or use another backup", text, filesName)
}

// noIdentity returns the error for a directory without chord.json. It suggests the likely cause.
func noIdentity(dir string) error {
	if inside, _ := filepath.Glob(filepath.Join(dir, "*", identityName)); len(inside) > 0 {
		return fmt.Errorf("it is not a data directory itself, but contains data directories: specify one of them, such as %s", filepath.Dir(inside[0]))
	}
	if _, err := os.Stat(filepath.Join(dir, recordsName)); err == nil {
		return fmt.Errorf("the backup is incomplete because %s is missing; take or copy the backup again; %s", identityName, keepRecordsAdvice)
	}
	return fmt.Errorf("it contains no %s, so it is not a data directory", identityName)
}
