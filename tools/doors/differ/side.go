package differ

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// casMark is a placeholder in a command for the last CAS token that the server returned for the command's key.
const casMark = "{cas}"

// noCAS is a CAS token that no key has. It is large because a freshly started memcached issues small tokens.
const noCAS = "7777777777"

// silence is the timeout for a reply. It exceeds all of the servers' own timeouts.
const silence = 20 * time.Second

// side is a connection to one of the two servers. After it closes or times out, that outcome is recorded as the reply
// to every later command.
type side struct {
	protocol Protocol
	conn     net.Conn
	in       *bufio.Reader
	cas      map[string]string // by key
	err      error
}

func newSide(p Protocol, dial func() (net.Conn, error)) *side {
	s := &side{protocol: p, cas: make(map[string]string)}
	if s.conn, s.err = dial(); s.err == nil {
		s.in = bufio.NewReader(s.conn)
		if p.Greeting.Wire != "" {
			s.send([]Command{p.Greeting})
		}
	}
	return s
}

func (s *side) close() {
	if s.conn != nil {
		s.conn.Close()
	}
}

// broken returns the error if connecting failed or a reply timed out. It returns nil if the server closed the
// connection.
func (s *side) broken() error {
	if s.err == nil || errors.Is(s.err, io.EOF) {
		return nil
	}
	return s.err
}

// send pipelines commands and returns their replies.
func (s *side) send(run []Command) []string {
	var wire strings.Builder
	for _, c := range run {
		s.note(c, "")
		text := c.Wire
		if strings.Contains(text, casMark) {
			text = strings.ReplaceAll(text, casMark, cmp.Or(s.cas[c.Keys[0]], noCAS))
		}
		wire.WriteString(text)
	}
	written := make(chan struct{}, 1)
	if s.err == nil {
		_ = s.conn.SetDeadline(time.Now().Add(silence)) // fails only if the connection is closed
		go func() {                                     // write concurrently, because the server may block until we read
			_, _ = io.WriteString(s.conn, wire.String()) // if the server has closed, its earlier replies are still readable
			written <- struct{}{}
		}()
		defer func() { <-written }()
	}
	replies := make([]string, len(run))
	for i, c := range run {
		if s.err == nil {
			replies[i], s.err = s.protocol.Read(s.in)
		}
		if s.err != nil {
			replies[i] += fmt.Sprintf("(%v)", s.ending())
		}
		s.note(c, casOf(replies[i]))
	}
	return replies
}

// note saves the CAS token from a reply, if there is one, for the command's key.
func (s *side) note(c Command, cas string) {
	switch {
	case len(c.Keys) == 1 && cas != "":
		s.cas[c.Keys[0]] = cas
	case renews.MatchString(c.Text):
		for _, k := range c.Keys {
			delete(s.cas, k)
		}
	}
}

// ending describes how the connection ended, in words that do not depend on the type of connection.
func (s *side) ending() string {
	var timeout net.Error
	switch {
	case errors.As(s.err, &timeout) && timeout.Timeout():
		return "no reply"
	default:
		return "closed"
	}
}
