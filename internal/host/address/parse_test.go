package address

import "testing"

func TestWithPort(t *testing.T) {
	for addr, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:7400", "one": "one:7400", " one ": "one:7400", "::1": "[::1]:7400", "[::1]": "[::1]:7400",
		"10.0.0.1:7500": "10.0.0.1:7500", "7400": "7400", "dns://one": "dns://one", "": "", "a b": "a b",
	} {
		if got := WithPort(addr); got != want {
			t.Errorf("%q: got %q, want %q", addr, got, want)
		}
	}
}
