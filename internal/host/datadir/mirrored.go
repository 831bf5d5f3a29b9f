package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/chordkv/chord/internal/contract/restoring"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// Some files of the data directory must neither change nor vanish unnoticed, because the server passes their content on
// to the ring. Their released formats have no checksum, so each has a mirror: a second file with a checksum, which is
// written first.
//
// An earlier release updates only the file itself. To tell that from corruption, this release ends the file with an
// empty line, which earlier releases ignore and never write. The mirror overrides any file except a valid one without
// that line.
const mirrorSuffix = ".mirror"

// mirrored is such a file. Its content is one line.
type mirrored struct {
	name     string
	validate func(line []byte) error
}

func withChecksum(line []byte) []byte {
	return fmt.Appendf(nil, "%s\n%08x\n", line, crc32.ChecksumIEEE(line))
}

func (m mirrored) write(d *Dir, line []byte) error {
	if err := d.Keep(m.name+mirrorSuffix, withChecksum(line)); err != nil {
		return err
	}
	return d.Keep(m.name, fmt.Appendf(nil, "%s\n\n", line))
}

// read returns the content, which is nil if it was never written. It also reports whether the two files agree.
func (m mirrored) read(dir string) (line []byte, agree bool, err error) {
	path := filepath.Join(dir, m.name)
	line, marked, err := m.readFile(path)
	mirror, mirrorErr := readChecksummed(path + mirrorSuffix)
	switch {
	case err == nil && (!marked || mirrorErr != nil):
		return line, false, nil
	case mirrorErr == nil:
		return mirror, bytes.Equal(line, mirror), nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, false, err
	case !errors.Is(mirrorErr, fs.ErrNotExist):
		return nil, false, mirrorErr
	}
	return nil, true, nil
}

func (m mirrored) readFile(path string) (line []byte, marked bool, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, false, err
	}
	line = bytes.TrimSpace(text)
	if err := m.validate(line); err != nil {
		return nil, false, fmt.Errorf("read %s: %w", path, err)
	}
	return line, bytes.HasSuffix(text, []byte("\n\n")), nil
}

// readChecksummed returns the line of a file that withChecksum has encoded.
func readChecksummed(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if !bytes.Equal(text, withChecksum(line)) {
		return nil, fmt.Errorf("read %s: its checksum does not match", path)
	}
	return line, nil
}

// recallMirrored returns the content of a file, or nil if there is none. It repairs the file or its mirror if necessary.
func (d *Dir) recallMirrored(m mirrored) ([]byte, error) {
	if d.dir == nil {
		return nil, nil
	}
	line, agree, err := m.read(d.path)
	if err != nil || agree {
		return line, err
	}
	d.log.Info().Str("file", m.name).Msg("a file or its mirror is missing, outdated or corrupt; rewriting both")
	if err := m.write(d, line); err != nil { // a full disk must not keep the server from starting
		d.log.Error().Err(err).Msg("cannot write to the data directory")
	}
	return line, nil
}

// LossesName is the file in the data directory that holds the record of package losses.
const LossesName = "losses.json"

var lossesFile = mirrored{LossesName, func(line []byte) error {
	_, err := parseLosses(line)
	return err
}}

func parseLosses(line []byte) (*chordv1.LossRecord, error) {
	saved := new(chordv1.LossRecord)
	return saved, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(line, saved)
}

// Losses returns the saved record of past losses, or nil if there is none.
func (d *Dir) Losses() (*chordv1.LossRecord, error) {
	line, err := d.recallMirrored(lossesFile)
	if line == nil {
		return nil, err
	}
	saved, err := parseLosses(line)
	if cluster, _ := d.dir.Cluster(); !bytes.Equal(saved.GetCluster(), cluster[:]) { // the server has started over
		return nil, err
	}
	return saved, err
}

// SaveLosses saves the record of the past losses of a ring.
func (d *Dir) SaveLosses(cluster rpc.ClusterID, r *chordv1.LossRecord) error {
	text, err := protojson.Marshal(&chordv1.LossRecord{
		Open: r.GetOpen(), Acknowledged: r.GetAcknowledged(), Confirmations: r.GetConfirmations(), Partners: r.GetPartners(), Cluster: cluster[:],
	})
	if err != nil {
		return err
	}
	return lossesFile.write(d, text)
}

// restoreName is the file in the data directory that holds a cluster ID and that ring's restoring.State. Only a ring
// that has seen "chord snapshot restore" has it.
const restoreName = "restore-state"

var restoreFile = mirrored{restoreName, func(line []byte) error {
	_, _, err := parseRestore(line)
	return err
}}

func parseRestore(line []byte) (cluster string, state restoring.State, err error) {
	cluster, rest, _ := strings.Cut(string(line), " ")
	state, err = restoring.Parse(rest)
	if err == nil && state.String() != rest {
		err = fmt.Errorf("%.40q is not the complete state of a restore", rest)
	}
	return cluster, state, err
}

func withRestoreRemedy(err error) error {
	return fmt.Errorf("%w; if the file is corrupt, you can delete it, unless the restore of a snapshot is unfinished, which then needs a new ring", err)
}

// Fence returns the fence of the server local, which saves its state here. A server that cannot read that state must not
// start, because its store may hold only a part of a snapshot.
func (d *Dir) Fence(local *rpc.Local) (fence *restoring.Fence, err error) {
	saved, err := d.savedRestore()
	if err != nil {
		return nil, withRestoreRemedy(err)
	}
	if saved.Stage() != restoring.Open {
		d.log.Warn().Msg(`the ring was being restored when this server stopped; clients are refused until "chord snapshot restore" or "chord import --bulk" has succeeded`)
	}
	fence = restoring.NewFence(saved, func(state restoring.State) error {
		cluster, _ := local.Cluster()
		if err := restoreFile.write(d, fmt.Appendf(nil, "%v %v", cluster, state)); err != nil {
			return fmt.Errorf("save the state of the restore: %w", err)
		}
		switch wasOpen, open := fence.Err() == nil, state.Stage() == restoring.Open; {
		case wasOpen && !open:
			d.log.Info().Msg("the ring is being restored from a snapshot; refusing clients")
		case open && !wasOpen:
			d.log.Info().Msg("the restore has ended; serving clients")
		}
		return nil
	})
	return fence, nil
}

func (d *Dir) savedRestore() (restoring.State, error) {
	line, err := d.recallMirrored(restoreFile)
	if line == nil {
		return restoring.State{}, err
	}
	of, state, err := parseRestore(line)
	if cluster, _ := d.dir.Cluster(); of != fmt.Sprintf("%x", cluster[:]) { // the server has started over
		return restoring.State{}, err
	}
	return state, err
}
