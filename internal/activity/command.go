package activity

import (
	"net"
	"strconv"
	"time"
)

// The limits on a stored command are those of Redis's slow log.
const (
	maxArgs     = 32
	maxArgBytes = 128
)

// Origin says where a command came from.
type Origin struct {
	Database   int
	Client     net.Addr // may be nil
	ClientName string
}

// Command is the record of a finished command. It keeps a bounded copy of the arguments, in buffers that it reuses.
type Command struct {
	Origin
	At       time.Time // when it finished
	Took     time.Duration
	Protocol Protocol
	Batch    int // the number of commands that were timed together, including this one

	text []byte
	ends []int // of the arguments in text
}

// SetArgs stores the command's name and arguments. name is empty if args begins with the name. Like Redis, SetArgs
// replaces whatever exceeds the limits with a note.
func (c *Command) SetArgs(name string, args [][]byte) {
	c.text, c.ends = append(c.text[:0], name...), c.ends[:0]
	if name != "" {
		c.ends = append(c.ends, len(name))
	}
	for i, arg := range args {
		if left := len(args) - i; len(c.ends) == maxArgs-1 && left > 1 {
			c.text = appendNote(c.text, left, "arguments")
			c.ends = append(c.ends, len(c.text))
			return
		}
		c.text = append(c.text, arg[:min(len(arg), maxArgBytes)]...)
		if len(arg) > maxArgBytes {
			c.text = appendNote(c.text, len(arg)-maxArgBytes, "bytes")
		}
		c.ends = append(c.ends, len(c.text))
	}
}

func appendNote(b []byte, n int, unit string) []byte {
	b = strconv.AppendInt(append(b, "... ("...), int64(n), 10)
	return append(append(append(b, " more "...), unit...), ')')
}

// Args returns the command's name, followed by its arguments. They are valid until the next call of SetArgs.
func (c *Command) Args() [][]byte {
	args, from := make([][]byte, len(c.ends)), 0
	for i, end := range c.ends {
		args[i], from = c.text[from:end:end], end
	}
	return args
}

// Clone returns a copy that shares no buffers with c.
func (c *Command) Clone() Command {
	clone := *c
	clone.text, clone.ends = append([]byte(nil), c.text...), append([]int(nil), c.ends...)
	return clone
}

// ClientAddr returns the client's address, or "" if it is unknown.
func (o Origin) ClientAddr() string {
	if o.Client == nil {
		return ""
	}
	return o.Client.String()
}
