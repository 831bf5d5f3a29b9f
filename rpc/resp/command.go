package resp

import (
	"context"
	"slices"
	"strings"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// command is a row of the table from which everything comes that depends on what commands there are: who carries them
// out, the check of their arguments, what COMMAND says, and the page docs/redis.md.
//
// A command on keys says in key what it does to one of them, as a change of its value: MULTI and scripts put several
// into one write, and that is all a new one needs. The others have serve.
type command struct {
	name    string    // in lower case; of a subcommand behind that of its command: client|id
	syntax  string    // what comes behind the name
	arity   int       // how many arguments, with the name; negative: that many or more
	flags   flags     // what else is to be known before it is carried out
	keys    keys      // where its keys stand
	group   string    // of Redis's documentation
	since   string    // the version of Redis that has it
	differs string    // from Redis, in a sentence for docs/redis.md
	sub     []command // instead of all below: what its first argument may say

	// key reads the arguments from a key on, up to the next one, and returns what the command does to that key. Errors are
	// those of the arguments: nothing is read or written then.
	key  func(args [][]byte) (change, error)
	join join // of a command with several keys: what their replies become

	// quick, if set, is the same as key where that is a single operation of the ring: no value has to be read first. The
	// key and copies of the slices are filled in afterwards. Without an answer it is not possible with these arguments.
	quick func(args [][]byte) (node.Op, answer)

	// waits, besides key, reads the same arguments of a command that may wait until a key has something for it.
	waits func(args [][]byte) (*waiting, error)

	// counted, if set, is where a command with key says how many keys follow. Then key gets the first of them, and all
	// arguments behind that.
	counted int

	// several reads the arguments of a command on several keys, which change together if they have one {tag}. If they have
	// not, serve carries it out, if it is set.
	several func(args [][]byte) (keys [][]byte, do several, err error)

	serve func(ctx context.Context, s *session, args [][]byte)

	// plan, instead of both, puts the command into the pipeline itself: a script says only when it runs what it does.
	plan func(ctx context.Context, s *session, args [][]byte)

	metric *door.Command // of a Door
}

// answer replies to a command that was a single write. refused says that its condition did not hold.
type answer func(w *reply, r *node.Result, refused bool)

// keys are the places of a command's keys among its arguments, as COMMAND says them; last counts from the end if it is
// negative.
type keys struct{ first, last, step int }

var (
	oneKey  = keys{1, 1, 1}
	allKeys = keys{1, -1, 1}
	pairs   = keys{1, -1, 2}
)

// flags are those of COMMAND that mean something here.
type flags uint16

const (
	write    flags = 1 << iota
	readonly       // of a command with key: it changes nothing, so it needs no more than a read
	denyoom
	admin
	noscript
	fast
	movable // its arguments say where the keys are
	blocks  // it may wait
	pubsub
	bare      // not in COMMAND: the value itself is not needed
	aside     // nor this: it touches neither keys nor the connection, so it need not wait for others
	direct    // nor this: MULTI does not put it off
	early     // nor this: it may come before the client has logged in
	listening // nor this: a client of RESP2 may use it while it has subscribed to something
)

var flagNames = []string{"write", "readonly", "denyoom", "admin", "noscript", "fast", "movablekeys", "blocking", "pubsub"}

func (f flags) names() []string {
	var names []string
	for i, name := range flagNames {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// tables are the commands by the files that have them.
var tables = [][]command{
	stringCommands, forHashes, forLists, forSets, forSortedSets, forSeveral, forStores,
	keyCommands, scanCommands, connectionCommands, serverCommands, transactionCommands, scriptCommands, subscribeCommands, publishCommands,
}

// commands finds a command by its name.
type commands map[string]*command

func newCommands(tables [][]command, metrics *door.Metrics) commands {
	all := make(commands)
	for _, table := range tables {
		for _, cmd := range table {
			if cmd.sub != nil {
				cmd.sub = append(slices.Clone(cmd.sub), help(cmd))
			}
			cmd.metric = metrics.Command(cmd.name)
			for i := range cmd.sub {
				cmd.sub[i].metric = metrics.Command(cmd.sub[i].name)
			}
			all[cmd.name] = &cmd
		}
	}
	return all
}

// maxName is more than the longest name of a command.
const maxName = 32

// find returns the command of a name in any case, nil if there is none.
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

// resolve returns the command that the arguments name, with its subcommand if it has some, and checks their number.
func (c commands) resolve(args [][]byte) (*command, error) {
	cmd := c.find(args[0])
	if cmd == nil {
		return nil, unknownCommand(args)
	}
	if cmd.sub != nil && len(args) > 1 {
		sub := cmd.find(args[1])
		if sub == nil {
			return nil, failure("ERR unknown subcommand '" + short(args[1], 128) + "'. Try " + strings.ToUpper(cmd.name) + " HELP.")
		}
		cmd = sub
	}
	if len(args) != cmd.arity && (cmd.arity >= 0 || len(args) < -cmd.arity) {
		return nil, wrongNumber(cmd.name)
	}
	return cmd, nil
}

// find returns a subcommand, nil if there is none of the name.
func (c *command) find(name []byte) *command {
	for i := range c.sub {
		if strings.EqualFold(c.sub[i].name[len(c.name)+1:], string(name)) {
			return &c.sub[i]
		}
	}
	return nil
}

// repeated returns how often each key comes in a command of which only the last value of a key stays, nil for others.
func (c *command) repeated(args [][]byte) map[string]int {
	if c.join != allOK {
		return nil
	}
	times := make(map[string]int)
	c.each(args, func(args [][]byte) { times[string(args[0])]++ })
	return times
}

// each calls fn for every key of a command with its arguments from there up to the next key. It reports false if the
// arguments are not whole.
func (c *command) each(args [][]byte, fn func(args [][]byte)) bool {
	if c.counted > 0 {
		fn(slices.Insert(slices.Clone(args), 0, args[c.counted+1]))
		return true
	}
	if c.join == single {
		fn(args[c.keys.first:])
		return true
	}
	args = args[c.keys.first:]
	if len(args)%c.keys.step != 0 {
		return false
	}
	for ; len(args) > 0; args = args[c.keys.step:] {
		fn(args[:c.keys.step])
	}
	return true
}

// keysIn returns the keys among a command's arguments.
func (c *command) keysIn(args [][]byte) (list [][]byte) {
	switch {
	case c.flags&movable != 0 && c.plan != nil:
		list, _, _ = scriptKeys(args)
	case c.counted > 0:
		list, _, _ = countedKeys(c.name, args[c.counted:])
	case c.keys != keys{}:
		last := c.keys.last
		if last < 0 {
			last += len(args)
		}
		for i := c.keys.first; i <= last; i += c.keys.step {
			list = append(list, args[i])
		}
	}
	return list
}

// allKeysIn is keysIn, also of commands that say how many keys they have.
func (c *command) allKeysIn(args [][]byte) [][]byte {
	switch {
	case c.flags&movable != 0 && c.several != nil:
		list, _, _ := c.several(args)
		return list
	case c.flags&movable != 0 && c.serve != nil:
		list, _, _ := countedKeys(c.name, args[1:])
		return list
	}
	return c.keysIn(args)
}
