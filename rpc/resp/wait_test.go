package resp

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// unevenAcks is a ring in which two replicas acknowledge the keys that contain "few", and three all other keys.
type unevenAcks struct{ door.Ring }

func (r unevenAcks) Do(ctx context.Context, op node.Op) (node.Result, error) {
	result, err := r.Ring.Do(ctx, op)
	result.Acks = 3
	if bytes.Contains(op.Key, []byte("few")) {
		result.Acks = 2
	}
	return result, err
}

func TestWaitCountsTheLeastReplicatedWrite(t *testing.T) {
	for line, want := range map[string]string{
		"set few v": ":1", "lpop {few}l": ":1", "blpop {few}l 0": ":1", "blmove {few}l {few}m left left 0": ":1",
		"blpop {few}later 0": ":1", "xreadgroup group g c block 0 streams {few}s >": ":1", "flushdb": ":1", "flushall": ":1",
		"copy k few": ":1", "rename k few": ":1", "rename {few}l l": ":1",
		"llen {few}l": ":2", "blpop {few}none 0.01": ":2", "xread block 0 streams {few}s 0": ":2",
	} {
		t.Run(line, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p := doortest.New(t)
				d := newDoor(t, p, Config{Keys: localKeys(unevenAcks{p}), AllowFlush: true})
				if line == "rename k few" {
					d.cfg.Programs = nil // an owner does not report the acknowledgments of its copy
				}
				c, other := d.talk(t), d.talk(t)
				other.say("rpush {few}l x\r\nxadd {few}s 1 f v\r\nxgroup create {few}s g 0\r\n")
				c.steps([2]string{"set k v\r\nwait 2 0", "+OK :2"})
				reply := make(chan string)
				go func() { reply <- c.say(line + "\r\n") }()
				synctest.Wait()
				other.ask("rpush", "{few}later", "x")
				t.Log(<-reply)
				c.steps([2]string{"wait 2 0\r\nset k v\r\nwait 2 0", want + " +OK " + want})
			})
		})
	}
}

// A later success does not hide an unknown outcome, but WAIT recovers once it has reported that outcome.
func TestWaitReportsUnknownOutcome(t *testing.T) {
	for err, want := range map[error]string{errors.Join(node.ErrUnknown, node.ErrForgotten): ":0", node.ErrStoreFull: ":2"} {
		inBubble(t, func(t *testing.T) {
			p := doortest.New(t)
			c := newDoor(t, p, Config{Keys: localKeys(unevenAcks{faulty{p, failWrites(err)}})}).talk(t)
			for _, line := range []string{"set bad v", "rpush bad x", "blpop bad 1", "copy k bad", "multi\r\nincr bad\r\nexec"} {
				c.say(line + "\r\n")
				c.steps([2]string{"set k v\r\nwait 1 0", "+OK " + want}, [2]string{"set k v\r\nwait 1 0", "+OK :2"})
			}
		})
	}
}
