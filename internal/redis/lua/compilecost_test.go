package lua

import (
	"fmt"
	"strings"
	"testing"
)

// A script that would keep the compiler busy for seconds is refused, whichever kind of constant or name it uses.
func TestCompileCostIsBounded(t *testing.T) {
	numbered := func(format string, n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, i)
		}
		return b.String()
	}
	folded := ""
	for i := range 120 {
		folded += numbered(fmt.Sprintf("%%d/%d,", i+101), 100)
	}
	nested := strings.Repeat("local function f("+strings.Repeat("a,", 150)+"a) ", 100)
	for name, source := range map[string]string{
		"numbers":     "return {" + numbered("%d,", 12_000) + "}",
		"strings":     "return {" + numbered("'%d',", 12_000) + "}",
		"fields":      "return {" + numbered("k%d=1,", 12_000) + "}",
		"globals":     numbered("g%d=1 ", 12_000),
		"methods":     numbered("a:m%d() ", 12_000),
		"folded":      "return {" + folded + "}",
		"repetitions": numbered("f(%d) ", 4000) + strings.Repeat("f(3999) ", 10_000),
		"locals":      nested + strings.Repeat("g() ", 10_000) + strings.Repeat("end ", 100),
	} {
		if _, err := Compile([]byte(source)); err == nil || !strings.Contains(err.Error(), "too many constants and names") {
			t.Errorf("%s: got %v", name, err)
		}
	}
	for name, source := range map[string]string{
		"one function":   "return {" + numbered("'%d',", 3000) + "}",
		"many functions": numbered("do local function f(k) return redis.call('hget', k, 'field%d') end end ", 2000),
	} {
		if _, err := Compile([]byte(source)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
