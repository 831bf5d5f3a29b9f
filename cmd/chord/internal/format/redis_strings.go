package format

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// This file replays commands on strings and TTLs. Package redis computes their effect. What remains here is specific to
// a log: a key's history may be missing, a value may be too long to hold, and times count from the start of the import.

// timeOptions maps each command that sets a TTL to the equivalent option of SET and GETEX.
var timeOptions = map[string]string{"EXPIRE": "EX", "PEXPIRE": "PX", "EXPIREAT": "EXAT", "PEXPIREAT": "PXAT"}

func isTimeOption(word string) bool {
	return word == "EX" || word == "PX" || word == "EXAT" || word == "PXAT"
}

// stringEdits are the commands that compute a string from its old value, with their number of arguments, or 0 if
// it varies.
var stringEdits = map[string]int{
	"APPEND": 2, "SETRANGE": 3, "SETBIT": 3, "INCR": 1, "DECR": 1, "INCRBY": 2, "DECRBY": 2, "INCRBYFLOAT": 2,
	"BITFIELD": 0, "PFADD": 0,
}

// newKey returns a key that the current command creates.
func (c *redisCommands) newKey(key, value []byte) redisKey {
	return redisKey{Pair: Pair{Key: key, Value: value}, line: c.line}
}

// failKey records that a malformed command has left the value of its key unknown.
func (c *redisCommands) failKey(args [][]byte, why error) error {
	if len(args) == 0 {
		return why
	}
	if err := c.database(c.db).checkEvicted(args[0]); err != nil {
		return err
	}
	k := c.newKey(args[0], nil)
	k.err = why
	c.put(c.db, k)
	return nil
}

// simulate runs a command that depends only on whether a key exists and when it expires, so it also works if the value
// is unknown. k is nil for a missing key, and is not modified. simulate reports whether the command took effect.
func simulate(k *redisKey, command ...string) (applied bool, err error) {
	r := redis.ReplayOf(node.Plain, nil)
	if k != nil {
		r = redis.ReplayOf(node.Plain, []byte{})
		r.SetExpiry(min(k.Expires, node.MaxExpires))
	}
	reply, err := r.Apply(words(command...), 0)
	return string(reply) == "+OK\r\n" || string(reply) == ":1\r\n", err
}

// commandError is the error of package redis for a command on a key.
func commandError(name string, key []byte, err error) error {
	return fmt.Errorf("%s %s: %s", name, QuoteKey(key), strings.TrimPrefix(err.Error(), "ERR "))
}

// set is SET. It looks up the old key only for the options that need it, because a dump may overwrite an evicted key.
func (c *redisCommands) set(name string, args [][]byte) error {
	if len(args) < 2 {
		return c.failKey(args, wrongCount(name, args))
	}
	k, options := c.newKey(args[0], args[1]), args[2:]
	for i := 0; i < len(options); i++ {
		switch option := strings.ToUpper(string(options[i])); option {
		case "EX", "PX", "EXAT", "PXAT":
			if i++; i == len(options) {
				return c.failKey(args, fmt.Errorf("%s requires a number", option))
			}
			var err error
			if k.Expires, err = c.deadline(option, options[i]); err != nil {
				return c.failKey(args, err)
			}
		case "NX", "XX", "KEEPTTL":
			old, err := c.find(c.db, k.Key)
			if err != nil {
				return err
			}
			applied, err := simulate(old, "SET", "", "", option)
			if err != nil || !applied {
				return err
			}
			if option == "KEEPTTL" && old != nil {
				k.Expires = old.Expires
			}
		case "GET":
		case "IFEQ", "IFNE", "IFDEQ", "IFDNE":
			if i++; !c.log { // a server logs the command only if the condition held
				return c.failKey(args, fmt.Errorf("the SET option %s is not supported", option))
			}
		default:
			return c.failKey(args, fmt.Errorf("unknown SET option %q: quote a value that contains spaces", options[i]))
		}
	}
	c.put(c.db, k)
	return nil
}

// setShort rewrites SETNX and GETSET as SET.
func (c *redisCommands) setShort(name string, args [][]byte) error {
	if len(args) != 2 {
		return c.failKey(args, wrongCount(name, args))
	}
	if name == "SETNX" {
		args = append(args, []byte("NX"))
	}
	return c.set(name, args)
}

