package overlay

import (
	"fmt"
	"slices"
	"testing"
)

// An isolated server keeps every address. Only a new server makes it forget a failed one.
func TestOnlyReplacedServersAreForgotten(t *testing.T) {
	const servers = keepFailed + 5
	var c contacts
	listed := func(addr string) bool { return addr == "0" }
	for i := range servers {
		c.rememberAddr(fmt.Sprint(i), "")
	}
	c.forgetReplaced(listed)
	for i := range servers {
		c.setFailed(fmt.Sprint(i), true)
	}
	c.setFailed("1", false)
	c.forgetReplaced(listed)
	if len(c.known) != servers {
		t.Fatalf("got %v, want all %d addresses", c.known, servers)
	}
	for i := range 10 {
		c.rememberAddr(fmt.Sprint("new", i), "")
		c.forgetReplaced(listed)
		if want := []string{"0", "1", fmt.Sprint(min(3+i, 5))}; !slices.Equal(c.known[:3], want) {
			t.Fatalf("after %d joins: got %v, want it to begin with %v", i+1, c.known, want)
		}
	}
}
