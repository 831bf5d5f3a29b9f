package access

import (
	"errors"
	"sync"
	"time"
)

// Why somebody is refused.
var (
	// ErrLogin: no token was shown, or one that does not count. Log in, perhaps once more.
	ErrLogin = errors.New("not logged in")
	// ErrDenied: the token does not go that far. Ask an operator for one that does.
	ErrDenied = errors.New("not allowed")
)

// Refusal is an ErrLogin or ErrDenied, in words for who is refused.
type Refusal struct {
	Text string
	Err  error
}

// Error implements error.
func (r *Refusal) Error() string { return r.Text }

// Unwrap returns ErrLogin or ErrDenied.
func (r *Refusal) Unwrap() error { return r.Err }

// Guard decides who may come in at the ports of a process, and knows who is inside.
type Guard struct {
	certificates *Certificates

	mu          sync.Mutex
	revoked     []Revocation // one a name
	visits      map[*Visit]struct{}
	connections map[string]int // visits by Grant.ID

	saving sync.Mutex // orders changes of revoked
	save   func([]Revocation)
}

// NewGuard returns one that lets in whom the process's own ring has given a certificate or a token.
func NewGuard(c *Certificates) *Guard {
	return &Guard{certificates: c, visits: make(map[*Visit]struct{}), connections: make(map[string]int), save: func([]Revocation) {}}
}

// Certificates returns those of the process.
func (g *Guard) Certificates() *Certificates { return g.certificates }

// Keys returns those of the ring.
func (g *Guard) Keys() *Keys { return g.certificates.keys }

// Ring returns the name of the ring.
func (g *Guard) Ring() string { return g.certificates.options.Ring() }

// Now is the time by which tokens end.
func (g *Guard) Now() time.Time { return g.certificates.options.Now() }

// Verify reads a token that somebody shows. The error, an ErrLogin, says why it does not count.
func (g *Guard) Verify(text string) (Token, error) {
	t, err := g.certificates.keys.Verify(text, g.Now())
	if err != nil {
		return Token{}, &Refusal{err.Error(), ErrLogin}
	}
	return t, g.Check(&t)
}

// VerifyClient is Verify where keys are read and written. It refuses tokens that are good for one thing only: to let a
// process in, or to log in with.
func (g *Guard) VerifyClient(text string) (Token, error) {
	t, err := g.Verify(text)
	switch {
	case err != nil:
		return Token{}, err
	case t.Grant.Role == Process:
		return Token{}, &Refusal{"this token can only be used to join a server to the ring", ErrDenied}
	case t.Grant.Login:
		return Token{}, &Refusal{`this token is for "chord login" only; a program needs one created with --ttl`, ErrDenied}
	}
	return t, nil
}

// Check returns why a token that was read before does not count any more: a *Refusal when its time is over, and a
// *RevokedError.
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
