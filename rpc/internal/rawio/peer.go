package rawio

import "time"

// Peer is what the kernel knows about the other end of a TCP connection. The zero value says that nothing is wrong.
type Peer struct {
	Reset   bool          // it has reset the connection
	Behind  bool          // it has room for data that it has not acknowledged
	Silence time.Duration // since its last packet or, after a FIN, its last data; 0 unless Reset or Behind is set

	Written, Acked uint64 // bytes that have been written for it, and that it has acknowledged
}
