package dash

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/rpc/access"
)

const (
	// linkFor is how long a link lets somebody in, once.
	linkFor = time.Minute
	// sessionFor is how long he stays then.
	sessionFor = 12 * time.Hour
	// maxPasses is how many links and sessions there are, so that a script that asks for links cannot fill the memory.
	maxPasses = 256
)

// logins know who may look at an encrypted ring: operators, who have proved themselves to get a link. Browsers keep the
// session, and send it with every request: a cookie would go to every port of the host.
type logins struct {
	mu     sync.Mutex
	passes map[[sha256.Size]byte]pass // by the hash of what is shown, so that the time of a look-up tells nothing
}

// pass lets somebody in.
type pass struct {
	session bool // else it is of a link
	ends    time.Time
	still   func() error // returns why who got the link may not look any more
}

// give makes a pass, and returns what is to be shown for it.
func (l *logins) give(p pass) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for hash, p := range l.passes {
		if now.After(p.ends) || p.still() != nil {
			delete(l.passes, hash)
		}
	}
	if len(l.passes) >= maxPasses {
		return "", &Problem{Status: http.StatusServiceUnavailable, Code: "CROWDED", Message: "too many login links and sessions are active", Retryable: true}
	}
	shown := rand.Text()
	if l.passes == nil {
		l.passes = map[[sha256.Size]byte]pass{}
	}
	l.passes[sha256.Sum256([]byte(shown))] = p
	return shown, nil
}

// find returns the pass that a request shows. That of a link is used up.
func (l *logins) find(r *http.Request, session bool) (pass, error) {
	shown, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	hash := sha256.Sum256([]byte(shown))
	l.mu.Lock()
	p, ok := l.passes[hash]
	if ok && !p.session {
		delete(l.passes, hash)
	}
	l.mu.Unlock()
	switch {
	case !ok || p.session != session || time.Now().After(p.ends):
		return pass{}, &Problem{
			Status: http.StatusUnauthorized, Code: "LOGIN", Message: "this ring is encrypted, so its dashboard requires an operator login",
			Hint: `Run "chord dashboard" and open the link that it prints. The link works once and expires after a minute.`,
		}
	default:
		return p, p.refusal()
	}
}

// refusal returns why a pass does not count any more.
func (p pass) refusal() error {
	err := p.still()
	if err == nil || errors.Is(err, access.ErrDenied) {
		return err
	}
	return &Problem{Status: http.StatusUnauthorized, Code: "LOGIN", Message: err.Error(), Hint: `Run "chord dashboard" again.`}
}

// Link returns a login token for a caller who has authenticated as an operator. The token works once, within a minute.
// The session that it opens ends as soon as still returns an error.
func (d *Dashboard) Link(still func() error) (string, error) {
	return d.logins.give(pass{ends: time.Now().Add(linkFor), still: still})
}

// login changes a link for a session.
func (d *Dashboard) login(w http.ResponseWriter, r *http.Request) error {
	if err := local(r); err != nil {
		return err
	}
	link, err := d.logins.find(r, false)
	if err != nil {
		return err
	}
	session, err := d.logins.give(pass{session: true, ends: time.Now().Add(sessionFor), still: link.still})
	if err != nil {
		return err
	}
	return writeJSON(w, map[string]string{"session": session})
}

// allow returns an error unless who makes a request may look at the ring.
func (d *Dashboard) allow(r *http.Request) error {
	if !d.o.Encrypted {
		return nil
	}
	if err := local(r); err != nil {
		return err
	}
	_, err := d.logins.find(r, true)
	return err
}

// local refuses callers on other machines: this listener speaks plaintext.
func local(r *http.Request) error {
	if from, err := netip.ParseAddrPort(r.RemoteAddr); err == nil && from.Addr().Unmap().IsLoopback() {
		return nil
	}
	return &Problem{
		Status: http.StatusForbidden, Code: "PERMISSION", Message: "the dashboard of an encrypted ring accepts only local connections, because it does not use TLS",
		Hint: `Connect through an SSH tunnel. "chord dashboard" prints the ssh -L command.`,
	}
}
