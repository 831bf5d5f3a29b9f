package format

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// This file replays the commands that use several lists, sets or sorted sets.

// moveElement is LMOVE, SMOVE and those like these: what one collection loses is in another then.
func (c *redisCommands) moveElement(name string, args [][]byte) error {
	name = strings.TrimPrefix(name, "B") // nobody waits here
	count := map[string]int{"RPOPLPUSH": 2, "SMOVE": 3, "LMOVE": 4}[name]
	if len(args) < count {
		return wrongCount(name, args)
	}
	args = args[:count]
	take, add := [][]byte{[]byte("RPOP"), args[0]}, "LPUSH"
	switch name {
	case "SMOVE":
		take, add = [][]byte{[]byte("SREM"), args[0], args[2]}, "SADD"
	case "LMOVE":
		take[0], add = endOf(args[2], "POP"), string(endOf(args[3], "PUSH"))
	}
	k, err := c.typed(name, args[0], redisTypes[string(take[0])])
	if err != nil || k == nil {
		return err
	}
	within := bytes.Equal(args[0], args[1])
	if within && name == "SMOVE" {
		return nil
	}
	var reply, element []byte
	c.alter(k, func() {
		reply = k.do(take, c.o.collection)
		_, element, _ = bytes.Cut(bytes.TrimSuffix(reply, []byte("\r\n")), []byte("\r\n"))
		if within { // at once, or a list with one element would be gone
			k.do([][]byte{[]byte(add), args[1], element}, c.o.collection)
		}
	})
	switch {
	case within:
		return nil
	case !k.known():
		to, err := c.typed(name, args[1], redisTypes[add])
		if err == nil {
			c.alter(to, func() { to.abandon(" with elements of one that is left out") })
		}
		return err
	case name != "SMOVE":
		return c.collect(add, [][]byte{args[1], element})
	case string(reply) == ":0\r\n":
		return nil
	}
	return c.collect(add, args[1:])
}

// endOf is a command for the end of a list that an argument names, LEFT or RIGHT.
func endOf(where []byte, command string) []byte {
	if bytes.EqualFold(where, []byte("LEFT")) {
		return []byte("L" + command)
	}
	return []byte("R" + command)
}

// store is SUNIONSTORE and its kin: a key gets what others have together, whatever it had.
func (c *redisCommands) store(name string, args [][]byte) error {
	if len(args) < 2 {
		return wrongCount(name, args)
	}
	err := c.database(c.db).checkEvicted(args[0])
	lost := name == "GEOSEARCHSTORE"
	counts := false
	if name == "ZUNIONSTORE" || name == "ZINTERSTORE" {
		args, counts = withoutAggregateCount(args)
	}
	of := func(key []byte) *redis.Replay {
		k, missing := c.find(c.db, key)
		if err = cmp.Or(err, missing); k == nil {
			return redis.ReplayOf(node.Plain, nil)
		}
		if lost = lost || !k.known(); counts && !lost && k.Form == node.SortedSet {
			set, failed := k.asSet(c.o.collection)
			err = cmp.Or(err, failed)
			return set
		}
		return k.open()
	}
	made := c.newKey(args[0], nil)
	if made.Form = node.Set; name[0] != 'S' {
		made.Form = node.SortedSet
	}
	var wrong error
	if !lost {
		made.replay = redis.ReplayOf(node.Plain, nil)
		wrong = made.replay.Store(append([][]byte{[]byte(name)}, args...), of, c.o.collection)
	}
	switch {
	case err != nil:
		return err
	case lost:
		made.abandon(" made by " + name)
	case errors.Is(wrong, redis.ErrTooLarge):
		made.abandon(tooLarge)
	case wrong != nil:
		return commandError(name, args[0], wrong)
	case made.empty():
		c.drop(c.db, made.Key)
		return nil
	}
	c.put(c.db, made)
	return nil
}

// withoutAggregateCount replaces the option AGGREGATE COUNT of ZUNIONSTORE or ZINTERSTORE, and reports whether it has.
func withoutAggregateCount(args [][]byte) ([][]byte, bool) {
	keys, _ := strconv.Atoi(string(args[1]))
	for i := len(args) - 2; keys > 0 && i-2 >= keys; i-- {
		if strings.EqualFold(string(args[i]), "AGGREGATE") && strings.EqualFold(string(args[i+1]), "COUNT") {
			return slices.Concat(args[:i+1], words("SUM"), args[i+2:]), true
		}
	}
	return args, false
}
