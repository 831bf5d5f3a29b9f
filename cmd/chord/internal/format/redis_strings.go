package format

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file is what commands do to single keys.

// redisExpiry are the commands that say when a key expires, with the option that says it to SET and GETEX.
var redisExpiry = map[string]string{"EXPIRE": "EX", "PEXPIRE": "PX", "EXPIREAT": "EXAT", "PEXPIREAT": "PXAT"}

// newKey returns a key that the command makes.
func (c *redisCommands) newKey(key, value []byte) redisKey {
	return redisKey{Pair: Pair{Key: key, Value: value}, line: c.line}
}

// failKey is for a command from which nobody can tell what one key has.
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

// holds reports whether a key is there, or is not, as a command demands to have an effect.
func (c *redisCommands) holds(db int, key []byte, there bool) (bool, error) {
	k, err := c.find(db, key)
	return (k != nil) == there, err
}

func (c *redisCommands) set(name string, args [][]byte) error {
	if len(args) < 2 {
		return c.failKey(args, wrongCount(name, args))
	}
	k, options := c.newKey(args[0], args[1]), args[2:]
	for i := 0; i < len(options); i++ {
		switch option := strings.ToUpper(string(options[i])); option {
		case "EX", "PX", "EXAT", "PXAT":
			if i++; i == len(options) {
				return c.failKey(args, fmt.Errorf("%s without a number", option))
			}
			var err error
			if k.Expires, err = c.expiry(option, options[i]); err != nil {
				return c.failKey(args, err)
			}
		case "NX", "XX":
			if ok, err := c.holds(c.db, k.Key, option == "XX"); err != nil || !ok {
				return err
			}
		case "KEEPTTL":
			old, err := c.find(c.db, k.Key)
			if err != nil {
				return err
			}
			if old != nil {
				k.Expires = old.Expires
			}
		case "GET":
		default:
			return c.failKey(args, fmt.Errorf("unknown option %q of SET: a value with blanks is put in quotation marks", options[i]))
		}
	}
	c.put(c.db, k)
	return nil
}

// setShort is SETNX and GETSET.
func (c *redisCommands) setShort(name string, args [][]byte) error {
	if len(args) != 2 {
		return c.failKey(args, wrongCount(name, args))
	}
	if name == "SETNX" {
		args = append(args, []byte("NX"))
	}
	return c.set(name, args)
}

// setExpiring is SETEX and PSETEX.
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

// expire is EXPIRE and its kin.
func (c *redisCommands) expire(name string, args [][]byte) error {
	if len(args) < 2 {
		return wrongCount(name, args)
	}
	k, err := c.find(c.db, args[0])
	if err != nil {
		return err
	}
	if k == nil {
		return c.missing(name, args[0])
	}
	expires, err := c.expiry(redisExpiry[name], args[1])
	if err != nil {
		return err
	}
	for _, condition := range args[2:] {
		met := false
		switch strings.ToUpper(string(condition)) {
		case "NX":
			met = k.Expires == 0
		case "XX":
			met = k.Expires != 0
		case "GT":
			met = k.Expires != 0 && expires > k.Expires
		case "LT":
			met = k.Expires == 0 || expires < k.Expires
		default:
			return fmt.Errorf("unknown option %q of %s", condition, name)
		}
		if !met {
			return nil
		}
	}
	if k.Expires = expires; !strings.HasSuffix(name, "AT") && expires <= c.o.now.UnixMilli() {
		c.drop(c.db, k.Key) // while a time in the past may have been in the future when the command was written down
	}
	return nil
}

func (c *redisCommands) persist(name string, args [][]byte) error {
	if len(args) != 1 {
		return wrongCount(name, args)
	}
	k, err := c.find(c.db, args[0])
	if err != nil {
		return err
	}
	if k == nil {
		return c.missing(name, args[0])
	}
	k.Expires = 0
	return nil
}

// getExpiring is GETEX.
func (c *redisCommands) getExpiring(name string, args [][]byte) error {
	if len(args) == 1 {
		return nil
	}
	if len(args) == 2 && strings.EqualFold(string(args[1]), "PERSIST") {
		return c.persist(name, args[:1])
	}
	for command, option := range redisExpiry {
		if len(args) == 3 && strings.EqualFold(string(args[1]), option) {
			return c.expire(command, [][]byte{args[0], args[2]})
		}
	}
	return wrongCount(name, args)
}

// expiry reads a time as an option of SET has it: EX and PX count from now, EXAT and PXAT from 1970.
func (c *redisCommands) expiry(option string, text []byte) (int64, error) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n > 1<<50 || n < -1<<50 {
		return 0, fmt.Errorf("%s %q: want a number", option, text)
	}
	if !strings.HasPrefix(option, "PX") {
		n *= 1000
	}
	if !strings.HasSuffix(option, "AT") {
		n += c.o.now.UnixMilli()
	}
	return max(n, 1), nil
}

// del is DEL, UNLINK and GETDEL.
func (c *redisCommands) del(name string, keys [][]byte) error {
	if len(keys) == 0 {
		return wrongCount(name, keys)
	}
	some := false
	var none [][]byte
	for _, key := range keys {
		if err := c.database(c.db).checkEvicted(key); err != nil {
			return err
		}
		k, _ := c.find(c.db, key)
		if k == nil {
			none = append(none, key)
			continue
		}
		some = true
		c.drop(c.db, key)
	}
	for _, key := range none {
		if !some || !c.log {
			k := c.newKey(key, nil)
			k.kind = deleted
			c.put(c.db, k)
		}
	}
	return nil
}

// rename is RENAME and RENAMENX.
func (c *redisCommands) rename(name string, args [][]byte) error {
	if len(args) != 2 {
		return wrongCount(name, args)
	}
	return c.relocate(name, args[0], c.db, args[1], name == "RENAME", false)
}

func (c *redisCommands) move(name string, args [][]byte) error {
	if len(args) != 2 {
		return wrongCount(name, args)
	}
	to, err := parseDatabase(args[1])
	if err != nil {
		return err
	}
	return c.relocate(name, args[0], to, args[0], false, false)
}

func (c *redisCommands) copy(name string, args [][]byte) error {
	if len(args) < 2 {
		return wrongCount(name, args)
	}
	to, replace := c.db, false
	for options := args[2:]; len(options) > 0; options = options[1:] {
		switch option := strings.ToUpper(string(options[0])); {
		case option == "REPLACE":
			replace = true
		case option == "DB" && len(options) > 1:
			var err error
			if to, err = parseDatabase(options[1]); err != nil {
				return err
			}
			options = options[1:]
		default:
			return fmt.Errorf("unknown option %q of %s", options[0], name)
		}
	}
	return c.relocate(name, args[0], to, args[1], replace, true)
}

// relocate puts what a key has under another one.
func (c *redisCommands) relocate(name string, from []byte, db int, to []byte, replace, keep bool) error {
	k, err := c.find(c.db, from)
	if err != nil {
		return err
	}
	if k == nil {
		return c.missing(name, from)
	}
	if db == c.db && bytes.Equal(from, to) {
		return nil
	}
	if !replace {
		if ok, err := c.holds(db, to, false); err != nil || !ok {
			return err
		}
	}
	moved := *k
	moved.Key, moved.line = to, c.line
	if keep {
		moved.Value = bytes.Clone(k.Value)
		if k.replay != nil {
			moved.Value, moved.replay = k.replay.Value(), nil
		}
	} else {
		if err := c.database(c.db).checkEvicted(from); err != nil {
			return err
		}
		c.drop(c.db, from)
	}
	c.put(db, moved)
	return nil
}
