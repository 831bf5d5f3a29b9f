package memcache_test

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestClassicCommands(t *testing.T) {
	dialog(t, connect(t, 1)[0], `
		get a|
		-> END|
		set a 7 0 3|abc|get a|gets a b|
		-> STORED|VALUE a 7 3|abc|END|VALUE a 7 3 #|abc|END|
		cas a 8 0 1 @|x|cas a 0 0 1 @|y|cas b 0 0 1 @|z|get a|
		-> STORED|EXISTS|NOT_FOUND|VALUE a 8 1|x|END|
		add a 0 0 1|1|add b 1 0 1|1|replace b 2 0 1|2|replace c 0 0 1|3|get a b c|
		-> NOT_STORED|STORED|STORED|NOT_STORED|VALUE a 8 1|x|VALUE b 2 1|2|END|
		append a 5 5 2|yz|prepend a 5 5 1|w|append c 0 0 1|1|prepend c 0 0 1|1|get a|
		-> STORED|STORED|NOT_STORED|NOT_STORED|VALUE a 8 4|wxyz|END|
		delete a|delete a|delete b 0|delete b 5|delete noreply|
		-> DELETED|NOT_FOUND|DELETED|CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]|NOT_FOUND|
		touch a 5|set a 0 0 0||touch a 0|touch a x|get a|
		-> NOT_FOUND|STORED|TOUCHED|CLIENT_ERROR invalid exptime argument|VALUE a 0 0||END|
		version|verbosity 1|verbosity x|verbosity|mn|
		-> VERSION 1.6.45|OK|CLIENT_ERROR bad command line format|ERROR|MN|
		nosuch|GET a|get||  |incr a|set a 0 0|
		-> ERROR|ERROR|ERROR|ERROR|ERROR|ERROR|ERROR|
		quit|get a|
		->
	`)
}

func TestCounting(t *testing.T) {
	dialog(t, connect(t, 1)[0], `
		incr n 1|set n 3 100 1|9|incr n 1|decr n 1|get n|decr n 10|
		-> NOT_FOUND|STORED|10|9|VALUE n 3 1|9|END|0|
		set n 0 0 20|18446744073709551615|incr n 3|decr n 18446744073709551615|
		-> STORED|2|0|
		set n 0 0 3|7  |incr n 1|set n 0 0 2|-7|incr n 1|set n 0 0 0||incr n 1|
		-> STORED|8|STORED|CLIENT_ERROR cannot increment or decrement non-numeric value|STORED|CLIENT_ERROR cannot increment or decrement non-numeric value|
		incr n -1|incr n x|incr n 18446744073709551616|
		-> CLIENT_ERROR invalid numeric delta argument|CLIENT_ERROR invalid numeric delta argument|CLIENT_ERROR invalid numeric delta argument|
	`)
}

// "A negative value is expired immediately"; so is what lies in the past.
func TestLifetimes(t *testing.T) {
	dialog(t, connect(t, 1)[0], `
		set a 0 -1 1|1|get a|set a 0 2592001 1|1|get a|add a 0 -1 1|1|add a 0 2592000 1|2|get a|
		-> STORED|END|STORED|END|STORED|STORED|VALUE a 0 1|2|END|
		gat -1 a b|get a|touch a 1|
		-> VALUE a 0 1|2|END|END|NOT_FOUND|
		set a 0 0 1|1|gats 100 a|
		-> STORED|VALUE a 0 1 #|1|END|
		cas a 0 -5 1 @|2|get a|set a 0 x 1|1|get a|
		-> STORED|END|CLIENT_ERROR bad command line format|END|
	`)
}

// What belongs to a command that is refused is not taken for the next one.
func TestRefusedData(t *testing.T) {
	long := strings.Repeat("k", 251)
	c := connect(t, 1)[0]
	dialog(t, c, `
		set a x 0 7|get a b|set a 0 0 x|get a|
		-> CLIENT_ERROR bad command line format|CLIENT_ERROR bad command line format|END|
		set `+long+` 0 0 5|get a|get a `+long+` b|delete `+long+`|
		-> CLIENT_ERROR bad command line format|CLIENT_ERROR bad command line format|CLIENT_ERROR bad command line format|
		set a 0 0 3|abcdef|get a|
		-> CLIENT_ERROR bad data chunk|ERROR|END|
	`)
}

func TestValueTooLarge(t *testing.T) {
	c := connect(t, 1)[0]
	dialog(t, c, `
		set a 0 0 1|1|set b 0 0 1|2|
		-> STORED|STORED|
	`)
	const refused = "SERVER_ERROR object too large for cache\r\n"
	for _, x := range []struct{ send, want string }{
		{"set c 0 0 " + big(maxValue), "STORED\r\n"},
		{"append c 0 0 1\r\nx\r\n", refused},
		{"replace a 0 0 " + big(maxValue+1) + "get a\r\n", refused + "VALUE a 0 1\r\n1\r\nEND\r\n"},
		{"set a 0 0 " + big(maxValue+1) + "get a\r\n", refused + "END\r\n"}, // nobody is to read the old value
		{"set b 0 0 " + strings.Replace(big(maxValue+1), "\r\n", " noreply\r\n", 1) + "get b\r\n", "END\r\n"},
	} {
		if got := c.send(x.send); got != x.want {
			t.Errorf("%.30q: got %.99q, want %q", x.send, got, x.want)
		}
	}
}

func TestLineWithoutEnd(t *testing.T) {
	for _, x := range []struct {
		line   string
		closed bool
	}{
		{strings.Repeat("x", 2048), false},
		{strings.Repeat("x", 2049), true},
		{"get " + strings.Repeat("key ", 50_000), false},
		{"get " + strings.Repeat("key ", 500_000), true},
	} {
		c := connect(t, 1)[0]
		if got := c.send(x.line); got != "" || c.closed != x.closed {
			t.Errorf("%d bytes: got %q, closed %v, want %v", len(x.line), got, c.closed, x.closed)
		}
	}
}

// A browser that a web page has send commands gets no further than its own first line.
func TestWebPage(t *testing.T) {
	c := connect(t, 1)[0]
	got := c.send("POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nset web 0 0 3\r\nbad\r\n")
	if got != "ERROR\r\n" || !c.closed {
		t.Errorf("got %q, closed %v", got, c.closed)
	}
}

// The next command on a key sees a write with noreply, however many there are.
func TestNoreply(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		c := connect(t, 1)[0]
		dialog(t, c, `
			set a 0 0 1 noreply|1|get a|
			-> VALUE a 0 1|1|END|
			incr a 1 noreply|incr a 1 noreply|incr a 1|append a 0 0 1 noreply|0|get a|
			-> 4|VALUE a 0 2|40|END|
			add a 0 0 1 noreply|x|delete b noreply|set a 0 y 1 noreply|x|touch a 0 noreply|delete a 0 noreply|get a|
			-> END|
		`)
		for range 1500 {
			c.send("incr n 1 noreply\r\nadd n 0 0 1 noreply\r\n0\r\n")
		}
		if got, want := c.send("incr n 1\r\n"), "1500\r\n"; got != want {
			t.Errorf("after 1,500 increments without a reply: got %q, want %q", got, want)
		}
	})
}