// setExpiring rewrites SETEX and PSETEX as SET.
func (c *redisCommands) setExpiring(name string, args [][]byte) error {
	if len(args) != 3 {
		return c.failKey(args, wrongCount(name, args))
	}
	option := map[string]string{"SETEX": "EX", "PSETEX": "PX"}[name]
	return c.set(name, [][]byte{args[0], args[2], []byte(option), args[1]})
}

// setMany is MSET and MSETNX.
func (c *redisCommands) setMany(name string, args [][]byte) error {
	if len(args) == 0 || len(args)%2 != 0 {
		return wrongCount(name, args)
	}
	for pairs := range slices.Chunk(args, 2) {
		if name == "MSETNX" {
			if ok, err := c.holds(c.db, pairs[0], false); err != nil || !ok {
				return err
			}
		}
	}
	for pairs := range slices.Chunk(args, 2) {
		c.put(c.db, c.newKey(pairs[0], pairs[1]))
	}
	return nil
}

// setManyExpiring is MSETEX. It sets all keys or none.
func (c *redisCommands) setManyExpiring(name string, args [][]byte) error {
	n := 0
	if len(args) > 0 {
		n, _ = strconv.Atoi(string(args[0]))
	}
	if n < 1 || n > (len(args)-1)/2 {
		return wrongCount(name, args)
	}
	pairs := args[1 : 1+2*n]
	var options [][]byte
	for _, option := range args[1+2*n:] {
		condition := strings.ToUpper(string(option))
		if condition != "NX" && condition != "XX" {
			options = append(options, option)
			continue
		}
		for pair := range slices.Chunk(pairs, 2) {
			if ok, err := c.holds(c.db, pair[0], condition == "XX"); err != nil || !ok {
				return err
			}
		}
	}
	for pair := range slices.Chunk(pairs, 2) {
		if err := c.set(name, slices.Concat(pair, options)); err != nil {
			return err
		}
	}
	return nil
}

// edit applies one of stringEdits.
func (c *redisCommands) edit(name string, args [][]byte) error {
	if count := stringEdits[name]; len(args) == 0 || count > 0 && len(args) != count {
		return wrongCount(name, args)
	}
	old, err := c.find(c.db, args[0])
	if err != nil {
		return err
	}
	k := c.newKey(args[0], nil)
	switch {
	case old == nil || c.vanished(old, redisType{}):
		c.warnMissing(name, k.Key)
	case old.kind != "" || old.Form != node.Plain:
		return fmt.Errorf("%s %s: the key holds a %s", name, QuoteKey(k.Key), old.typeName())
	case old.Value == nil:
		return nil // the value stays unknown, or too long
	default:
		k.Value, k.Expires, k.editor = old.Value, old.Expires, old.editor
	}
	if k.editor == nil {
		k.editor = redis.ReplayOf(node.Plain, k.Value)
	}
	err = redis.ErrTooLarge
	if !slices.ContainsFunc(args, func(arg []byte) bool { return arg == nil }) { // the reader replaces an argument that is too long with nil
		_, err = k.editor.Apply(append([][]byte{[]byte(name)}, args...), c.o.maxBytes)
	}
	switch {
	case errors.Is(err, redis.ErrTooLarge):
		k.Value, k.editor = nil, nil
	case err != nil:
		return commandError(name, k.Key, err)
	case !k.editor.Found():
		return nil
	default:
		if k.Value = k.editor.Value(); k.Value == nil {
			k.Value = []byte{} // nil would mean too long
		}
	}
	c.put(c.db, k)
	return nil
}

// pfMerge is PFMERGE. If one of its keys is unknown or too long, so is the result.
func (c *redisCommands) pfMerge(name string, args [][]byte) error {
	if len(args) == 0 {
		return wrongCount(name, args)
	}
	result := c.newKey(args[0], nil)
	sketches := make(map[string]*redis.Replay)
	for i, key := range args {
		k, err := c.find(c.db, key)
		switch {
		case err != nil:
			return err
		case k == nil:
			sketches[string(key)] = redis.ReplayOf(node.Plain, nil)
			continue
		case !k.known() || k.Form == node.Plain && k.Value == nil:
			result.kind, result.err = k.kind, k.err
			c.put(c.db, result)
			return nil
		case i == 0:
			result.Expires = k.Expires
		}
		sketches[string(key)] = k.open()
	}
	merged := sketches[string(args[0])]
	switch err := merged.Store(append(words(name), args...), func(key []byte) *redis.Replay { return sketches[string(key)] }, c.o.maxBytes); {
	case err == nil:
		result.Value = merged.Value()
	case !errors.Is(err, redis.ErrStringTooLong):
		return commandError(name, result.Key, err)
	}
	c.put(c.db, result)
	return nil
}

