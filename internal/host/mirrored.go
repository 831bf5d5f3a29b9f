package host

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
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

func (m mirrored) write(d *data, line []byte) error {
	if err := d.keep(m.name+mirrorSuffix, withChecksum(line)); err != nil {
		return err
	}
	return d.keep(m.name, fmt.Appendf(nil, "%s\n\n", line))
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
func (p *process) recallMirrored(m mirrored) ([]byte, error) {
	if p.data.dir == nil {
		return nil, nil
	}
	line, agree, err := m.read(p.cfg.Data)
	if err != nil || agree {
		return line, err
	}
	p.log.Info().Str("file", m.name).Msg("a file or its mirror is missing, outdated or corrupt; rewriting both")
	if err := m.write(p.data, line); err != nil { // a full disk must not keep the server from starting
		p.log.Error().Err(err).Msg("cannot write to the data directory")
	}
	return line, nil
}
