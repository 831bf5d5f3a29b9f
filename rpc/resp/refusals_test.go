package resp

import (
	"strings"
	"testing"
)

// Each refusal names an alternative, and is otherwise an unknown command. No advice is for a command that exists.
func TestRefusalsNameAnAlternative(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		for name, advice := range adviceFor {
			args := strings.Split(strings.ToUpper(name), "|")
			kind := []string{"command", "subcommand"}[len(args)-1]
			c.want("-ERR unknown "+kind+" '"+args[len(args)-1]+"'; "+advice, append(args, "x")...)
		}
		for request, want := range map[string]string{
			"monitor\r\n": "chord top", "psync ? -1\r\n": "chord export", "acl setuser ann\r\n": "chordd token",
			inMulti("move k 1\r\n"): "-EXECABORT",
		} {
			if got := c.say(request); !strings.Contains(got, want) {
				t.Errorf("%q: got %s, want %s", request, got, want)
			}
		}
	})
}
