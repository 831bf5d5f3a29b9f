package redis

import (
	"slices"

	"github.com/chordkv/chord/node"
)

// Change applies a command to one key and writes the reply. It must have no other effects, because the caller may
// discard the value and run it again. Any number of changes to one [Value] add up to a single write.
type Change func(v *Value, w *Reply)

// Txn is a [Change] of several keys. It gets their values in the order in which its parser returned the keys. A key
// that appears twice has the same *Value both times.
type Txn func(values []*Value, w *Reply)

// Query reads several keys and writes the reply. If it returns an error, it has written nothing. An [Error] is meant
// for the client; any other error comes from reading a collection.
type Query func(values []*Value, w *Reply) error

// Answer writes the reply to a command that ran as a single operation. refused means that the operation's condition
// did not hold.
type Answer func(w *Reply, r *node.Result, refused bool)

// Command describes a Redis command. A command on keys sets one of ParseKey, ParseTxn and ParseQuery. The parsers
// expect a number of arguments that [Command.Accepts], and their results alias the arguments. If a parser returns an
// error, that error is the reply and no key needs to be read.
type Command struct {
	Name    string // in lower case; "client|id" for a subcommand
	Syntax  string // the arguments, as Redis's documentation writes them
	Arity   int    // the number of arguments including the name; -n means at least n
	Flags   Flags
	Keys    KeySpec
	Group   string // the section of Redis's documentation
	Since   string // the Redis version that introduced the command
	Differs string // how the command differs from Redis, for docs/redis.md and COMMAND DOCS

	// ParseKey parses a command that treats each of its keys separately. It gets the arguments for one key, as
	// [Command.EachKey] passes them. [Command.Merger] combines the replies.
	ParseKey func(args [][]byte) (Change, error)

	// ParseOp is an optional fast path beside ParseKey: it returns an equivalent operation that needs no prior read. The
	// caller sets the key. A nil Answer means that these arguments need ParseKey.
	ParseOp func(args [][]byte) (node.Op, Answer)

	// ParseTxn parses a command that changes several keys atomically. It gets all arguments, including the name.
	ParseTxn func(args [][]byte) (keys [][]byte, do Txn, err error)

	// ParseQuery parses a read-only command that needs all of its keys at once. It gets all arguments.
	ParseQuery func(args [][]byte) (keys [][]byte, do Query, err error)

	// Cache is optional beside ParseQuery. After the query has succeeded on a single key, Cache may store the result in
	// the value. Skipping it never changes a later result of the query, so it runs only if the client may write the key.
	Cache func(v *Value)

	// ParseBlocking is set if the command may wait. It gets the arguments from Keys.First on. Inside MULTI and scripts
	// such a command does not wait, and ParseKey or ParseTxn applies.
	ParseBlocking func(args [][]byte) (*Blocking, error)

	// ParseStreamRead is set for XREAD and XREADGROUP, beside ParseQuery or ParseTxn. It gets all arguments.
	ParseStreamRead func(args [][]byte) (*StreamRead, error)

	// Sub lists the subcommands, which the first argument selects. A command that has any sets no parser.
	Sub []Command

	merge     mergeKind // how the replies for several keys are combined
	numKeysAt int       // the position of the numkeys argument, if a command with ParseKey has one
	stores    bool      // see Stores
}

// Commands returns the commands on strings, keys, hashes, lists, sets, sorted sets, streams and HyperLogLogs.
func Commands() []Command {
	return exemptCommands(slices.Concat(
		stringCommands, bitCommands, keyCommands, hashCommands, listCommands, setCommands, sortedSetCommands,
		moveCommands, storeCommands, streamCommands, hyperLogLogCommands, dumpCommands,
	))
}

// KeySpec gives the positions of a command's keys among its arguments, as COMMAND reports them. A negative Last counts
// from the end.
type KeySpec struct{ First, Last, Step int }

var (
	oneKey  = KeySpec{1, 1, 1}
	allKeys = KeySpec{1, -1, 1}
	pairs   = KeySpec{1, -1, 2}
)

// Flags are the properties of a command.
type Flags uint16

