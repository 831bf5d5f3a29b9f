package resp

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/redis"
)

// COMMAND describes the supported commands. Clients use it, for example, to find the keys among a command's arguments.

var commandCommand = command{
	spec:  spec{Name: "command", Arity: -1, Group: "server", Since: "2.8.13"},
	serve: listCommands,
	sub: []command{
		{spec: spec{Name: "command|count", Arity: 2, Group: "server", Since: "2.8.13"}, serve: countCommands},
		{spec: spec{Name: "command|info", Syntax: "[name ...]", Arity: -2, Group: "server", Since: "2.8.13"}, serve: listCommands},
		{spec: spec{Name: "command|docs", Syntax: "[name ...]", Arity: -2, Group: "server", Since: "7.0.0"}, serve: documentCommands},
		{
			spec:  spec{Name: "command|list", Syntax: "[FILTERBY MODULE module | ACLCAT category | PATTERN pattern]", Arity: -2, Group: "server", Since: "7.0.0"},
			serve: nameCommands,
		},
		{
			spec:  spec{Name: "command|getkeys", Syntax: "command [argument ...]", Arity: -3, Group: "server", Since: "2.8.13"},
			serve: keysOf,
		},
	},
}

// sorted returns all commands by name.
func (c commands) sorted() []*command {
	return slices.SortedFunc(maps.Values(c), func(a, b *command) int { return cmp.Compare(a.Name, b.Name) })
}

// named returns the commands that COMMAND INFO or DOCS asks for, with nil for an unknown name. Without names it returns
// all.
func (c commands) named(args [][]byte) []*command {
	if len(args) < 3 {
		return c.sorted()
	}
	list := make([]*command, 0, len(args)-2)
	for _, name := range args[2:] {
		parent, sub, _ := bytes.Cut(name, []byte("|"))
		cmd := c.find(parent)
		if cmd != nil && len(sub) > 0 {
			cmd = cmd.find(sub)
		}
		list = append(list, cmd)
	}
	return list
}

func countCommands(_ context.Context, s *session, _ [][]byte) { s.Integer(int64(len(s.door.commands))) }

// maxDescribed limits the names in COMMAND INFO and COMMAND DOCS. It is several times the number of commands, so only a
// request that repeats names, each of which adds kilobytes to the reply, can reach it.
const maxDescribed = 2000

func listCommands(_ context.Context, s *session, args [][]byte) {
	if len(args) > maxDescribed {
		s.Fail(redis.ErrReplyTooLarge)
		return
	}
	list := s.door.commands.named(args)
	s.Array(len(list))
	for _, cmd := range list {
		writeInfo(&s.Reply, cmd)
	}
}

