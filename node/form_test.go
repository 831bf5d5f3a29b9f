package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// A put sets the flags and the data type, and operations that build on the value keep them. A read returns them through
// every server, whether it is the owner, a replica or neither.
func TestFlagsAndForm(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(4, 2)
		c.converge(30 * time.Second)
		flagged := func(key, value string, flags uint64, form node.Form) node.Op {
			op := put(key, value, node.Always)
			op.Flags, op.Form = flags, form
			return op
		}
		want := func(key, value string, flags uint64, form node.Form) {
			c.t.Helper()
			for i, p := range procs {
				for _, bare := range []bool{false, true} {
					r := c.do(p, node.Op{Kind: node.OpGet, Key: []byte(key), Bare: bare})
					if r.Flags != flags || r.Form != form || r.Size != len(value) || !bare && string(r.Value) != value {
						c.t.Errorf("%s at process %d, bare %v: %+v, want %q with flags %d and form %d", key, i, bare, r, value, flags, form)
					}
				}
			}
		}
		a, b := procs[0], procs[1]
		touch := func(key string) node.Op { return node.Op{Kind: node.OpTouch, Key: []byte(key), TTL: time.Hour} }

		c.do(a, flagged("n", "7", 1<<63, node.Plain))
		want("n", "7", 1<<63, node.Plain)
		c.do(b, increment("n", 1))
		c.do(a, node.Op{Kind: node.OpAppend, Key: []byte("n"), Value: []byte("0")})
		c.do(b, node.Op{Kind: node.OpPrepend, Key: []byte("n"), Value: []byte("1")})
		c.do(a, touch("n"))
		want("n", "180", 1<<63, node.Plain)
		c.do(b, put("n", "x", node.IfPresent))
		want("n", "x", 0, node.Plain)

		c.do(a, flagged("h", "", 3, node.Hash))
		for _, op := range []node.Op{
			{Kind: node.OpAppend, Key: []byte("h"), Value: []byte("x")}, {Kind: node.OpPrepend, Key: []byte("h"), Value: []byte("x")}, increment("h", 1),
		} {
			c.wantConflict(b, op, node.WrongForm)
		}
		c.do(b, touch("h"))
		want("h", "", 3, node.Hash)
		c.do(a, node.Op{Kind: node.OpDelete, Key: []byte("h")})
		c.do(b, increment("h", 1))
		want("h", "1", 0, node.Plain)

		for _, op := range []node.Op{
			{Kind: node.OpAppend, Key: []byte("n"), Flags: 1}, {Kind: node.OpGet, Key: []byte("n"), Form: node.Set}, flagged("n", "", 0, node.Stream+1),
		} {
			if _, err := a.Do(c.t.Context(), op); !errors.Is(err, node.ErrInvalid) {
				c.t.Errorf("%v with flags %d and form %d: %v", op.Kind, op.Flags, op.Form, err)
			}
		}
	})
}

// A strict increment accepts only numbers in the canonical form that it writes itself.
func TestStrictIncrement(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		p := c.bootstrap(3, 1)[0]
		strict := increment("n", 1)
		strict.Strict = true
		for _, value := range []string{"+5", "007", "-0", " 5", "5 ", "1.5", "", "0x1", "1_0", "9223372036854775808"} {
			c.put(p, "n", value)
			c.wantConflict(p, strict, node.NotNumber)
		}
		for value, want := range map[string]int64{"0": 1, "-1": 0, "41": 42, "-9223372036854775808": -9223372036854775807} {
			c.put(p, "n", value)
			if r := c.do(p, strict); r.Number != want {
				c.t.Errorf("%s + 1: %d", value, r.Number)
			}
		}
	})
}
