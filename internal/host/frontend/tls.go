package frontend

import (
	"crypto/tls"
	"net"

	"github.com/chordkv/chord/rpc/door"
)

// TLS is tls.NewListener with the connections of [door.TLS].
func TLS(l net.Listener, config *tls.Config) net.Listener { return tlsListener{l, config} }

type tlsListener struct {
	net.Listener
	config *tls.Config
}

// Accept implements net.Listener.
func (l tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return door.TLS(c, l.config), nil
}
