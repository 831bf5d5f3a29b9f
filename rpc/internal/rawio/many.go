package rawio

import "syscall"

// Output is data for one non-blocking socket.
type Output struct {
	Socket  syscall.RawConn // WriteMany skips the output if this is nil
	Bytes   []byte
	Written int // set by WriteMany
}

// WriteMany writes to several distinct sockets with fewer system calls than one for each. It never blocks.
//
// WriteMany is only a shortcut, and reports no errors. It may write part of an output or nothing, for example if the
// operating system lacks such a call. The caller writes the rest with [Write], and learns of any error there.
func WriteMany(outputs []Output) {
	writeMany(outputs)
}
