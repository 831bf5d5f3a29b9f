package frontend

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/rpc/door"
)

// TestPlaintextOnTLSPort checks that a client without TLS is told so in its own protocol, even if it has sent more than
// the server reads.
func TestPlaintextOnTLSPort(t *testing.T) {
	const (
		redis  = "-ERR this port requires TLS; connect with rediss:// or --tls and a token, or start chordd with --resp-password-file\r\n"
		opaque = "\x01\x02\x03\x04"
		cas    = "\x00\x00\x00\x00\x00\x00\x00\x00"
	)
	for name, tt := range map[string]struct{ setting, request, want string }{
		"Redis":          {Resp, "*1\r\n$4\r\nPING\r\n", redis},
		"short request":  {RespSingle, "x\n", redis},
		"long pipeline":  {RespSingle, strings.Repeat("PING\r\n", 2000), redis},
		"memcached text": {Memcached, "get k\r\n", "CLIENT_ERROR this port requires TLS\r\n"},
		"memcached binary": {
			Memcached, "\x80\x0b\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" + opaque + cas,
			"\x81\x0b\x00\x00\x00\x00\x00\x20\x00\x00\x00\x16" + opaque + cas + "this port requires TLS",
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			protocols := Protocols{Keys: door.NewKeys(nil), Registry: prometheus.NewRegistry()}
			server := door.NewServer(protocols.At(tt.setting))
			defer server.Stop(context.Background())
			go func() { _ = server.Serve(TLS(l, new(tls.Config))) }() // a failure shows as a missing reply
			c, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			if _, err := io.WriteString(c, tt.request); err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(c); string(got) != tt.want || err != nil {
				t.Errorf("got %q, %v, want %q", got, err, tt.want)
			}
		})
	}
}
