package kube

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/chordkv/chord/internal/host/datadir"
)

// removedName is the file in the data directory that holds the UID of a pod that scaling down removes.
const removedName = "removed-pod"

// noteRemoved records that the server in dir is about to leave its ring because its pod is being removed.
func noteRemoved(dir, uid string) error {
	f, err := os.OpenFile(filepath.Join(dir, removedName), os.O_CREATE|os.O_WRONLY|os.O_TRUNC|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, uid)
	return errors.Join(err, f.Close())
}

// ReuseVolume prepares the data directory for the pod with the given UID. If an earlier pod's server left the ring
// because of scaling down, ReuseVolume empties the directory and returns true, so that a new server joins. A restarted
// container of the earlier pod has the same UID, and its server stays out of the ring. A server that did not finish
// leaving keeps its data.
func ReuseVolume(dir, uid string) (emptied bool, err error) {
	note := filepath.Join(dir, removedName)
	removed, err := os.ReadFile(note)
	if errors.Is(err, fs.ErrNotExist) || err == nil && strings.TrimSpace(string(removed)) == uid {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if emptied, err = datadir.EmptyIfLeft(dir, removedName); err != nil {
		return false, fmt.Errorf("empty the data directory of a server that has left the ring: %w", err)
	}
	return emptied, os.Remove(note)
}
