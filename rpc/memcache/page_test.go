package memcache

import (
	"flag"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the list of commands in docs/memcached.md")

// The page says of each command what the tables of commands say.
func TestPage(t *testing.T) {
	var commands []doortest.Command
	for _, c := range slices.Concat(classicCommands, metaCommands, serverCommands) {
		commands = append(commands, doortest.Command{Name: c.name, Differs: c.differs})
	}
	doortest.CheckPage(t, "./rpc/memcache", "memcached", commands, *rewrite)
}
