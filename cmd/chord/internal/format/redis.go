package format

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/cli"
)

// redisCommands carries out commands as a Redis does that was empty: what is imported is what they leave.
type redisCommands struct {
	redisKeys
	db       int   // that is selected
	log      bool  // they are those of an append-only file, or written like these: each one has changed something
	line     int64 // of the command, 0 in files whose lines mean nothing
	commands int64 // begun
	warned   bool  // that the beginning may be missing
	inMulti  bool  // for EXEC
	queued   [][][]byte
}

type redisEffect func(c *redisCommands, name string, args [][]byte) error

// redisEffects are the commands that make and change strings, those for keys of any type, and those that look at
// several collections.
var redisEffects map[string]redisEffect

func init() { // because EXEC uses it
	redisEffects = map[string]redisEffect{
		"SET": (*redisCommands).set, "SETNX": (*redisCommands).setShort, "GETSET": (*redisCommands).setShort,
		"SETEX": (*redisCommands).setExpiring, "PSETEX": (*redisCommands).setExpiring,
		"MSET": (*redisCommands).setMany, "MSETNX": (*redisCommands).setMany,
		"EXPIRE": (*redisCommands).expire, "PEXPIRE": (*redisCommands).expire,
		"EXPIREAT": (*redisCommands).expire, "PEXPIREAT": (*redisCommands).expire,
		"PERSIST": (*redisCommands).persist, "GETEX": (*redisCommands).getExpiring,
		"DEL": (*redisCommands).del, "UNLINK": (*redisCommands).del, "GETDEL": (*redisCommands).del,
		"RENAME": (*redisCommands).rename, "RENAMENX": (*redisCommands).rename,
		"COPY": (*redisCommands).copy, "MOVE": (*redisCommands).move,
		"SELECT": (*redisCommands).selectDatabase, "SWAPDB": (*redisCommands).swap,
		"FLUSHDB": (*redisCommands).flush, "FLUSHALL": (*redisCommands).flush,
		"LMOVE": (*redisCommands).moveElement, "BLMOVE": (*redisCommands).moveElement, "SMOVE": (*redisCommands).moveElement,
		"RPOPLPUSH": (*redisCommands).moveElement, "BRPOPLPUSH": (*redisCommands).moveElement,
		"SINTERSTORE": (*redisCommands).store, "SUNIONSTORE": (*redisCommands).store, "SDIFFSTORE": (*redisCommands).store,
		"ZINTERSTORE": (*redisCommands).store, "ZUNIONSTORE": (*redisCommands).store, "ZDIFFSTORE": (*redisCommands).store,
		"ZRANGESTORE": (*redisCommands).store, "GEOSEARCHSTORE": (*redisCommands).store,
		"BITOP": (*redisCommands).bitOp, "PFMERGE": (*redisCommands).pfMerge,
		"SORT": (*redisCommands).sort, "MSETEX": (*redisCommands).setManyExpiring,
		"RESTORE": (*redisCommands).restore, "RESTORE-ASKING": (*redisCommands).restore,
		"GEORADIUS": (*redisCommands).geoRadius, "GEORADIUSBYMEMBER": (*redisCommands).geoRadius,
		"MULTI": (*redisCommands).transaction, "EXEC": (*redisCommands).transaction, "DISCARD": (*redisCommands).transaction,
	}
}

// redisReads change nothing that is imported. Redis logs PFCOUNT, but it only updates a cached result.
var redisReads = strings.Fields(`PING ECHO AUTH HELLO CLIENT INFO DBSIZE WATCH UNWATCH PUBLISH SCRIPT FUNCTION TOUCH EXISTS
	TYPE KEYS SCAN TTL PTTL GET MGET GETRANGE STRLEN GETBIT BITCOUNT BITPOS BITFIELD_RO PFCOUNT PFDEBUG SPUBLISH`)

// do takes a command and its arguments. An error ends the reading: without the command, what the others leave is not
// what was there. A mistake that concerns one key alone becomes that key's.
func (c *redisCommands) do(line int64, args [][]byte) error {
	c.line = line
	c.commands++
	err := c.execute(args)
	if errors.Is(err, errUnsupported) || err != nil && c.o.completeLog && !errors.Is(err, errEvicted) {
		err = fmt.Errorf("%w%s", err, c.remedy())
	}
	switch {
	case err == nil:
		return c.evict()
	case line > 0:
		return fmt.Errorf("line %d: %w", line, err)
	}
	return fmt.Errorf("command %d: %w", c.commands, err)
}

