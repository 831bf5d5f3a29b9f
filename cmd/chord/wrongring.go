package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc/access"
)

// wrongRingFailure words what diagnose has found at an address that is not of the ring of the user's context, or cannot prove
// it: nil if it has found something else. Nothing was sent there.
func (a *app) wrongRingFailure(addr string, found error) *cli.Failure {
	f := &cli.Failure{Exit: cli.ExitPermission, Attempted: []string{addr}, Err: found}
	var (
		other   *access.OtherRingError
		invalid x509.CertificateInvalidError
	)
	switch {
	case errors.Is(found, errPlaintext):
		f.Code, f.Message = "NO_TLS", fmt.Sprintf("%s speaks no TLS, and %v demands it; nothing was sent.", addr, a.identity)
		f.Hint = "If the ring is plaintext on purpose, add --insecure."
		if a.command == "login" {
			f.Hint = "Name what a process of the ring listens on (--listen, default port 7400)."
		}
		if a.globals.admin != "" {
			f.Hint = "A process of an encrypted ring is operated at --server, not at --admin."
		}
	case errors.As(found, &other) && other.Ring != "" && other.Ring == a.identity.Ring:
		since := "than when you logged in"
		if !other.Replaced.IsZero() {
			since = "since " + access.Moment(other.Replaced)
		}
		f.Code, f.Message = codeLogin, fmt.Sprintf("%s has another secret %s: log in again", addr, since)
	case errors.As(found, &other) && a.identity.Ring == "" && !other.Replaced.IsZero():
		f.Code, f.Message = codeLogin, fmt.Sprintf("%s belongs to %s, which has another secret since %s. %v is older, or of another ring: it takes a new one.",
			addr, ringText(other.Ring, "a ring"), access.Moment(other.Replaced), capitalize(a.identity.String()))
	case errors.As(found, &other):
		f.Code, f.Message = "WRONG_RING", fmt.Sprintf("%s belongs to %s, %v to %s: choose another with --context, or log in.",
			addr, ringText(other.Ring, "another ring"), a.identity, ringText(a.identity.Ring, "another"))
	case errors.As(found, &invalid) && invalid.Reason == x509.Expired:
		f.Code, f.Message = "CERTIFICATE", fmt.Sprintf("%s has a certificate from %s to %s, and it is %s here. One of the two clocks is wrong.",
			addr, day(invalid.Cert.NotBefore), day(invalid.Cert.NotAfter), day(time.Now()))
	default:
		return nil
	}
	return f
}

// capitalize makes of the beginning of a sentence what it is.
func capitalize(text string) string {
	if rest, ok := strings.CutPrefix(text, "the "); ok {
		return "The " + rest
	}
	return text
}

func ringText(name, unknown string) string {
	if name == "" {
		return unknown
	}
	return "ring " + name
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }
