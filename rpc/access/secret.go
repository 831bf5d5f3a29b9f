package access

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Secret is a ring's shared secret. Anyone who has it can act as a server of the ring.
type Secret [32]byte

// NewSecret returns a random secret.
func NewSecret() (s Secret) {
	rand.Read(s[:]) // never fails
	return s
}

// ParseSecrets parses the contents of a secret file. Each line holds one secret as 64 hexadecimal digits. The first
// secret is the active one, which signs and encrypts. The other secrets are used only to verify and decrypt.
func ParseSecrets(text []byte) ([]Secret, error) {
	var secrets []Secret
	for i, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}
		var s Secret
		if n, err := hex.Decode(make([]byte, hex.DecodedLen(len(line))), line); err != nil || n != len(s) {
			return nil, fmt.Errorf("line %d must consist of 64 hexadecimal digits; to generate a secret, run: openssl rand -hex 32", i+1)
		}
		_, _ = hex.Decode(s[:], line) // it went well just now
		for _, other := range secrets {
			if s == other {
				return nil, fmt.Errorf("line %d repeats an earlier secret", i+1)
			}
		}
		secrets = append(secrets, s)
	}
	if len(secrets) == 0 {
		return nil, fmt.Errorf("the file contains no secret; to generate one, run: openssl rand -hex 32")
	}
	return secrets, nil
}

// Hex returns the secret as it appears in a secret file. To prevent accidental logging, the Secret type has no String
// method.
func (s Secret) Hex() string { return hex.EncodeToString(s[:]) }

// Format implements fmt.Formatter. It prints the result of [Secret.Name] instead of the secret itself.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = fmt.Fprintf(f, "secret %s", s.Name()) }

// Name returns 8 hexadecimal digits that identify the secret without revealing it.
func (s Secret) Name() string { return hex.EncodeToString(s.derive("chord name")[:4]) }

// ForNotes derives the cryptographic key that hides user data in notes. Notes are the records that a server keeps for
// its self-check, which verifies that the server's responses are consistent. A note contains hashes in place of the
// user's data, and the hashes are computed with this key.
func (s Secret) ForNotes() []byte { return s.derive("chord notes") }

// derive returns 32 bytes for one purpose.
func (s Secret) derive(purpose string) []byte {
	key, err := hkdf.Key(sha256.New, s[:], nil, purpose, 32)
	if err != nil {
		panic(err) // only for lengths that the hash does not give
	}
	return key
}
