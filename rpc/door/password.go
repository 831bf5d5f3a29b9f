package door

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"net"

	"github.com/chordkv/chord/rpc/access"
)

// Password is a password that Redis clients may use instead of a token. It holds only a hash.
type Password [sha256.Size]byte

// NewPassword returns the Password that matches the given text.
func NewPassword(text string) *Password {
	p := Password(sha256.Sum256([]byte(text)))
	return &p
}

// matches compares hashes, so that the time it takes reveals neither the password's contents nor its length.
func (p *Password) matches(text string) bool {
	return subtle.ConstantTimeCompare(p[:], NewPassword(text)[:]) == 1
}

// ErrWrongPassword means that the user name or the password is wrong.
var ErrWrongPassword = errors.New("wrong user name or password")

var errExposedToken = &access.Refusal{Text: "tokens from other machines are accepted only over TLS", Err: access.ErrLogin}

// passwordGrant is what the password permits. It has no name, which distinguishes it from the grant of any token.
var passwordGrant = access.Grant{Role: access.Client, All: access.WriteAll}

// RedisVisitor is like [Keys.Visitor], but the client may also log in with Keys.Password.
func (k *Keys) RedisVisitor(c net.Conn) *Visitor { return newVisitor(k.Guard, k.Password, c) }

// loginWithPassword implements Login for a Visitor that has a password. It reports false if the client has sent a
// token, which the caller must verify.
func (v *Visitor) loginWithPassword(name, text string) (decided bool, err error) {
	switch matches := v.password.matches(text); {
	case matches && name == AnyName:
		v.Leave()
		v.visit = &access.Visit{Token: access.Token{Grant: passwordGrant}}
		return true, nil
	case matches || v.guard == nil || !access.IsToken(text):
		return true, ErrWrongPassword
	case exposed(v.conn):
		return true, errExposedToken
	}
	return false, nil
}

// exposed reports whether a connection crosses the network unencrypted.
func exposed(c net.Conn) bool {
	if served, ok := c.(*conn); ok {
		c = served.Conn
	}
	_, encrypted := c.(*tls.Conn)
	remote, ok := c.RemoteAddr().(*net.TCPAddr)
	return !encrypted && ok && !remote.IP.IsLoopback()
}