// help returns the HELP subcommand of a command.
func help(of command) command {
	name := strings.ToUpper(of.Name)
	lines := []string{name + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"}
	for _, cmd := range of.sub {
		lines = append(lines, strings.TrimSpace(strings.ToUpper(cmd.Name[len(name)+1:])+" "+cmd.Syntax))
	}
	lines = append(lines, "HELP")
	return command{
		spec: spec{Name: of.Name + "|help", Arity: 2, Group: of.Group, Since: of.Since},
		serve: func(_ context.Context, s *session, _ [][]byte) {
			s.Array(len(lines))
			for _, line := range lines {
				s.Status(line)
			}
		},
	}
}

// writeInfo writes the ten fields of COMMAND INFO.
func writeInfo(w *redis.Reply, c *command) {
	if c == nil {
		w.NullArray()
		return
	}
	w.Array(10)
	w.Text(c.Name)
	w.Integer(int64(c.Arity))
	writeNames(w, c.Flags.Names())
	w.Integer(int64(c.Keys.First))
	w.Integer(int64(c.Keys.Last))
	w.Integer(int64(c.Keys.Step))
	writeNames(w, c.categories())
	w.Array(0) // tips
	w.Array(0) // key specifications: the three numbers say it all
	w.Array(len(c.sub))
	for i := range c.sub {
		writeInfo(w, &c.sub[i])
	}
}

// writeNames writes a set of simple strings.
func writeNames(w *redis.Reply, list []string) {
	w.Set(len(list))
	for _, name := range list {
		w.Status(name)
	}
}

// categories returns the command's ACL categories.
func (c *command) categories() []string {
	var list []string
	for _, of := range []struct {
		flag redis.Flags
		name string
	}{{redis.Write, "@write"}, {redis.ReadOnly, "@read"}, {redis.Admin, "@admin"}, {redis.Admin, "@dangerous"}, {redis.Fast, "@fast"}} {
		if c.Flags&of.flag != 0 {
			list = append(list, of.name)
		}
	}
	if c.Flags&redis.Fast == 0 {
		list = append(list, "@slow")
	}
	switch c.Group {
	case "generic":
		return append(list, "@keyspace")
	case "server", "cluster":
		return list
	case "sorted-set":
		return append(list, "@sortedset")
	}
	return append(list, "@"+c.Group)
}

func documentCommands(_ context.Context, s *session, args [][]byte) {
	if len(args) > maxDescribed {
		s.Fail(redis.ErrReplyTooLarge)
		return
	}
	list := slices.DeleteFunc(s.door.commands.named(args), func(c *command) bool { return c == nil })
	s.Map(len(list))
	for _, cmd := range list {
		s.Text(cmd.Name)
		writeDocs(&s.Reply, cmd)
	}
}

func writeDocs(w *redis.Reply, c *command) {
	facts := [][2]string{{"summary", c.summary()}, {"since", c.Since}, {"group", c.Group}}
	arguments := argumentsOf(c.Syntax)
	w.Map(len(facts) + min(len(arguments), 1) + min(len(c.sub), 1))
	for _, f := range facts {
		w.Text(f[0])
		w.Text(f[1])
	}
	if len(arguments) > 0 {
		w.Text("arguments")
		writeArguments(w, arguments)
	}
	if len(c.sub) > 0 {
		w.Text("subcommands")
		w.Map(len(c.sub))
		for i := range c.sub {
			w.Text(c.sub[i].Name)
			writeDocs(w, &c.sub[i])
		}
	}
}

// summary says how the command is different from that of Redis.
func (c *command) summary() string {
	if c.Differs == "" {
		return "Behaves as in Redis"
	}
	return "Differs from Redis: " + c.Differs
}

func nameCommands(_ context.Context, s *session, args [][]byte) {
	wanted := func(*command) bool { return true }
	if len(args) > 2 {
		if len(args) != 5 || !bytes.EqualFold(args[2], []byte("filterby")) {
			s.Fail(redis.ErrSyntax)
			return
		}
		what := bytes.ToLower(args[4])
		switch string(bytes.ToLower(args[3])) {
		case "pattern":
			if len(what) > maxPatterns {
				s.Fail(redis.ErrPatternCost)
				return
			}
			wanted = func(c *command) bool { return redis.Match(what, []byte(c.Name)) }
		case "aclcat":
			wanted = func(c *command) bool { return slices.Contains(c.categories(), "@"+string(what)) }
		case "module": // there are none
			wanted = func(*command) bool { return false }
		default:
			s.Fail(redis.ErrSyntax)
			return
		}
	}
	var names []string
	for _, cmd := range s.door.commands.sorted() {
		if wanted(cmd) {
			names = append(names, cmd.Name)
		}
		for i := range cmd.sub {
			if wanted(&cmd.sub[i]) {
				names = append(names, cmd.sub[i].Name)
			}
		}
	}
	s.Array(len(names))
	for _, name := range names {
		s.Text(name)
	}
}

func keysOf(_ context.Context, s *session, args [][]byte) {
	args = args[2:]
	cmd, err := s.door.commands.resolve(args)
	switch {
	case s.door.commands.find(args[0]) == nil:
		s.Fail(redis.Error("ERR Invalid command specified"))
		return
	case err != nil:
		s.Fail(redis.Error("ERR Invalid number of arguments specified for command"))
		return
	}
	list := cmd.keysIn(args)
	if list == nil {
		s.Fail(redis.Error("ERR The command has no key arguments"))
		return
	}
	s.Bulks(list)
}
