package format

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
)

// This file replays the commands that delete, rename and copy whole keys.

// holds reports whether a key is there, or is not, as a command demands to have an effect.
func (c *redisCommands) holds(db int, key []byte, there bool) (bool, error) {
	k, err := c.find(db, key)
	return (k != nil) == there, err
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
		if k == nil && (c.o.completeLog || c.log && bytes.Equal(key, c.emptied)) {
			continue // Valkey deletes a hash again when its last field has expired
		}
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
		moved.Value, moved.editor = bytes.Clone(k.Value), nil
		moved.fieldExpiry = maps.Clone(k.fieldExpiry)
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
