package access

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Secret is what makes a process one of the ring, and whoever else has it, too.
type Secret [32]byte

// NewSecret draws one.
func NewSecret() (s Secret) {
	rand.Read(s[:]) // never fails
	return s
}

// ParseSecrets reads a secret file: a secret a line, as 64 hexadecimal digits. The first is used, all are accepted.
func ParseSecrets(text []byte) ([]Secret, error) {
	var secrets []Secret
	for i, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		var s Secret
		if n, err := hex.Decode(make([]byte, hex.DecodedLen(len(line))), line); err != nil || n != len(s) {
			return nil, fmt.Errorf("line %d: want 64 hexadecimal digits, for example from: openssl rand -hex 32", i+1)
		}
		_, _ = hex.Decode(s[:], line) // it went well just now
		for _, other := range secrets {
			if s == other {
				return nil, fmt.Errorf("line %d: duplicate secret", i+1)
			}
		}
		secrets = append(secrets, s)
	}
	if len(secrets) == 0 {
		return nil, fmt.Errorf("no secret: want 64 hexadecimal digits, for example from: openssl rand -hex 32")
	}
	return secrets, nil
}

// Hex returns the secret itself, as a secret file has it. Secrets have no String, lest one ends in a log.
func (s Secret) Hex() string { return hex.EncodeToString(s[:]) }

// Format keeps a secret out of whatever prints values.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = fmt.Fprintf(f, "secret %s", s.Name()) }

// Name returns 8 hexadecimal digits that tell secrets apart and betray nothing.
func (s Secret) Name() string { return hex.EncodeToString(s.derive("chord name")[:4]) }

// ForNotes returns what keys and values are hashed with in notes that processes check each other by.
func (s Secret) ForNotes() []byte { return s.derive("chord notes") }

// derive returns 32 bytes for one purpose.
func (s Secret) derive(purpose string) []byte {
	key, err := hkdf.Key(sha256.New, s[:], nil, purpose, 32)
	if err != nil {
		panic(err) // only for lengths that the hash does not give
	}
	return key
}
