package sim

import (
	"slices"
	"time"
)

// This file checks that a queue is linearizable. With unique elements, that takes no search: it is enough that no
// element is invented, repeated, overtaken or missed.

// element is what clients know about one element of a queue.
type element struct {
	value    string
	id       int64
	push     *command
	siblings []*element // all elements of its push
	index    int        // among the siblings

	pushedBy  time.Duration // when a client first knew that it had been pushed; forever if none does
	removedBy time.Duration // when a client first knew that it was gone; forever if none does
	witness   *command      // the command of that client
	pop       *command      // that has returned it
	next      *element      // that a client has seen directly after it
}

// offer records the elements of a push that is about to be sent, and returns the first.
func (q *redisQueue) offer(c *command, values []any) *element {
	all := make([]*element, len(values))
	for i, value := range values {
		all[i] = &element{value: value.(string), id: int64(len(q.elements)), push: c, siblings: all, index: i, pushedBy: forever, removedBy: forever}
		q.elements[all[i].value] = all[i]
	}
	return all[0]
}

// expectPop records a pop that is about to be sent.
func (q *redisQueue) expectPop(c *command) {
	c.effects = func(replies []any) (ids []int64) {
		for _, e := range q.lookUp(c, replies[0]) {
			ids = append(ids, e.id)
		}
		return ids
	}
	q.pops = append(q.pops, c)
}

// lookUp returns the elements in a reply.
func (q *redisQueue) lookUp(c *command, reply any) (list []*element) {
	for _, item := range listOf(reply) {
		value, _ := item.(string)
		if e := q.elements[value]; e != nil {
			list = append(list, e)
		} else {
			c.fail(CheckValue, "%v returned %.40q, which nobody pushed", c, item)
		}
	}
	return list
}

// pushed records that the push of an element has taken effect.
func (q *redisQueue) pushed(e *element) {
	if e.pushedBy != forever {
		return
	}
	if e.push.Outcome == Failed {
		q.refused(e)
	}
	for _, sibling := range e.siblings {
		sibling.pushedBy = q.all.r.w.Now()
	}
	q.present = append(q.present, e.siblings...)
}

func (q *redisQueue) refused(e *element) {
	e.push.fail(CheckRefused, "%v took effect, but its client was told that it had not: %v", e.push, e.push.Err)
}

// saw checks the first elements of the queue, as a command has found them. If whole is true, there were no others.
func (q *redisQueue) saw(c *command, head []*element, whole bool) {
	seen := make(map[*element]bool, len(head))
	latest := never // when the latest push among the elements so far started
	for i, e := range head {
		q.pushed(e)
		switch {
		case seen[e]:
			c.fail(CheckQueue, "%v returned %s twice", c, e.value)
		case e.removedBy < c.Begin:
			c.fail(CheckQueue, "%v returned %s, which was gone at %v according to %v", c, e.value, e.removedBy, e.witness)
		case e.pushedBy < latest, i > 0 && !follows(head[i-1], e):
			c.fail(CheckQueue, "%v returned %s out of order, after %s", c, e.value, head[i-1].value)
		case whole && i == len(head)-1 && e.index < len(e.siblings)-1:
			c.fail(CheckAtomic, "%v saw only part of %v", c, e.push)
		case whole && i == len(head)-1 && e.next != nil && e.next.pushedBy < c.Begin:
			c.fail(CheckQueue, "%v returned %s as the last element, but %s was after it", c, e.value, e.next.value)
		}
		if seen[e], latest = true, max(latest, e.push.Begin); i > 0 {
			head[i-1].next = e
		}
	}
	if whole {
		latest = max(latest, c.Begin)
	}
	q.remove(c, func(e *element) bool {
		return !seen[e] && (e.pushedBy < latest || len(head) > 0 && e.push == head[0].push && e.index < head[0].index)
	})
}

// follows reports whether b can be directly after a. A push is atomic, and neighbors in a queue never change.
func follows(a, b *element) bool {
	if a.index < len(a.siblings)-1 {
		return b == a.siblings[a.index+1]
	}
	return b.index == 0 && (a.next == nil || a.next == b)
}

// popped is saw for a command that has removed the elements.
func (q *redisQueue) popped(c *command, head []*element, whole bool) {
	for _, e := range head {
		if e.pop != nil {
			c.fail(CheckQueue, "%v and %v both popped %s", e.pop, c, e.value)
		}
		e.pop = c
	}
	q.saw(c, head, whole)
	q.remove(c, func(e *element) bool { return e.pop == c })
}

// remove records that a command has proved some elements to be gone.
func (q *redisQueue) remove(witness *command, gone func(*element) bool) {
	q.present = slices.DeleteFunc(q.present, func(e *element) bool {
		if !gone(e) {
			return false
		}
		e.removedBy, e.witness, q.removed = q.all.r.w.Now(), witness, append(q.removed, e)
		return true
	})
}

func (q *redisQueue) audit() {
	var missing []int64
	for _, e := range q.removed {
		if e.pop == nil {
			missing = append(missing, e.id)
		}
	}
	if left := unexplained(missing, q.pops); len(left) > 0 {
		e := q.removed[slices.IndexFunc(q.removed, func(e *element) bool { return e.id == left[0] })]
		q.all.fail(CheckQueue, q.name, "%s is lost: %v did not find it, but no pop accounts for that%s", e.value, e.witness, suspect(e.id, q.pops))
	}
}
