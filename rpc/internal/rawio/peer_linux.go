package rawio

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// PeerOf returns the state of a socket's peer. That is the zero Peer if the socket is nil, closed or not TCP.
func PeerOf(socket syscall.RawConn) Peer {
	info := tcpInfo(socket)
	if info == nil {
		return Peer{}
	}
	// A peer whose buffer is full is only probed, at ever longer intervals. Kernels before 5.4 report no window.
	hasRoom := info.Snd_wnd >= info.Snd_mss
	p := Peer{
		Reset: info.State == unix.BPF_TCP_CLOSE, Behind: hasRoom && (info.Unacked > 0 || info.Notsent_bytes > 0),
		Written: info.Bytes_sent - info.Bytes_retrans + uint64(info.Notsent_bytes), Acked: info.Bytes_acked,
	}
	switch {
	case p.Behind && info.State == unix.BPF_TCP_CLOSE_WAIT: // a FIN can arrive long after the client has closed its socket
		p.Silence = time.Duration(info.Last_data_recv) * time.Millisecond
	case p.Reset, p.Behind:
		p.Silence = time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	}
	return p
}

// InputOf describes what a socket has received. It reports false if the socket is nil, closed or not TCP.
func InputOf(socket syscall.RawConn) (in Input, known bool) {
	info := tcpInfo(socket)
	if info == nil {
		return Input{}, false
	}
	in = Input{
		Bytes:  int64(info.Bytes_received),
		Newest: time.Duration(info.Last_data_recv) * time.Millisecond,
		Oldest: time.Duration(info.Last_data_sent) * time.Millisecond, // which counts from the handshake at first
	}
	if info.State == unix.BPF_TCP_CLOSE_WAIT { // the FIN counts as a byte
		in.Bytes = max(in.Bytes-1, 0)
	}
	if info.Data_segs_in == 1 {
		in.Oldest = in.Newest
	}
	return in, true
}

// tcpInfo returns nil if the socket is nil, closed or not TCP.
func tcpInfo(socket syscall.RawConn) (info *unix.TCPInfo) {
	if socket == nil {
		return nil
	}
	var err error
	closed := socket.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if closed != nil || err != nil {
		return nil
	}
	return info
}
