package channels

import (
	"bytes"
	"sync"
)

// maxBacklog is the size in bytes at which a subscription stops waiting for other servers.
const maxBacklog = 1 << 20

// backlog is a [Listener] that keeps a client's messages until its subscription is confirmed.
type backlog struct {
	full func() // ends the wait for the confirmation

	mu    sync.Mutex
	news  []*News
	bytes int
	gap   bool // see Missed
}

// Missed records a gap, which the client learns of when its subscription is confirmed; see [Listener].
func (b *backlog) Missed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.gap = true
}

// Hear implements Listener. It copies the message, because the publisher reuses its buffers.
func (b *backlog) Hear(n *News) {
	m := *n.Message
	m.Channel, m.Text = bytes.Clone(m.Channel), bytes.Clone(m.Text)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.news = append(b.news, &News{Topic: n.Topic, Message: &m})
	b.bytes += len(m.Channel) + len(m.Text) + overhead
	if b.bytes > maxBacklog {
		b.full()
	}
}
