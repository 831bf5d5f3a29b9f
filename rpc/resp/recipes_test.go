package resp

import (
	"bufio"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
)

// The recipes in docs/redis-clients.md work, one after the other.
func TestRecipes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		page, err := os.ReadFile("../../docs/redis-clients.md")
		if err != nil {
			t.Fatal(err)
		}
		_, text, _ := strings.Cut(string(page), "\n## Recipes\n\n```\n")
		text, _, _ = strings.Cut(text, "```")
		commands := regexp.MustCompile(`(?m)  .*$|^\n`).ReplaceAllString(text, "")
		if strings.Count(commands, "\n") < 10 {
			t.Fatalf("found only %q", commands)
		}
		c := open(t, doortest.New(t), Config{})()
		if _, err := c.Write([]byte(strings.ReplaceAll(commands, "\n", "\r\n") + "PING end\r\n")); err != nil {
			t.Fatal(err)
		}
		var replies []string
		for in := bufio.NewScanner(c); in.Scan() && in.Text() != "end"; {
			replies = append(replies, in.Text())
		}
		const want = ":1 $3 JOB :1 +OK :1 +OK $4 DATA +OK +QUEUED +QUEUED *2 :1 :1 :1 *2 $3 ann $3 120 $3"
		if got := strings.Join(replies, " "); got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	})
}
