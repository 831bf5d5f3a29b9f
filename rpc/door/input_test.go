package door

import (
	"bytes"
	"testing"
)

// A pipeline of commands such as SUBSCRIBE takes one run for each, and may fill a long buffer.
func TestInputMovesOnlyBeforeARead(t *testing.T) {
	input := bytes.Repeat([]byte("subscribe c\r\n"), 1000)
	c := &conn{in: getBuffer()}
	c.in.bytes = append(c.in.bytes, input...)
	last := &c.waiting()[len(input)-1]
	const taken = 7
	for len(input) > taken {
		c.drop(taken)
		input = input[taken:]
		if rest := c.waiting(); !bytes.Equal(rest, input) || &rest[len(rest)-1] != last {
			t.Fatalf("with %d bytes left, the input has changed or moved", len(input))
		}
	}
	if free := len(c.space()); free != cap(c.in.bytes)-len(input) || !bytes.Equal(c.waiting(), input) {
		t.Errorf("%d bytes are free behind %q, want all but %q", free, c.waiting(), input)
	}
}