func (c *redisCommands) execute(args [][]byte) error {
	if len(args) == 0 {
		return nil
	}
	name := strings.ToUpper(string(args[0]))
	if c.inMulti && name != "EXEC" && name != "DISCARD" {
		c.queued = append(c.queued, args)
		return nil
	}
	args = args[1:]
	if effect := redisEffects[name]; effect != nil {
		return effect(c, name, args)
	}
	if _, ok := stringEdits[name]; ok {
		return c.edit(name, args)
	}
	if _, ok := redisTypes[name]; ok {
		return c.collect(name, args)
	}
	if slices.Contains(redisReads, name) {
		return nil
	}
	return fmt.Errorf("%w %.20q", errUnsupported, name)
}

var errUnsupported = errors.New("unsupported command")

// remedy is how to get a file that can be read.
func (c *redisCommands) remedy() string {
	if !c.log {
		return "; if this line is part of a multi-line value, dump the data as JSON or RESP instead"
	}
	return "; import a snapshot instead, which \"redis-cli --rdb dump.rdb\" downloads"
}

// end is for the end of the file.
func (c *redisCommands) end() error {
	if c.inMulti {
		return errors.New("the file is truncated between MULTI and EXEC")
	}
	left := c.inOrder()
	for _, k := range left {
		if c.log && k.kind == deleted {
			return c.missing("DEL", k.Key)
		}
	}
	for _, k := range left {
		if err := c.emitKey(k); err != nil {
			return err
		}
	}
	return nil
}

// missing is the error for a command on a key that no earlier command has created. In a log that is known to be
// complete, such a command has no effect, as in Redis.
func (c *redisCommands) missing(name string, key []byte) error {
	if c.o.completeLog {
		return nil
	}
	err := fmt.Errorf("%s %s: no earlier command in the file creates this key", name, QuoteKey(key))
	if c.log {
		err = fmt.Errorf("%w, so the beginning of the Redis append-only file is missing; %s", err, wholeLog)
	}
	return err
}

// wholeLog is where all of an append-only file is.
const wholeLog = "import the whole appendonlydir directory"

// warnMissing is about a command that also works if nothing has made the key, as at the end of an append-only file.
func (c *redisCommands) warnMissing(name string, key []byte) {
	if c.log && !c.o.completeLog && !c.warned {
		c.warned = true
		c.o.warn(fmt.Sprintf("%s %s modifies a key that no earlier command creates. If this is only the tail of an append-only file, %s.", name, QuoteKey(key), wholeLog))
	}
}

// transaction is MULTI, EXEC and DISCARD.
func (c *redisCommands) transaction(name string, _ [][]byte) error {
	if !c.inMulti && name != "MULTI" {
		return fmt.Errorf("%s has no preceding MULTI", name)
	}
	commands := c.queued
	c.inMulti, c.queued = name == "MULTI", nil
	if name != "EXEC" {
		return nil
	}
	for _, args := range commands {
		if err := c.execute(args); err != nil {
			return err
		}
	}
	return nil
}

// wrongCount says that a command cannot have so many arguments.
func wrongCount(name string, args [][]byte) error {
	return fmt.Errorf("wrong number of arguments for the command %s: found %s", name, cli.Plural(int64(len(args)), "argument"))
}

func (c *redisCommands) selectDatabase(name string, args [][]byte) (err error) {
	if len(args) != 1 {
		return wrongCount(name, args)
	}
	c.db, err = parseDatabase(args[0])
	return err
}

func (c *redisCommands) swap(name string, args [][]byte) error {
	if len(args) != 2 {
		return wrongCount(name, args)
	}
	a, err := parseDatabase(args[0])
	if err != nil {
		return err
	}
	b, err := parseDatabase(args[1])
	if err != nil {
		return err
	}
	return c.exchange(a, b)
}

// flush is FLUSHDB and FLUSHALL.
func (c *redisCommands) flush(name string, _ [][]byte) error {
	if name == "FLUSHDB" {
		return c.clear(c.db)
	}
	for db := range c.databases {
		if err := c.clear(db); err != nil {
			return err
		}
	}
	return nil
}
