package access

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
)

// Token is a bearer credential. It is signed with the ring's secret, so servers do not need to store it. Its text is
// "chordj1" followed by the lowercase base32 encoding of
//
//	issued (4 bytes) | expires (4; 0 for never) | fingerprint (16) | grant length (1) | grant | HMAC (16)
//
// The times are Unix seconds. The HMAC is the first half of an HMAC-SHA256 of the preceding bytes.
type Token struct {
	Made, Ends time.Time   // issue and expiry times; Ends is zero if the token never expires
	Ring       Fingerprint // identifies the issuing ring, so that the holder can verify its servers
	Grant      Grant
	text       string
}

const (
	tokenPrefix = "chordj1"
	tokenHead   = 4 + 4 + len(Fingerprint{}) + 1
	macSize     = sha256.Size / 2
	maxGrant    = 255
)

var tokenDigits = base32.StdEncoding.WithPadding(base32.NoPadding)

// Reasons why a token is invalid.
var (
	// ErrDamaged means that the token is incomplete or was modified. Copy it again.
	ErrDamaged = errors.New("the token is corrupt")
	// ErrShort means that the token is truncated. An error that matches ErrShort also matches ErrDamaged.
	ErrShort = errors.New("it is truncated")
	// ErrOver means that the token has expired. Create a new one with "chordd token".
	ErrOver = errors.New("the token expired")
	// ErrOtherRing means that the token was issued by another ring, or by this ring before its secret was replaced.
	ErrOtherRing = errors.New("the token belongs to another ring")
)

// newToken makes a token that ends after ttl, or never if that is 0.
func newToken(s Secret, a *authority, g Grant, now time.Time, ttl time.Duration) (Token, error) {
	if err := g.Check(); err != nil {
		return Token{}, err
	}
	grant := g.String()
	if len(grant) > maxGrant {
		return Token{}, fmt.Errorf("the permissions need %d characters, but a token holds at most %d: use fewer or shorter prefixes", len(grant), maxGrant)
	}
	t := Token{Made: now.Truncate(time.Second), Ring: a.fingerprint(), Grant: g}
	b := binary.BigEndian.AppendUint32(nil, uint32(t.Made.Unix()))
	if ttl == 0 {
		b = append(b, 0, 0, 0, 0)
	} else {
		t.Ends = now.Add(ttl).Truncate(time.Second)
		if t.Ends.Unix() > math.MaxUint32 {
			return Token{}, fmt.Errorf("a token's expiry date cannot be later than %s; choose a shorter lifetime, or a token that never expires", time.Unix(math.MaxUint32, 0).UTC().Format(time.DateOnly))
		}
		b = binary.BigEndian.AppendUint32(b, uint32(t.Ends.Unix()))
	}
	b = append(append(append(b, t.Ring[:]...), byte(len(grant))), grant...)
	t.text = tokenPrefix + strings.ToLower(tokenDigits.EncodeToString(append(b, macOf(s, b)...)))
	return t, nil
}

// IsToken reports whether text begins like a token. The token may still be invalid.
func IsToken(text string) bool { return strings.HasPrefix(strings.TrimSpace(text), tokenPrefix) }

// ParseToken decodes a token, ignoring spaces and line breaks. It does not verify the signature, because verification
// requires the ring's secret.
func ParseToken(text string) (Token, error) {
	t, _, err := parseToken(strings.Join(strings.Fields(text), ""))
	return t, err
}

// parseToken also returns the bytes that the text stands for.
func parseToken(text string) (t Token, b []byte, err error) {
	digits, ok := strings.CutPrefix(text, tokenPrefix)
	if !ok {
		return Token{}, nil, fmt.Errorf("%w: it does not begin with %s", ErrDamaged, tokenPrefix)
	}
	b, err = tokenDigits.DecodeString(strings.ToUpper(digits))
	switch {
	case err != nil:
	case len(b) < tokenHead:
		err = shortError(fmt.Sprintf("only %d characters", len(text)))
	case len(b) != tokenHead+int(b[tokenHead-1])+macSize:
		want := tokenHead + int(b[tokenHead-1]) + macSize
		err = fmt.Errorf("it has %d characters, but should have %d", len(text), len(tokenPrefix)+tokenDigits.EncodedLen(want))
		if len(b) < want {
			err = shortError(err.Error())
		}
	case strings.ToLower(tokenDigits.EncodeToString(b)) != digits: // upper case, line breaks, bits that mean nothing
		err = errors.New("it was modified")
	}
	if err != nil {
		return Token{}, nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	t = Token{Made: time.Unix(int64(binary.BigEndian.Uint32(b)), 0), Ring: Fingerprint(b[8:]), text: text}
	if ends := binary.BigEndian.Uint32(b[4:]); ends != 0 {
		t.Ends = time.Unix(int64(ends), 0)
	}
	if t.Grant, err = ParseGrant(string(b[tokenHead : len(b)-macSize])); err != nil {
		return Token{}, nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return t, b, nil
}

// shortError is an ErrShort in figures.
type shortError string

func (e shortError) Error() string      { return string(e) }
func (shortError) Is(target error) bool { return target == ErrShort }

// Text returns the token as it is sent to a server. To prevent accidental logging, the Token type has no String method.
func (t Token) Text() string { return t.text }

// Format implements fmt.Formatter. It prints the token's holder and permissions instead of the token itself.
func (t Token) Format(f fmt.State, _ rune) { _, _ = fmt.Fprintf(f, "token for %v", t.Grant) }

// over returns ErrOver if the time of the token is.
func (t *Token) over(now time.Time) error {
	if t.Ends.IsZero() || now.Before(t.Ends) {
		return nil
	}
	return fmt.Errorf(`%w %v ago: create a new one with "chordd token"`, ErrOver, now.Sub(t.Ends).Round(time.Second))
}

func macOf(s Secret, b []byte) []byte {
	mac := hmac.New(sha256.New, s.derive("chord token"))
	mac.Write(b)
	return mac.Sum(nil)[:macSize]
}
