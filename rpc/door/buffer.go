package door

import "sync"

const (
	smallBuffer = 16 << 10 // what a buffer has at first
	keptBuffer  = 64 << 10 // and at most when it is given back
)

// buffers are lent to connections only while they have input or output, because most connections are idle.
var buffers = sync.Pool{New: func() any { return &buffer{bytes: make([]byte, 0, smallBuffer)} }}

type buffer struct {
	bytes   []byte
	ended   func()      // called when the buffer is given back; nil: nobody waits for that
	notices noticeBatch // in place of bytes
}

// size returns how many bytes the client will receive.
func (b *buffer) size() int { return len(b.bytes) + b.notices.length }

func getBuffer() *buffer { return buffers.Get().(*buffer) }

func (b *buffer) recycle() {
	if b.ended != nil {
		b.ended()
		b.ended = nil
	}
	if size := cap(b.bytes); size >= smallBuffer && size <= keptBuffer {
		b.bytes = b.bytes[:0]
		buffers.Put(b)
	}
}
