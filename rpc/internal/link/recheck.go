package link

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A stale DNS answer can connect a link to the wrong server. That server rejects the calls, but the connection stays
// healthy, so nothing would resolve the name again. Rejections therefore make the link check who answers.

// recheckInterval is the minimum time between two checks of a link.
const recheckInterval = time.Second

// wrongServerErrors are the errors with which a call fails if it reaches another server than the intended one.
var wrongServerErrors = []error{node.ErrNoNode, node.ErrAnother, node.ErrNotOwner, node.ErrWrongCluster, node.ErrUnreachable}

// Failed reports the error of a call, which may be nil. It calls Recheck if a wrong server may be the cause.
func (l *Link) Failed(err error) {
	if err != nil { // inlined, so that a successful call pays only for this test
		l.failed(err)
	}
}

func (l *Link) failed(err error) {
	if l.name != "" && slices.ContainsFunc(wrongServerErrors, func(e error) bool { return errors.Is(err, e) }) {
		l.Recheck()
	}
}

// Recheck finds out in the background whether the link's host name has led to the wrong server. If so, and if the name
// has other addresses by now, it closes the connections, so that the next call connects to those.
func (l *Link) Recheck() {
	if l.name == "" {
		return
	}
	if l.recheckInstead != nil {
		l.recheckInstead()
		return
	}
	idle := l.rechecking.CompareAndSwap(false, true)
	if !idle {
		return
	}
	go func() {
		l.recheck()
		time.AfterFunc(recheckInterval, func() { l.rechecking.Store(false) })
	}()
}

// RecheckWith makes Recheck call f instead. It is for a link whose connections another link opens and tracks, and must
// be called before the link is used.
func (l *Link) RecheckWith(f func()) { l.recheckInstead = f }

func (l *Link) recheck() {
	if !l.liveness.connected() {
		return // the next connection resolves the name anyway
	}
	ctx, cancel := context.WithTimeout(context.Background(), connectTimeout)
	defer cancel()
	var from peer.Peer
	hello, err := chordv1.NewRingServiceClient(l).Hello(ctx, greeting(), grpc.Peer(&from))
	switch status.Code(err) {
	case codes.OK, codes.FailedPrecondition, codes.Unauthenticated, codes.Unimplemented:
	default:
		return // the error does not tell who is there
	}
	// The right server keeps its connections whatever DNS says, because the next answer may be the stale one.
	var good []net.IPAddr
	if tcp, ok := from.Addr.(*net.TCPAddr); ok && hello.GetSelf().GetAddr() == l.addr {
		good = append(good, net.IPAddr{IP: tcp.IP})
	}
	if len(l.liveness.connsExcept(good)) == 0 {
		return
	}
	// A server that advertises another address need not be wrong, because the name may be an alias or a load balancer.
	current, err := network.Refresh(context.Background(), l.name)
	if err != nil {
		return
	}
	for _, conn := range l.liveness.connsExcept(append(good, current...)) {
		Reset(conn)
	}
}

// connsExcept returns the direct connections that lead to none of the given addresses.
func (p *liveness) connsExcept(ips []net.IPAddr) (conns []net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn := range p.open {
		tcp, direct := conn.RemoteAddr().(*net.TCPAddr)
		if direct && !slices.ContainsFunc(ips, func(ip net.IPAddr) bool { return ip.IP.Equal(tcp.IP) }) {
			conns = append(conns, conn)
		}
	}
	return conns
}