// COMMAND reports all of these flags except MetadataOnly and Peeks.
const (
	Write        Flags = 1 << iota // it may modify keys
	ReadOnly                       // it only reads keys
	DenyOOM                        // a full store rejects it if it adds data; see fullstore.go
	Admin                          // it is an administrative command
	NoScript                       // scripts may not call it
	Fast                           // it takes constant or logarithmic time in Redis
	MovableKeys                    // the positions of its keys depend on the arguments
	Blocks                         // it may wait
	PubSub                         // it belongs to publish and subscribe
	MetadataOnly                   // it needs the type, size or expiry of a value, but not its bytes
	Peeks                          // it inspects a key for a tool, which does not count as a use of the key
)

var flagNames = []string{"write", "readonly", "denyoom", "admin", "noscript", "fast", "movablekeys", "blocking", "pubsub"}

// Names returns the flags as COMMAND reports them.
func (f Flags) Names() []string {
	var names []string
	for i, name := range flagNames {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// Select returns the subcommand that args name, or nil if there is no such subcommand. It returns c itself if c is nil
// or has no subcommands, or if there is only the command's name.
func (c *Command) Select(args [][]byte) *Command {
	if c == nil || c.Sub == nil || len(args) < 2 {
		return c
	}
	for i := range c.Sub {
		if isWord(args[1], c.Sub[i].Name[len(c.Name)+1:]) {
			return &c.Sub[i]
		}
	}
	return nil
}

// Accepts reports whether n arguments, including the name, satisfy the command's arity.
func (c *Command) Accepts(n int) bool { return n == c.Arity || c.Arity < 0 && n >= -c.Arity }

// AcceptsPart reports whether the command has a ParseKey, and [Command.EachKey] can pass n arguments for one key.
func (c *Command) AcceptsPart(n int) bool {
	switch {
	case c.ParseKey == nil:
		return false
	case c.numKeysAt > 0:
		return c.Accepts(n - 1)
	case c.merge == singleKey:
		return c.Accepts(n + c.Keys.First)
	}
	return n == c.Keys.Step
}

// SingleKey reports whether the command always uses exactly one key, which is its first.
func (c *Command) SingleKey() bool {
	return c.ParseKey != nil && c.merge == singleKey && c.numKeysAt == 0
}

// EachKey calls fn for each key of a command with ParseKey, passing the arguments from that key up to the next. It
// reports false, without calling fn, if the last key lacks arguments.
func (c *Command) EachKey(args [][]byte, fn func(args [][]byte)) bool {
	if c.numKeysAt > 0 { // the first key, followed by the whole command
		fn(slices.Insert(slices.Clone(args), 0, args[c.numKeysAt+1]))
		return true
	}
	args = args[c.Keys.First:]
	if c.merge == singleKey {
		fn(args)
		return true
	}
	if len(args)%c.Keys.Step != 0 {
		return false
	}
	for ; len(args) > 0; args = args[c.Keys.Step:] {
		fn(args[:c.Keys.Step])
	}
	return true
}

// Repeats counts how often MSET names each key, so that the caller can skip all but the last value. It returns nil for
// other commands.
func (c *Command) Repeats(args [][]byte) map[string]int {
	if c.merge != mergeOK {
		return nil
	}
	times := make(map[string]int)
	c.EachKey(args, func(args [][]byte) { times[string(args[0])]++ })
	return times
}

// KeysIn returns the keys among the arguments of a command. If an invalid numkeys hides them, it returns those it can
// find.
func (c *Command) KeysIn(args [][]byte) (keys [][]byte) {
	switch {
	case c.ParseStreamRead != nil:
		if r, err := c.ParseStreamRead(args); err == nil {
			keys = r.Keys
		}
	case c.Flags&MovableKeys != 0 && c.ParseTxn != nil:
		keys, _, _ = c.ParseTxn(args)
	case c.Flags&MovableKeys != 0 && c.ParseQuery != nil:
		keys, _, _ = countedKeys(c.Name, args[1:])
	case c.numKeysAt > 0:
		keys, _, _ = countedKeys(c.Name, args[c.numKeysAt:])
	case c.Keys != KeySpec{}:
		last := c.Keys.Last
		if last < 0 {
			last += len(args)
		}
		keys = slices.Grow(keys, max((last-c.Keys.First)/c.Keys.Step+1, 0))
		for i := c.Keys.First; i <= last; i += c.Keys.Step {
			keys = append(keys, args[i])
		}
	}
	return keys
}
