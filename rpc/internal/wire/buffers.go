package wire

import "google.golang.org/grpc/mem"

// Buffers is a pool for messages that are charged by their size. Its buffers are at most twice as large as requested,
// whereas gRPC's default pool uses 1 MiB for anything above 32 KiB.
var Buffers mem.BufferPool = tightPool{mem.NewTieredBufferPool(
	2<<10, 4<<10, 8<<10, 16<<10, 32<<10, 64<<10, 128<<10, 256<<10, 512<<10, maxPooled,
)}

// maxPooled is the size above which a buffer is allocated exactly, and left to the garbage collector.
const maxPooled = 1 << 20

type tightPool struct{ small mem.BufferPool }

func (p tightPool) Get(length int) *[]byte {
	if length > maxPooled {
		return new(make([]byte, length))
	}
	return p.small.Get(length)
}

func (p tightPool) Put(buf *[]byte) {
	if cap(*buf) <= maxPooled {
		p.small.Put(buf)
	}
}
