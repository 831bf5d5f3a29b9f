package rehearsal

import (
	"fmt"
	"strings"
	"testing"
)

func TestServerTicks(t *testing.T) {
	var many []string
	for i := range 30 {
		many = append(many, fmt.Sprintf("10.0.0.%d:7400", i+1))
	}
	for _, c := range []struct{ addrs, want string }{
		{"a:7400 b:7400", "[{1 a} {2 b}]"},
		{"a:7400 a:7410 new", "[{1 :7400} {2 :7410} {3 new}]"},
		{"a:7400 a:7410 b:7400", "[{1 a:7400} {2 a:7410} {3 b:7400}]"},
		{strings.Join(many, " "), "[{1 10.0.0.1} {5 10.0.0.5} {9 10.0.0.9} {13 10.0.0.13} {17 10.0.0.17} {21 10.0.0.21} {25 10.0.0.25} {29 10.0.0.29}]"},
	} {
		var holdings []Holding
		for addr := range strings.FieldsSeq(c.addrs) {
			holdings = append(holdings, Holding{Addr: addr})
		}
		if got := fmt.Sprint(serverTicks(holdings)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.addrs, got, c.want)
		}
	}
}
