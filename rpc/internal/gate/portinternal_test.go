package gate

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/credentials"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/access"
)

// Servers can connect even when the port is full, and the number of concurrent handshakes is limited.
func TestFullPort(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		keys := access.NewKeys([]access.Secret{{1}})
		certificates := access.NewCertificates(keys, access.CertificateOptions{Ring: func() string { return "" }, Now: time.Now})
		token, err := keys.NewToken(access.Grant{Role: access.Operator, Name: "alice"}, time.Now(), 0)
		if err != nil {
			t.Fatal(err)
		}
		p := newPort("", access.NewGuard(certificates), 8, zerolog.Nop())
		connect := func(pass *access.Pass) error {
			here, there := net.Pipe()
			defer here.Close()
			go func() {
				creds := credentials.NewTLS(pass.TLS("h2"))
				if conn, _, err := creds.ClientHandshake(t.Context(), access.RingName, there); err == nil {
					_, _ = conn.Read(make([]byte, 1))
				}
				_ = there.Close()
			}()
			conn, _, err := p.ServerHandshake(here)
			if err == nil {
				_ = conn.Close()
			}
			return err
		}
		call := func() { // on an additional connection
			cc, err := p.limiter.enter(nil)
			if err != nil {
				t.Fatal(err)
			}
			cc.calls.Add(1)
		}
		for range 15 {
			call()
		}
		for range 2 { // a closed connection frees its slot
			if err := connect(token.Pass()); err != nil {
				t.Errorf("the last connection: %v", err)
			}
		}
		call()
		if err := connect(token.Pass()); !errors.Is(err, errTooManyConns) {
			t.Errorf("one more connection: %v", err)
		}
		if err := connect(certificates.Pass()); err != nil {
			t.Errorf("a process: %v", err)
		}

		refused := make(chan error, 2*maxHandshakes)
		for range maxHandshakes + 1 {
			here, there := net.Pipe()
			defer there.Close()
			go func() {
				_, _, err := p.ServerHandshake(here)
				refused <- err
			}()
		}
		synctest.Wait()
		if len(refused) != 1 || !errors.Is(<-refused, errTooManyHandshakes) {
			t.Errorf("%d of %d handshakes were refused", len(refused), maxHandshakes+1)
		}
		p.close()
	})
}
