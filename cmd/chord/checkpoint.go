package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/rpc"
)

// importCheckpoint says what of a file has been imported: every entry up to number Line that is not in Redo is
// acknowledged (or was skipped).
type importCheckpoint struct {
	Input        fingerprint `json:"input"`
	Format       format.Name `json:"format"`
	Line         int64       `json:"line"`
	Offset       int64       `json:"offset"` // noOffset
	Redo         []lineRef   `json:"redo"`   // entries among them that are not acknowledged: under way or failed
	Acknowledged int64       `json:"acknowledged"`
	Cluster      string      `json:"cluster,omitempty"` // that has them; not known of an earlier version
	Numbering    int         `json:"numbering"`         // of the entries of Redis' files, which earlier versions counted or took in another way

	relocation
}

const numbering = 2

// lineRef is an entry of a file.
type lineRef struct {
	Line   int64 `json:"line"`
	Offset int64 `json:"offset"` // noOffset
}

// noOffset stands where the first version had the byte to go on from. It fails to go there, and so does not misread the
// numbers of entries that are no lines.
const noOffset = -1

// fingerprint recognizes a file, so that an import is not resumed with another one.
type fingerprint struct {
	Size int64  `json:"size"` // -1 if it is no regular file
	Head string `json:"head"` // SHA-256 of the first bytes
}

// fingerprintBytes is how much of a file the fingerprint covers.
const fingerprintBytes = 64 << 10

// takeFingerprint leaves the file at its beginning.
func takeFingerprint(f io.ReadSeeker) (fingerprint, error) {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return fingerprint{}, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return fingerprint{}, err
	}
	h := sha256.New()
	if _, err := io.CopyN(h, f, fingerprintBytes); err != nil && !errors.Is(err, io.EOF) {
		return fingerprint{}, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return fingerprint{}, err
	}
	return fingerprint{Size: size, Head: hex.EncodeToString(h.Sum(nil))}, nil
}

// saveCheckpoint replaces the file in one step, so that a kill leaves the old or the new one.
func saveCheckpoint(path string, checkpoint any) error {
	data, err := json.Marshal(checkpoint)
	if err != nil {
		return err
	}
	if err := outfile.WriteFile(path, append(data, '\n')); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	return nil
}

// loadCheckpoint reads what saveCheckpoint wrote.
func loadCheckpoint(path string, checkpoint any) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return cli.Usagef("nothing to resume: checkpoint %s does not exist", path).WithHint("Omit --resume to start from the beginning.")
	}
	if err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	if err := json.Unmarshal(data, checkpoint); err != nil {
		return cli.Usagef("the checkpoint file %s is invalid: %v", path, err).WithHint("Delete the checkpoint file and start from the beginning.")
	}
	return nil
}

// checkCluster refuses to go on with another ring than the one that a command has begun with: what it has done is not
// there.
func checkCluster(path, begun string, hello rpc.Hello) error {
	if now := hello.Cluster.String(); begun != "" && begun != now {
		return cli.Usagef("checkpoint %s belongs to a different ring: the checkpoint has cluster ID %s, but the server has cluster ID %s", path, begun, now).
			WithHint("Point --server at the original ring, or omit --resume to start from the beginning.")
	}
	return nil
}

// removeCheckpoint is for the end of a command that has nothing left to resume.
func removeCheckpoint(path string) error {
	if err := outfile.Remove(path); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	return nil
}

// saveEvery is how much work a kill makes an import repeat.
const saveEvery = time.Second

// saver writes the checkpoint of an import from time to time.
type saver struct {
	path string
	im   *importer
	quit chan struct{}
	done chan struct{}
	err  error // of the last attempt
}

// startSaver saves nothing if path is empty.
func startSaver(path string, im *importer) *saver {
	s := &saver{path: path, im: im, quit: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		tick := time.NewTicker(saveEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				s.save()
			case <-s.quit:
				return
			}
		}
	}()
	return s
}

func (s *saver) save() {
	if s.path != "" {
		s.err = saveCheckpoint(s.path, s.im.checkpoint())
	}
}

// stop writes the last checkpoint, or removes it if nothing is left to resume.
func (s *saver) stop(complete bool) error {
	close(s.quit)
	<-s.done
	if complete && s.path != "" {
		return removeCheckpoint(s.path)
	}
	s.save()
	return s.err
}
