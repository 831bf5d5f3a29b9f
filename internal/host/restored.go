package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A backup contains the addresses of the ring that it was taken from. If that ring is still running, a restored server
// that contacts it takes the place of its original at the original's next restart. A restored server that has --join
// therefore ignores those addresses. It needs them only to tell whether all backups are present.

const (
	// copiedName is the file with which package store marks a backup's records. Opening the store removes it.
	copiedName = "copied"
	// restoredName is the file that marks a restored data directory until its server has entered a ring. It lists the
	// servers with which this one has agreed to re-create the ring.
	restoredName = "restored"
)

// recallRestore finds out whether the server was restored, and has not entered a ring since. The store must not be open
// yet.
func (d *data) recallRestore(cfg *Config) error {
	_, err := os.Stat(filepath.Join(d.dir.RecordsPath(), copiedName))
	if err == nil {
		err = d.keep(restoredName, nil)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text, err := os.ReadFile(filepath.Join(cfg.Data, restoredName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if len(cfg.Join) > 0 {
		d.restoredWith.Store(new(strings.Fields(string(text))))
	}
	return err
}

// AvoidsOldRing tells the node.Joiner not to contact the addresses in node.Legacy.Peers.
func (m *member) AvoidsOldRing() bool { return m.data.restoredWith.Load() != nil }

// noteFounders implements node.Legacy.Note.
func (m *member) noteFounders(addrs []string) error {
	if !m.AvoidsOldRing() {
		return m.writePeers(addrs)
	}
	m.data.restoredWith.Store(&addrs)
	return m.data.keep(restoredName, []byte(strings.Join(addrs, "\n")))
}

// endRestore replaces the addresses from a backup, when the server enters a ring.
func (m *member) endRestore() error {
	if founders := m.data.restoredWith.Load(); founders != nil {
		if err := m.writePeers(*founders); err != nil {
			return err
		}
		m.data.restoredWith.Store(nil)
	}
	if err := os.Remove(filepath.Join(m.cfg.Data, restoredName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
