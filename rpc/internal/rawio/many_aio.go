//go:build linux && !race

package rawio

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// io_submit(2) was made for asynchronous disk I/O. Given non-blocking sockets, it simply performs each write before it
// returns. Unlike io_uring, it is allowed by the default seccomp profiles of container runtimes.

const (
	// maxSubmitted limits the writes of one system call, for the same reason as maxCall.
	maxSubmitted = 32
	// maxSubmitters limits the process's share of fs.aio-max-nr, which applies to the whole machine.
	maxSubmitters = 8

	opWrite   = 1          // IOCB_CMD_PWRITE
	ringMagic = 0xa10a10a1 // AIO_RING_MAGIC
)

// controlBlock is the kernel's struct iocb.
type controlBlock struct {
	id             uint64
	_              uint64
	op, _          uint16
	fd             uint32
	address, bytes uint64
	_              [3]uint64
}

// completion is the kernel's struct io_event.
type completion struct {
	id, _     uint64
	result, _ int64 // the bytes written, or a negative error number
}

// completionRing is the kernel's struct aio_ring, which the completions follow. Its address identifies an AIO context.
// Reading it saves a call of io_getevents(2).
type completionRing struct {
	_, size         uint32
	head, tail      atomic.Uint32
	magic, _        uint32
	incompatible, _ uint32
}

// next removes and returns the oldest completion.
func (r *completionRing) next() completion {
	head := r.head.Load()
	for r.tail.Load() == head { // only if the kernel has postponed a write, which Linux does not do for sockets
		runtime.Gosched()
	}
	c := unsafe.Slice((*completion)(unsafe.Add(unsafe.Pointer(r), unsafe.Sizeof(*r))), r.size)[head]
	r.head.Store((head + 1) % r.size)
	return c
}

// submitter is an AIO context. It is created on first use, and lasts as long as the process.
type submitter struct {
	mu    sync.Mutex
	setUp sync.Once
	ring  *completionRing  // nil if the kernel has refused
	onFD  func(fd uintptr) // the method add

	// The state of one system call.
	outputs  [maxSubmitted]Output
	n, added int
	blocks   [maxSubmitted]controlBlock
	list     [maxSubmitted]*controlBlock
}

var submitters [maxSubmitters]submitter

func writeMany(outputs []Output) {
	for i := range submitters {
		s := &submitters[i]
		locked := s.mu.TryLock()
		if !locked {
			continue
		}
		s.setUp.Do(s.init)
		for s.ring != nil && len(outputs) > 0 {
			outputs = s.writeSome(outputs)
		}
		s.mu.Unlock()
		return
	}
}

func (s *submitter) init() {
	s.onFD = s.add
	_, _, errno := syscall.Syscall(unix.SYS_IO_SETUP, maxSubmitted, uintptr(unsafe.Pointer(&s.ring)), 0)
	if errno != 0 || s.ring.magic != ringMagic || s.ring.incompatible != 0 { // sandboxes may not emulate the ring
		s.ring = nil
	}
}

// writeSome writes as many outputs as fit in one system call, and returns the rest.
func (s *submitter) writeSome(outputs []Output) (rest []Output) {
	var positions [maxSubmitted]int
	s.n, s.added = 0, 0
	taken := 0
	for bytes := 0; taken < len(outputs) && s.n < maxSubmitted && bytes < maxCall; taken++ {
		if o := outputs[taken]; o.Socket != nil && len(o.Bytes) > 0 && len(o.Bytes) <= maxCall {
			s.outputs[s.n], positions[s.n] = o, taken
			s.n++
			bytes += len(o.Bytes)
		}
	}
	s.proceed()
	for i, at := range positions[:s.n] {
		outputs[at].Written = s.outputs[i].Written
	}
	clear(s.outputs[:s.n])
	return outputs[taken:]
}

// proceed adds the remaining outputs, and submits them. A descriptor is valid only during Control. Afterward, it could
// belong to another client, so the calls of Control must nest. A closed socket ends the list.
func (s *submitter) proceed() {
	if s.added < s.n {
		err := s.outputs[s.added].Socket.Control(s.onFD)
		if err == nil {
			return
		}
	}
	if s.added > 0 {
		s.submit()
	}
}

func (s *submitter) add(fd uintptr) {
	i, b := s.added, s.outputs[s.added].Bytes
	address := uintptr(unsafe.Pointer(unsafe.SliceData(b))) // s.outputs keeps b alive, and off the stack
	s.blocks[i] = controlBlock{id: uint64(i), op: opWrite, fd: uint32(fd), address: uint64(address), bytes: uint64(len(b))}
	s.list[i] = &s.blocks[i]
	s.added++
	s.proceed()
}

func (s *submitter) submit() {
	n, _, errno := syscall.RawSyscall(unix.SYS_IO_SUBMIT, uintptr(unsafe.Pointer(s.ring)), uintptr(s.added), uintptr(unsafe.Pointer(&s.list)))
	if errno != 0 {
		return
	}
	for range n {
		c := s.ring.next()
		s.outputs[c.id].Written = int(max(c.result, 0))
	}
}
