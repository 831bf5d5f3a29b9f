package resp

import (
	"cmp"
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
)

var rewrite = flag.Bool("rewrite", false, "make the list of commands in docs/redis.md anew")

// The page says of each command what the table of commands says.
func TestPage(t *testing.T) {
	var all []*command
	for _, cmd := range newCommands(tables, nil) {
		if cmd.sub == nil || cmd.serve != nil {
			all = append(all, cmd)
		}
		for i := range cmd.sub {
			all = append(all, &cmd.sub[i])
		}
	}
	groups := []string{"string", "hash", "list", "set", "sorted-set", "bitmap", "hyperloglog", "generic", "pubsub", "transactions", "scripting", "connection", "server", "cluster"}
	slices.SortFunc(all, func(a, b *command) int {
		return cmp.Or(cmp.Compare(slices.Index(groups, a.Group), slices.Index(groups, b.Group)), cmp.Compare(a.Name, b.Name))
	})
	var commands []doortest.Command
	for _, cmd := range all {
		commands = append(commands, doortest.Command{Name: strings.ToUpper(strings.ReplaceAll(cmd.Name, "|", " ")), Differs: cmd.Differs})
	}
	doortest.CheckPage(t, "./rpc/resp", "Redis", commands, *rewrite)
}
