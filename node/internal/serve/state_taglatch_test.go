package serve

import (
	"slices"
	"testing"
)

// Single operations alternate with tasks that lock the latch, and a withdrawn ticket delays no other waiter.
func TestTagLatchAlternates(t *testing.T) {
	var l tagLatch
	var granted []string
	request := func(name string, exclusive bool) *ticket {
		its := &ticket{exclusive: exclusive, wake: func() { granted = append(granted, name) }}
		l.request(its)
		return its
	}
	want := func(names ...string) {
		t.Helper()
		if !slices.Equal(granted, names) {
			t.Fatalf("granted %v, want %v", granted, names)
		}
		granted = nil
	}
	if !l.enter() || l.tryLock() {
		t.Fatal("a single operation must keep the latch from being shut")
	}
	first := request("first turn", true)
	request("second turn", true)
	if l.enter() {
		t.Fatal("a single operation has overtaken a waiting turn")
	}
	request("a", false)
	request("b", false)
	want()
	l.leave()
	want("first turn")
	if l.withdraw(first) {
		t.Fatal("a ticket was withdrawn after it had been granted")
	}
	l.unlock()
	want("a", "b")
	l.leave()
	l.leave()
	want("second turn")
	l.unlock()

	l.enter()
	late := request("late turn", true)
	request("c", false)
	want()
	l.withdraw(late)
	want("c")
}
