package resp

import (
	"bytes"
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// During a rolling upgrade, the owner of a key may run programs but lack the newer commands. Such an owner rejects a
// whole program that contains PFADD, DUMP, RESTORE or HSETEX, and replies to PFCOUNT and PFMERGE as to any unknown
// command. This file replaces those errors with one that says what to do.

const errOldOwner redis.Error = "ERR the command cannot be used until the server that owns the key is upgraded"

func (st *step) usesNewCommand() bool {
	return st.cmd.Group == "hyperloglog" || st.cmd.Name == "dump" || st.cmd.Name == "restore" || st.cmd.Name == "hsetex"
}

// explainOldOwner rewrites the outcome of a program whose owner lacks one of its commands.
func (g *group) explainOldOwner() {
	if g.err != nil {
		if malformedForOwner(g.err) && slices.ContainsFunc(g.steps, (*step).usesNewCommand) {
			g.err = errOldOwner
		}
		return
	}
	for i, st := range g.steps {
		if st.usesNewCommand() && bytes.HasPrefix(g.result.Replies[i], []byte("-ERR unknown command ")) {
			g.result.Replies[i] = []byte("-" + errOldOwner + "\r\n")
		}
	}
}

// malformedForOwner reports whether the owner has rejected a program, as opposed to sending a malformed result.
func malformedForOwner(err error) bool {
	return errors.Is(err, program.ErrMalformed) && !errors.Is(err, node.ErrUnknown)
}
