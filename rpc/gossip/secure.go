package gossip

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/hashicorp/memberlist"

	"github.com/chordkv/chord/rpc/access"
)

// Memberlist can encrypt by itself, but tries one key after the other on each packet, sets the cipher up anew each
// time, and reads its list of keys while others change it. So the Listener does it: packets with the keys of
// access.Packets, behind the label, and streams by TLS.

// secure is what encrypts the gossip of a process.
type secure struct {
	packets      *access.Packets
	server, peer *tls.Config
}

// protocol tells the streams of gossip from other connections between processes, to which somebody in between could
// lead them.
const protocol = "chord-gossip"

func secureBy(c *access.Certificates) *secure {
	if c == nil {
		return nil
	}
	return &secure{c.Packets(), c.Server(protocol), c.Peer(protocol)}
}

var errPlain = errors.New("the peer did not authenticate itself as a server of this encrypted ring")

// seal encrypts a packet behind its label.
func (s *secure) seal(packet []byte) ([]byte, error) {
	text, label, err := memberlist.RemoveLabelHeaderFromPacket(packet)
	if err != nil {
		return nil, err
	}
	return memberlist.AddLabelHeaderToPacket(s.packets.Seal(nil, label, text), label)
}

// accepted returns the stream that somebody else has opened as soon as it is known that it is one of the ring.
func (s *secure) accepted(ctx context.Context, conn net.Conn) (net.Conn, error) {
	return known(ctx, tls.Server(conn, s.server))
}

// opened returns a stream that this process has opened, when the other side has shown that it is of the ring.
func (s *secure) opened(ctx context.Context, conn net.Conn) (net.Conn, error) {
	return known(ctx, tls.Client(conn, s.peer))
}

func known(ctx context.Context, conn *tls.Conn) (net.Conn, error) {
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", errPlain, err)
	}
	state := conn.ConnectionState()
	if _, member := access.ProcessOf(&state); !member || state.NegotiatedProtocol != protocol {
		return nil, errPlain
	}
	return conn, nil
}
