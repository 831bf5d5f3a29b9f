package door

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/chordkv/chord/rpc/access"
)

// remoteConn claims to come from another machine.
type remoteConn struct{ net.Conn }

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

// A listener that accepts plaintext for the sake of the password must not encourage sending tokens that way.
func TestTokensStillNeedTLS(t *testing.T) {
	secrets := access.NewKeys([]access.Secret{access.NewSecret()})
	token, err := secrets.NewToken(access.Grant{Role: access.Operator, Name: "alice"}, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	certificates := access.NewCertificates(secrets, access.CertificateOptions{Ring: func() string { return "" }, Now: time.Now})
	k := &Keys{Guard: access.NewGuard(certificates), Password: NewPassword("secret")}
	pipe, _ := net.Pipe()
	for nc, want := range map[net.Conn]error{remoteConn{pipe}: errExposedToken, tls.Server(remoteConn{pipe}, nil): nil} {
		v := k.RedisVisitor(&conn{socket: socket{Conn: nc}})
		if err := v.Login(AnyName, token.Text()); !errors.Is(err, want) {
			t.Errorf("%T: got %v, want %v", nc, err, want)
		}
		if err := v.Login(AnyName, "secret"); err != nil || v.Operates() {
			t.Errorf("%T with the password: %v, operator: %v", nc, err, v.Operates())
		}
		v.Leave()
	}
}
