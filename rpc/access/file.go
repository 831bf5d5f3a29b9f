package access

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// FileName is the name of the file in which a server stores its access control state across restarts. The file is in
// the data directory, and is not included in backups.
const FileName = "access.json"

// File is the access control state that a server stores in its data directory. See [FileName].
type File struct {
	// Secrets holds the ring's secrets. The first secret is the active one, which is used to sign and encrypt. The list
	// is empty if the server reads its secrets from a separate secret file.
	Secrets []Secret
	// Names identifies the secrets that the server last used. See [Secret.Name].
	Names []string
	// Replaced is the time at which the server last retired a secret and stopped accepting it. The time is in whole
	// seconds. It is zero if the server has never retired a secret.
	Replaced time.Time
	Revoked  []Revocation // revocations known to the server
	Listen   string       // the server's last listen address, as HOST:PORT
}

// file is a File as it is written.
type file struct {
	Secrets  []string     `json:"secrets,omitempty"`
	Names    []string     `json:"names"`
	Replaced time.Time    `json:"replaced,omitzero"`
	Revoked  []Revocation `json:"revoked,omitempty"`
	Listen   string       `json:"listen,omitempty"`
	Checksum string       `json:"checksum"` // CRC-32C of the file with this field empty
}

// Encode returns the file's contents as JSON with a checksum.
func (f *File) Encode() []byte {
	w := file{Names: f.Names, Replaced: f.Replaced, Revoked: f.Revoked, Listen: f.Listen}
	for _, s := range f.Secrets {
		w.Secrets = append(w.Secrets, s.Hex())
	}
	w.Checksum = fmt.Sprintf("%08x", crc32.Checksum(w.marshal(), crc32.MakeTable(crc32.Castagnoli)))
	return w.marshal()
}

func (w file) marshal() []byte {
	raw, err := json.MarshalIndent(w, "", "  ")
	if err != nil {
		panic(err) // nothing in it can fail
	}
	return append(raw, '\n')
}

// DecodeFile parses and verifies the output of Encode.
func DecodeFile(raw []byte) (f File, err error) {
	var w file
	if err := json.Unmarshal(raw, &w); err != nil {
		return File{}, damagedFile(errors.New("invalid JSON")) // the cause may quote a secret
	}
	f = File{Names: w.Names, Replaced: w.Replaced, Revoked: w.Revoked, Listen: w.Listen}
	if len(w.Secrets) > 0 {
		if f.Secrets, err = ParseSecrets(joinLines(w.Secrets)); err != nil {
			return File{}, damagedFile(err)
		}
	}
	if !bytes.Equal(f.Encode(), raw) {
		return File{}, damagedFile(errors.New("its checksum does not match"))
	}
	return f, nil
}

func joinLines(lines []string) (text []byte) {
	for _, line := range lines {
		text = append(append(text, line...), '\n')
	}
	return text
}

func damagedFile(err error) error {
	return fmt.Errorf("%s is corrupt (%w): remove it, then start the server with a join token or a secret file", FileName, err)
}

// ReadFile reads the access file in a server's data directory. The server may be running. If the file does not exist,
// ReadFile returns a zero File.
func ReadFile(dir string) (File, error) {
	raw, err := os.ReadFile(filepath.Join(dir, FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return File{}, nil
	}
	if err != nil {
		return File{}, err
	}
	return DecodeFile(raw)
}
