package format

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// This file is what commands do to several hashes, lists, sets and sorted sets, and to the fields of hashes that
// expire.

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
	of := func(key []byte) *redis.Replay {
		k, missing := c.find(c.db, key)
		if err = cmp.Or(err, missing); k == nil {
			return redis.ReplayOf(node.Plain, nil)
		}
		lost = lost || !k.known()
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

// changeFields is HEXPIRE and those like it. The ring keeps the fields, and not when they expire.
func (c *redisCommands) changeFields(name string, args [][]byte) error {
	at := slices.IndexFunc(args, func(arg []byte) bool { return bytes.EqualFold(arg, []byte("FIELDS")) })
	if at < 1 || len(args) < at+3 {
		return wrongCount(name, args)
	}
	// Redis 8 logs HINCRBYFLOAT as HSETEX with KEEPTTL, which sets no TTL.
	timed := strings.Contains(name, "EXPIRE") || slices.ContainsFunc(args[1:at], func(option []byte) bool {
		return slices.Contains([]string{"EX", "PX", "EXAT", "PXAT"}, strings.ToUpper(string(option)))
	})
	command := map[string]string{"HSETEX": "HSET", "HGETDEL": "HDEL"}[name]
	if command != "" {
		err := c.collect(command, append([][]byte{args[0]}, args[at+2:]...))
		if err != nil || !timed {
			return err
		}
	}
	k, err := c.typed(name, args[0], redisTypes["HDEL"])
	if err == nil && k != nil && timed {
		k.dropped = leftOutFieldTTLs
	}
	return err
}
