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

// wrongRingFailure explains a diagnosis that addr does not belong to the context's ring, or cannot prove that it does.
// No request was sent there. It returns nil for any other diagnosis.
func (a *app) wrongRingFailure(addr string, found error) *cli.Failure {
	f := &cli.Failure{Exit: cli.ExitPermission, Attempted: []string{addr}, Err: found}
	var (
		other   *access.OtherRingError
		invalid x509.CertificateInvalidError
	)
	switch {
	case errors.Is(found, errPlaintext):
		f.Code, f.Message = "NO_TLS", fmt.Sprintf("%s does not use TLS, but %v requires it; nothing was sent", addr, a.identity)
		f.Hint = "If the ring is meant to be unencrypted, add --insecure."
		if a.command == "login" {
			f.Hint = "Give a server's --listen address (default port 7400)."
		}
		if a.globals.admin != "" {
			f.Hint = "On an encrypted ring, use --server instead of --admin."
		}
	case errors.As(found, &other) && other.Ring != "" && other.Ring == a.identity.Ring:
		since := "since you logged in"
		if !other.Replaced.IsZero() {
			since = "on " + access.Moment(other.Replaced)
		}
		f.Code, f.Message = codeLogin, fmt.Sprintf("the ring at %s has replaced its secret %s; log in again", addr, since)
	case errors.As(found, &other) && a.identity.Ring == "" && !other.Replaced.IsZero():
		f.Code, f.Message = codeLogin, fmt.Sprintf("%s belongs to %s, whose secret was replaced on %s. %v is older than the new secret or belongs to another ring, so you need a new token.",
			addr, ringText(other.Ring, "a ring"), access.Moment(other.Replaced), capitalize(a.identity.String()))
	case errors.As(found, &other):
		f.Code, f.Message = "WRONG_RING", fmt.Sprintf("%s belongs to %s, but %v belongs to %s; choose another context with --context, or log in",
			addr, ringText(other.Ring, "another ring"), a.identity, ringText(a.identity.Ring, "a different ring"))
	case errors.As(found, &invalid) && invalid.Reason == x509.Expired:
		f.Code, f.Message = "CERTIFICATE", fmt.Sprintf("the certificate of %s is valid from %s to %s, but this machine's date is %s. Check the clocks of this machine and the server.",
			addr, day(invalid.Cert.NotBefore), day(invalid.Cert.NotAfter), day(time.Now()))
	default:
		return nil
	}
	return f
}

// capitalize makes a phrase that starts with "the" fit the start of a sentence.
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
