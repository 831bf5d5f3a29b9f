package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/snapshot"
)

// The files of "chord snapshot save --keep" are named after their time and their ring. Each ring prunes only its own,
// because the empty ring that replaces a lost one would otherwise delete the snapshots that it is waiting for.
var keptSnapshot = regexp.MustCompile(`^chord-\d{8}T\d{6}\.\d{3}Z-([0-9a-f]{8})\.snapshot$`)

func keptSnapshotName(h snapshot.Header) string {
	return fmt.Sprintf("chord-%s-%.8s.snapshot", h.Time.UTC().Format("20060102T150405.000Z"), h.Cluster)
}

func isDirectory(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// keptSnapshots returns the paths of each ring's snapshots in a directory, from the oldest to the newest.
func keptSnapshots(dir string) (map[string][]string, error) {
	entries, err := os.ReadDir(dir)
	byRing := make(map[string][]string)
	for _, e := range entries {
		if m := keptSnapshot.FindStringSubmatch(e.Name()); m != nil && e.Type().IsRegular() {
			byRing[m[1]] = append(byRing[m[1]], filepath.Join(dir, e.Name()))
		}
	}
	return byRing, err
}

// newestSnapshot chooses the file to restore. A scheduled job may already have saved the empty ring that waits for this
// restore, so such a ring does not make the choice ambiguous.
func (a *app) newestSnapshot(dir string) (string, error) {
	byRing, err := keptSnapshots(dir)
	if err != nil {
		return "", err
	}
	var newest, withKeys []string
	for _, paths := range byRing {
		newest = append(newest, paths[len(paths)-1])
		if len(byRing) > 1 && slices.ContainsFunc(paths, mayHaveKeys) {
			withKeys = append(withKeys, paths[len(paths)-1])
		}
	}
	if len(withKeys) == 1 {
		a.Note("Ignoring the snapshots of %s.", cli.Plural(int64(len(byRing)-1), "empty ring"))
		return withKeys[0], nil
	}
	slices.Sort(newest)
	switch len(newest) {
	case 0:
		return "", cli.Usagef(`the directory %s has no file of "chord snapshot save --keep"`, dir).WithHint("Name the snapshot's file.")
	case 1:
		return newest[0], nil
	}
	return "", cli.Usagef("the directory %s has snapshots of %d rings", dir, len(newest)).
		WithHint("Name a file. These are the newest of each ring: %s", strings.Join(newest, " "))
}

// mayHaveKeys returns false only for an intact snapshot without keys.
func mayHaveKeys(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return true
	}
	defer f.Close()
	r, err := snapshot.NewReader(f)
	for err == nil && r.Totals().Keys == 0 {
		_, err = r.Next()
	}
	return err != io.EOF || r.Totals().Keys > 0
}

// pruneSnapshots leaves keep snapshots of the ring that has just been saved. The new one always stays, even if a wrong
// clock has given others a later time.
func pruneSnapshots(saved string, keep int) error {
	byRing, err := keptSnapshots(filepath.Dir(saved))
	for _, paths := range byRing {
		if i := slices.Index(paths, saved); i >= 0 {
			excess := max(0, len(paths)-keep)
			for _, path := range slices.Delete(paths, i, i+1)[:excess] {
				err = errors.Join(err, os.Remove(path))
			}
		}
	}
	return err
}
