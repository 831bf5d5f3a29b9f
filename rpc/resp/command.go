package resp

import (
	"context"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

// spec describes a command to clients and, for a command on keys, holds the engine's implementation.
type spec = redis.Command

// serveFunc executes a command and writes its reply to the session.
type serveFunc = func(ctx context.Context, s *session, args [][]byte)

// command is a row of the command table. Dispatch, argument counts, the replies to COMMAND and the list in
// docs/redis.md are all derived from that table.
//
// The rows for commands on keys come from [redis.Commands]. The others set one of sub, serve and plan.
type command struct {
	spec
	mode mode
	// oneStep is set if the command is always one step on one key, as most commands are.
	oneStep bool
	brief   bool      // it is one of briefWrites
	bulky   bool      // it is one of bulkyWrites
	cost    load.Cost // see costPerKey

	sub   []command // subcommands, selected by the first argument
	serve serveFunc // runs the command at once
	plan  serveFunc // adds the command to the pipeline; a script, for example, is not known to read or write until it runs

	metric *door.Command
	stats  *commandStats
}

var (
	oneKey  = redis.KeySpec{First: 1, Last: 1, Step: 1}
	allKeys = redis.KeySpec{First: 1, Last: -1, Step: 1}
)

// mode says in which states of a connection a command may run.
type mode uint8

const (
	stateless       mode = 1 << iota // it uses neither keys nor connection state, so it need not wait for earlier commands
	immediate                        // MULTI does not queue it
	beforeAuth                       // it is allowed before authentication
	whileSubscribed                  // it is allowed on a RESP2 connection that has subscriptions
	walksKeys                        // it lists or counts keys, which a program can do in a single-shard database
	prospective                      // it affects only later commands, so it need not wait for earlier ones
)

// tables lists all commands.
var tables = [][]command{
	engineCommands(), scanCommands, connectionCommands, serverCommands, transactionCommands, scriptCommands, subscribeCommands, publishCommands,
}

// engineCommands returns the rows for the commands on keys.
func engineCommands() (table []command) {
	for _, cmd := range redis.Commands() {
		row := command{spec: cmd, serve: acrossTags(&cmd)}
		if cmd.ParseQuery != nil {
			row.serve = serveQuery
		}
		for _, sub := range cmd.Sub {
			row.sub = append(row.sub, command{spec: sub})
		}
		table = append(table, row)
	}
	return table
}

// commands maps lower-case names to commands.
type commands map[string]*command

func newCommands(tables [][]command, metrics *door.Metrics) commands {
	all := make(commands)
	for _, table := range tables {
		for _, cmd := range table {
			if cmd.sub != nil {
				cmd.sub = append(slices.Clone(cmd.sub), help(cmd))
			}
			cmd.metric, cmd.stats = metrics.Command(cmd.Name), new(commandStats)
			special := cmd.ParseBlocking != nil || cmd.ParseStreamRead != nil || cmd.ParseTxn != nil || cmd.ParseQuery != nil
			cmd.oneStep = cmd.SingleKey() && !special
			cmd.brief, cmd.bulky = slices.Contains(briefWrites, cmd.Name), slices.Contains(bulkyWrites, cmd.Name)
			cmd.cost = costPerKey(&cmd)
			for i := range cmd.sub {
				cmd.sub[i].cost = costPerKey(&cmd.sub[i])
				cmd.sub[i].metric, cmd.sub[i].stats = metrics.Command(cmd.sub[i].Name), new(commandStats)
			}
			all[cmd.Name] = &cmd
		}
	}
	return all
}

// maxName exceeds the length of every command name.
const maxName = 32

// find returns the command with that name, ignoring case, or nil.
func (c commands) find(name []byte) *command {
	var lower [maxName]byte
	if len(name) > maxName {
		return nil
	}
	for i, b := range name {
		if b >= 'A' && b <= 'Z' {
			b |= 0x20
		}
		lower[i] = b
	}
	return c[string(lower[:len(name)])]
}

// resolve returns the command or subcommand that args name, and checks the number of arguments.
func (c commands) resolve(args [][]byte) (*command, error) {
	cmd := c.find(args[0])
	if cmd == nil {
		return nil, unknownCommand(args)
	}
	if cmd.sub != nil && len(args) > 1 {
		sub := cmd.find(args[1])
		if sub == nil {
			return nil, unknownSubcommand(cmd, args[1])
		}
		cmd = sub
	}
	if !cmd.Accepts(len(args)) {
		return nil, redis.WrongArity(cmd.Name)
	}
	return cmd, nil
}

// find returns the subcommand with that name, or nil.
func (c *command) find(name []byte) *command {
	for i := range c.sub {
		if strings.EqualFold(c.sub[i].Name[len(c.Name)+1:], string(name)) {
			return &c.sub[i]
		}
	}
	return nil
}

// keysIn returns the keys among the arguments of a command, or nil if the arguments are invalid.
func (c *command) keysIn(args [][]byte) [][]byte {
	if c.Flags&redis.MovableKeys != 0 && c.plan != nil {
		keys, _, _ := scriptKeys(args)
		return keys
	}
	return c.KeysIn(args)
}
