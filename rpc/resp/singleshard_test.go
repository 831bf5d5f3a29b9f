package resp

import (
	"net"
	"testing"
)

// single returns a connection to the stand-alone port.
func (d *Door) single(t *testing.T) talk {
	ours, theirs := net.Pipe()
	s := d.SingleSession(ours).(*session)
	t.Cleanup(func() {
		s.Close()
		_ = theirs.Close()
	})
	return talk{t, s}
}

// expect sends each command and compares its reply.
func (c talk) expect(lines [][2]string) {
	c.t.Helper()
	for _, line := range lines {
		if got := c.say(line[0] + "\r\n"); got != line[1] {
			c.t.Errorf("%s: got %q, want %q", line[0], got, line[1])
		}
	}
}

func TestSingleShardUsesAnyKeysTogether(t *testing.T) {
	d := start(t)
	selected := d.talk(t)
	selected.ask("select", "31")
	for _, c := range []talk{d.single(t), selected} {
		c.expect([][2]string{
			{"rpush a 1 2 3 4", ":4"},
			{"lmove a {x}b left right", "$1 1"},
			{"blmove a {y}c left right 0", "$1 2"},
			{"brpop none a 0", "*2 $1 a $1 4"},
			{"msetnx k 1 {z}l 2", ":1"},
			{"rename k m", "+OK"},
			{"mget k {z}l m", "*3 $-1 $1 2 $1 1"},
			{`eval "return redis.call('incr', KEYS[1]) + redis.call('incr', 'other')" 2 m {z}l`, ":3"},
			{`eval "return redis.call('incr', 'm') + redis.call('incr', '{z}l')" 0`, ":6"},
			{"watch m {x}b", "+OK"},
			{"multi\r\nincr n\r\neval 'return 7' 0\r\nclient getname\r\nblpop none a 0\r\ndel m {x}b", "+OK +QUEUED +QUEUED +QUEUED +QUEUED +QUEUED"},
			{"exec", "*5 :1 :7 $-1 *2 $1 a $1 3 :2"},
		})
	}
}
