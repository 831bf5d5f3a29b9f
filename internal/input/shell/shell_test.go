package shell

import (
	"os/exec"
	"strings"
	"testing"
)

// Whatever a stranger says comes out of a shell as one word.
func TestQuote(t *testing.T) {
	for _, word := range []string{"", "a b", "$(reboot)", "`reboot`", "'; reboot; '", `\`, `"`, "*", "~", "!!", "a=b", "#", "[::1]:7400"} {
		out, err := exec.Command("sh", "-c", "printf '%s|' "+Quote(word)).Output()
		if err != nil || strings.TrimSuffix(string(out), "|") != word {
			t.Errorf("%q became %q, %v", word, out, err)
		}
	}
}
