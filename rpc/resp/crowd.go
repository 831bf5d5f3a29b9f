package resp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// crowd is joints of several clients on one key, which become one write. While one is under way, those who come stand
// in line, and the next takes all of them along. So a queue that many clients share costs its messages for a crowd, not
// for each of them.
type crowd struct {
	joints []*joint
	bug    door.Tasks
}

// maxCrowd is how many steps a crowd has, unless those of its first joint are more.
const maxCrowd = 256

// lead carries out a crowd.
func (c *crowd) lead(d *Door) {
	defer d.crowds.leave(c)
	defer c.bug.Catch()
	last := c.joints[len(c.joints)-1].ctx        // who came last has most time left
	ctx := door.Own(context.WithoutCancel(last)) // all of them may do it: see joint.run
	if late, limited := last.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, late)
		defer cancel()
	}
	c.write(ctx, d)
}

// write reads the key, asks all joints what they do, one after the other, and writes what they leave.
func (c *crowd) write(ctx context.Context, d *Door) {
	v := value{home: d.home(ctx, c.joints[0].key)}
	r, err := d.keys.Update(ctx, v.key, func(old *node.Result) (*node.Op, error) {
		for {
			d.giveUp(ctx, &v) // an attempt before this one was in vain
			v.err = nil
			v.read(old, time.Now().UnixMilli())
			if whole, err := c.apply(&v, old); err != nil {
				return nil, err
			} else if whole {
				return v.op()
			} // else without the one that has failed, and what it has changed
		}
	})
	if err != nil && !errors.Is(err, node.ErrUnknown) {
		d.giveUp(ctx, &v)
	}
	if errors.Is(err, collection.ErrTooMuch) && len(c.joints) > 1 { // together
		for _, j := range c.joints {
			if j.err == nil {
				alone := crowd{joints: []*joint{j}}
				alone.write(ctx, d)
			}
		}
		return
	}
	for _, j := range c.joints {
		if j.result = r; j.err == nil {
			j.err = err
		}
	}
}

// apply reports whether no joint has failed half way. An error is that of all.
func (c *crowd) apply(v *value, old *node.Result) (whole bool, err error) {
	for _, j := range c.joints {
		switch {
		case j.err != nil:
		case j.watch != nil && (v.written || v.timed || !j.watch.same(old)):
			j.err = errChanged
		default:
			j.err = j.apply(v)
			if v.err != nil && !errors.Is(v.err, collection.ErrTooMuch) {
				j.err = nil
				return false, v.err
			}
			if j.err != nil {
				return false, nil
			}
		}
	}
	return true, nil
}

// crowds has the keys that joints are at work on, each with those who stand in line. Who may wait for long stands in
// another line, as a crowd takes as long as its most patient joint.
type crowds struct {
	mu    sync.Mutex
	lines map[place][]*joint
}

type place struct {
	key     string
	patient bool
}

func (j *joint) place() place { return place{string(j.key), j.patient} }

// enter returns the crowd of a joint: one that is carried out, or one that the joint, as its first, has to lead.
func (c *crowds) enter(j *joint) (*crowd, error) {
	at := j.place()
	c.mu.Lock()
	line, busy := c.lines[at]
	if !busy {
		c.lines[at] = nil
		c.mu.Unlock()
		return &crowd{joints: []*joint{j}}, nil
	}
	j.called = make(chan *crowd, 1)
	c.lines[at] = append(line, j)
	c.mu.Unlock()
	select {
	case its := <-j.called:
		return its, nil
	case <-j.ctx.Done():
	}
	c.mu.Lock()
	i := slices.Index(c.lines[at], j)
	if i >= 0 {
		c.lines[at] = slices.Delete(c.lines[at], i, i+1)
	}
	c.mu.Unlock()
	if i >= 0 {
		return nil, fmt.Errorf("%w: %w", door.ErrBusy, j.ctx.Err())
	}
	return <-j.called, nil // its crowd has begun, and looks at what the client has sent
}

// leave tells all that their crowd is carried out, and has the next one begin.
func (c *crowds) leave(done *crowd) {
	at := done.joints[0].place()
	for _, j := range done.joints[1:] {
		j.called <- done
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	line := c.lines[at]
	if len(line) == 0 {
		delete(c.lines, at)
		return
	}
	n, steps := 1, len(line[0].steps)
	for n < len(line) && steps+len(line[n].steps) <= maxCrowd {
		steps += len(line[n].steps)
		n++
	}
	next := &crowd{joints: slices.Clone(line[:n])}
	c.lines[at] = slices.Clone(line[n:])
	line[0].called <- next
}
