package frontend

import (
	"crypto/tls"
	"encoding/binary"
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

// redisNeedsTLS is the reply to a Redis client that sends plaintext to a TLS port.
func redisNeedsTLS([]byte) []byte {
	return []byte("-ERR this port requires TLS; connect with rediss:// or --tls and a token, or start chordd with --resp-password-file\r\n")
}

// memcachedNeedsTLS is the reply to a memcached client that sends plaintext to a TLS port, in the client's protocol.
func memcachedNeedsTLS(request []byte) []byte {
	const (
		why                      = "this port requires TLS"
		requestMagic, replyMagic = 0x80, 0x81
		authenticationError      = 0x20
	)
	if request[0] != requestMagic {
		return []byte("CLIENT_ERROR " + why + "\r\n")
	}
	var asked, reply [24]byte // headers
	copy(asked[:], request)
	reply[0], reply[1] = replyMagic, asked[1] // the opcode
	binary.BigEndian.PutUint16(reply[6:], authenticationError)
	binary.BigEndian.PutUint32(reply[8:], uint32(len(why)))
	copy(reply[12:16], asked[12:16]) // the opaque value, by which the client matches replies
	return append(reply[:], why...)
}
