package rawio

import "time"

// Input is what the kernel knows about the data that a TCP connection has received. It does not know when each byte
// arrived.
type Input struct {
	Bytes  int64         // since the connection was established, whether they have been read or not
	Newest time.Duration // the age of the last byte
	Oldest time.Duration // the age that the first byte has at most; valid only while nothing has been written
}
