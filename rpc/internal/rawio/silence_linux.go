package rawio

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Silence returns how long the peer of a TCP socket has sent nothing, and whether it has reset the connection. The
// silence is 0 if the connection is open and the peer owes no acknowledgment. For other sockets, Silence returns zeros.
func Silence(socket syscall.RawConn) (silence time.Duration, reset bool) {
	var info *unix.TCPInfo
	var err error
	closed := socket.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	switch {
	case closed != nil, err != nil:
		return 0, false
	case info.State == unix.BPF_TCP_CLOSE:
		reset = true
	case info.Snd_wnd < info.Snd_mss: // a peer whose buffer is full is only probed, at ever longer intervals
		return 0, false
	case info.Unacked == 0 && info.Notsent_bytes == 0:
		return 0, false
	}
	return time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond, reset
}
