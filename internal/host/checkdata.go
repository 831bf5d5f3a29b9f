package host

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc/access"
)

// checkData reads the files whose damage keeps a server from starting. It runs before the first write to the data
// directory, so that a refusal changes nothing, however often a supervisor restarts the server.
func (c Config) checkData(dir *store.Dir) error {
	if _, _, err := dir.Founders(); err != nil {
		return err
	}
	if _, _, err := restoreFile.read(c.Data); err != nil {
		return withRestoreRemedy(err)
	}
	if _, err := os.ReadFile(filepath.Join(c.Data, restoredName)); platform.IsIOError(err) {
		return fmt.Errorf("%w; you can delete it, unless the ring that was backed up is still running; in that case, restore the backup again", err)
	}
	known, err := access.ReadFile(c.Data)
	if platform.IsIOError(err) {
		err = fmt.Errorf("%w; remove it, then start the server with a join token or a secret file", err)
	}
	if err != nil {
		return refused("%w; without %s, a lone server creates a new secret, and its clients need new tokens", err, access.FileName)
	}
	if err := c.checkSecretSource(known, dir); err != nil {
		return err
	}
	if err := c.checkAdoptedSettings(); err != nil {
		return err
	}
	if err := c.checkLoneStore(dir); err != nil {
		return err
	}
	err = dir.VerifyRecords()
	if errors.Is(err, node.ErrCorrupt) {
		return withRemedy(err, dir.RecordsPath())
	}
	return err
}
