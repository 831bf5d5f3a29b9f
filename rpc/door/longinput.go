package door

import "sync"

// A run ends with the input buffer, and takes at least one commit. A client that fills its small buffer therefore gets
// a long one, as long as there is memory to spare.

const (
	longBuffer = 1 << 20
	// longBufferShare is the part of the budget for pipelines that long buffers may take. It is small because the
	// commands of a run are copied several times on their way to the replicas.
	longBufferShare = 8
)

var longBuffers = sync.Pool{New: func() any { return new([longBuffer]byte) }}

// extendInput adds the input that has already arrived to the buffer, if the client seems to be sending a long pipeline.
// It does not wait.
func (c *conn) extendInput() {
	if c.in == nil || c.latest.out != nil || c.held > 0 || c.skip > 0 || c.throttled {
		return
	}
	c.compact()
	if len(c.in.bytes) == cap(c.in.bytes) && len(c.in.bytes) < longBuffer {
		c.lengthenBuffer()
	}
	for cap(c.in.bytes) == longBuffer && len(c.in.bytes) < longBuffer {
		had := len(c.in.bytes)
		took := c.takeAhead()
		if !took && c.descriptor() != nil {
			c.readAvailable() // if it fails, so does the next read
		}
		if len(c.in.bytes) == had { // a short read is not the end, because it opens the TCP window for more
			return
		}
	}
}

func (c *conn) lengthenBuffer() {
	memory := c.server.cfg.Memory
	used := memory.ahead.Add(longBuffer)
	if used > memory.maxAhead/longBufferShare || memory.commands.size < longBuffer { // the limit for one command must hold
		memory.ahead.Add(-longBuffer)
		return
	}
	short, long := c.in, longBuffers.Get().(*[longBuffer]byte)
	c.in = &buffer{bytes: append(long[:0], short.bytes...), ended: func() {
		memory.ahead.Add(-longBuffer)
		longBuffers.Put(long)
	}}
	short.recycle()
}
