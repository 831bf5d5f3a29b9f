package access

import (
	"errors"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/connlimit"
)

// Reasons for refusing a request.
var (
	// ErrLogin means that the request had no token or an invalid one. Log in again.
	ErrLogin = errors.New("not logged in")
	// ErrDenied means that the token lacks the required permission. Ask an operator for a token with that permission.
	ErrDenied = errors.New("not allowed")
)

// Refusal is the error with which a server rejects a client's request. The Text field is the message for the client.
type Refusal struct {
	Text string
	Err  error
}

// Error implements error.
func (r *Refusal) Error() string { return r.Text }

// Unwrap returns Err, which is the sentinel error that classifies the refusal, such as ErrLogin or ErrDenied.
func (r *Refusal) Unwrap() error { return r.Err }

// Guard authenticates the clients on all ports of a server and tracks their connections.
type Guard struct {
	certificates *Certificates

	mu          sync.Mutex
	revoked     []Revocation // one a name
	visits      map[*Visit]struct{}
	connections map[string]int    // visits by Grant.ID
	budget      *connlimit.Budget // may be nil

	saving sync.Mutex // orders changes of revoked
	save   func([]Revocation)
}

// NewGuard returns a Guard that accepts the certificates and tokens issued by the server's ring.
func NewGuard(c *Certificates) *Guard {
	return &Guard{certificates: c, visits: make(map[*Visit]struct{}), connections: make(map[string]int), save: func([]Revocation) {}}
}

// Certificates returns the server's certificates.
func (g *Guard) Certificates() *Certificates { return g.certificates }

// Keys returns the ring's keys.
func (g *Guard) Keys() *Keys { return g.certificates.keys }

// Ring returns the name of the ring.
func (g *Guard) Ring() string { return g.certificates.options.Ring() }

// Now returns the time against which token expiry is checked.
func (g *Guard) Now() time.Time { return g.certificates.options.Now() }

// Verify parses and validates a token. If the token is invalid, expired or revoked, the error wraps ErrLogin.
func (g *Guard) Verify(text string) (Token, error) {
	t, err := g.certificates.keys.Verify(text, g.Now())
	if err != nil {
		return Token{}, &Refusal{err.Error(), ErrLogin}
	}
	return t, g.Check(&t)
}

// VerifyClient is like [Guard.Verify], but also rejects tokens that are meant only for joining a server to the ring or
// for "chord login". Use it on ports where clients read and write keys.
func (g *Guard) VerifyClient(text string) (Token, error) {
	t, err := g.Verify(text)
	switch {
	case err != nil:
		return Token{}, err
	case t.Grant.Role == Process:
		return Token{}, &Refusal{"this token can only be used to join a server to the ring", ErrDenied}
	case t.Grant.Login:
		return Token{}, &Refusal{`this token works only with "chord login"; for a program, create a token with "chordd token --ttl"`, ErrDenied}
	}
	return t, nil
}

// Check returns an error if a previously verified token is no longer valid. The error is a *Refusal if the token has
// expired, and a *RevokedError if the token has been revoked.
func (g *Guard) Check(t *Token) error {
	if err := t.over(g.Now()); err != nil {
		return &Refusal{err.Error(), ErrLogin}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range g.revoked {
		if r.ends(t) {
			return &RevokedError{Who: t.Grant.Who(), At: r.Before}
		}
	}
	return nil
}