// bitOp is BITOP. If a source is unknown or too long, so is the result.
func (c *redisCommands) bitOp(name string, args [][]byte) error {
	if len(args) < 3 {
		return wrongCount(name, args)
	}
	if err := c.database(c.db).checkEvicted(args[1]); err != nil {
		return err
	}
	result := c.newKey(args[1], nil)
	sources := make(map[string]*redis.Replay)
	var values [][]byte
	for _, key := range args[2:] {
		k, err := c.find(c.db, key)
		switch {
		case err != nil:
			return err
		case k == nil:
			sources[string(key)] = redis.ReplayOf(node.Plain, nil)
		case !k.known() || k.Form == node.Plain && k.Value == nil:
			result.kind, result.err = k.kind, k.err
			c.put(c.db, result)
			return nil
		default:
			sources[string(key)] = k.open()
		}
		values = append(values, sources[string(key)].Value())
	}
	if operation := newBitOperations[strings.ToUpper(string(args[0]))]; operation != nil {
		result.Value = combineBits(operation, values)
	} else {
		r := redis.ReplayOf(node.Plain, nil)
		if err := r.Store(append(words(name), args...), func(key []byte) *redis.Replay { return sources[string(key)] }, c.o.maxBytes); err != nil {
			return commandError(name, result.Key, err)
		}
		result.Value = r.Value()
	}
	if len(result.Value) > 0 {
		c.put(c.db, result)
	} else {
		c.drop(c.db, result.Key)
	}
	return nil
}

// existing returns a key that an earlier command must have created. See missing for a nil key without an error.
func (c *redisCommands) existing(name string, key []byte) (*redisKey, error) {
	k, err := c.find(c.db, key)
	if err == nil && k == nil {
		err = c.missing(name, key)
	}
	return k, err
}

// expire is EXPIRE and its variants.
func (c *redisCommands) expire(name string, args [][]byte) error {
	if len(args) < 2 {
		return wrongCount(name, args)
	}
	k, err := c.existing(name, args[0])
	if k == nil {
		return err
	}
	deadline, err := c.deadline(timeOptions[name], args[1])
	if err != nil {
		return err
	}
	// Package redis takes no TTL beyond the ring's limit. The entry keeps the real one until Reader.Each.
	at := strconv.FormatInt(min(deadline, node.MaxExpires), 10)
	for _, condition := range args[2:] {
		applied, err := simulate(k, "PEXPIREAT", "", at, string(condition))
		if err != nil {
			return commandError(name, k.Key, err)
		}
		if !applied {
			return nil
		}
	}
	// A TTL of zero or less deletes the key. A deadline in the past does not, because it may have been in the future
	// when it was logged, and a later command may clear it.
	if k.Expires = deadline; !strings.HasSuffix(name, "AT") && deadline <= c.o.now.UnixMilli() {
		c.drop(c.db, k.Key)
	}
	return nil
}

func (c *redisCommands) persist(name string, args [][]byte) error {
	if len(args) != 1 {
		return wrongCount(name, args)
	}
	k, err := c.existing(name, args[0])
	if k != nil {
		k.Expires = 0
	}
	return err
}

// getExpiring rewrites GETEX as PERSIST or a variant of EXPIRE.
func (c *redisCommands) getExpiring(name string, args [][]byte) error {
	if len(args) == 1 {
		return nil
	}
	if len(args) == 2 && strings.EqualFold(string(args[1]), "PERSIST") {
		return c.persist(name, args[:1])
	}
	for command, option := range timeOptions {
		if len(args) == 3 && strings.EqualFold(string(args[1]), option) {
			return c.expire(command, [][]byte{args[0], args[2]})
		}
	}
	return wrongCount(name, args)
}

// deadline converts the argument of EX, PX, EXAT or PXAT to Unix milliseconds. A TTL counts from when the
// input was opened.
func (c *redisCommands) deadline(option string, text []byte) (int64, error) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("the argument of %s must be a number, but is %q", option, text)
	}
	n = min(max(n, -1<<50), 1<<50) // far beyond the ring's limit, but safe from overflow
	if !strings.HasPrefix(option, "PX") {
		n *= 1000
	}
	if !strings.HasSuffix(option, "AT") {
		n += c.o.now.UnixMilli()
	}
	return max(n, 1), nil
}
