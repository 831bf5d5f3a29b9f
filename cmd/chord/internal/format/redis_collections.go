package format

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// This file replays commands on hashes, lists, sets, sorted sets and streams, which package redis executes on one key
// at a time. For unsupported types, it only tracks which keys hold one.

// redisType is a type of which a command needs or makes a value.
type redisType struct {
	form     node.Form // of a collection
	kind     string    // of what is left out
	makes    bool      // the key need not be there before
	lost     bool      // nobody can say here what the key has afterwards
	keyIndex int       // its place among the arguments
}

var redisTypes = func() map[string]redisType {
	types := make(map[string]redisType)
	for _, t := range []struct {
		redisType
		commands string
	}{
		{redisType{form: node.Hash, makes: true}, "HSET HMSET HSETNX HINCRBY HINCRBYFLOAT HSETEX"},
		{redisType{form: node.Hash}, "HDEL HGETDEL HGETEX HPERSIST HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT"},
		{redisType{form: node.List, makes: true}, "LPUSH RPUSH"},
		{redisType{form: node.List}, "LPUSHX RPUSHX LINSERT LSET LPOP RPOP LREM LTRIM BLPOP BRPOP"},
		{redisType{form: node.Set, makes: true}, "SADD"},
		{redisType{form: node.Set}, "SREM"},
		{redisType{form: node.Set, lost: true}, "SPOP"},
		{redisType{form: node.SortedSet, makes: true}, "ZADD ZINCRBY"},
		{redisType{form: node.SortedSet}, "ZREM ZPOPMIN ZPOPMAX ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE"},
		{redisType{form: node.SortedSet, makes: true, lost: true}, "GEOADD"},
		{redisType{form: node.Stream, makes: true}, "XADD"},
		{redisType{form: node.Stream}, "XDEL XTRIM XACK XCLAIM XAUTOCLAIM XSETID XDELEX XACKDEL XNACK XCFGSET XIDMPRECORD"},
		{redisType{form: node.Stream, makes: true, keyIndex: 1}, "XGROUP"},
		{redisType{kind: "array", makes: true}, "ARSET ARMSET ARINSERT ARRING ARSEEK ARDEL ARDELRANGE"},
	} {
		for name := range strings.FieldsSeq(t.commands) {
			types[name] = t.redisType
		}
	}
	return types
}()

// tooLarge is behind the type of a collection that is more than MaxCollection.
const tooLarge = " of more than 256 MiB"

// collect carries out a command of redisTypes.
func (c *redisCommands) collect(name string, args [][]byte) error {
	t := redisTypes[name]
	if len(args) <= t.keyIndex {
		return wrongCount(name, args)
	}
	k, err := c.typed(name, args[t.keyIndex], t)
	switch {
	case err != nil || k == nil || !k.known():
	case t.lost:
		c.alter(k, func() { k.abandon(" changed by " + name) })
	default:
		c.change(k, append([][]byte{[]byte(name)}, args...))
	}
	return err
}

// typed returns a key that a command of one type is for, nil if the key is not there and the command does nothing then.
func (c *redisCommands) typed(name string, key []byte, t redisType) (*redisKey, error) {
	k, err := c.find(c.db, key)
	switch {
	case err != nil:
		return nil, err
	case k != nil && c.vanished(k, t):
		c.drop(c.db, key)
		return c.typed(name, key, t)
	case k == nil && !t.makes && c.log:
		return nil, c.missing(name, key)
	case k == nil && !t.makes:
		return nil, nil
	case k == nil:
		made := c.newKey(key, nil)
		made.Form, made.kind = t.form, t.kind
		return c.put(c.db, made), nil
	case k.err != nil:
	case k.Form != t.form || k.Form == node.Plain && k.kind != t.kind:
		return nil, fmt.Errorf("%s %s: the key already holds a %s, possibly because the file mixes several databases", name, QuoteKey(key), k.typeName())
	}
	return k, nil
}

// vanished reports whether a logged command for another type proves that a collection that is left out no longer
// exists. The import cannot tell when such a collection loses its last element.
func (c *redisCommands) vanished(k *redisKey, t redisType) bool {
	return c.o.completeLog && k.kind != "" && (k.Form != t.form || k.Form == node.Plain && k.kind != t.kind)
}

// change carries out a command on a collection.
func (c *redisCommands) change(k *redisKey, args [][]byte) {
	c.alter(k, func() {
		if args[len(args)-1] == nil { // it is over the limits
			k.abandon(tooLarge)
			return
		}
		switch k.Form {
		case node.Hash:
			c.changeHash(k, args)
		case node.Stream:
			k.open().StreamTime = c.o.now // an interrupted bulk import must produce the same value again
			streamReplay{k, c.o.collection}.apply(args)
		default:
			k.do(args, c.o.collection)
		}
		if k.err != nil && c.o.completeLog {
			k.err = fmt.Errorf("%w%s", k.err, c.remedy())
		}
	})
}

// do carries out a command on a collection, and returns what Redis replies.
func (k *redisKey) do(args [][]byte, most int) []byte {
	if !k.known() {
		return nil
	}
	reply, err := k.open().Do(args, most)
	switch {
	case errors.Is(err, redis.ErrTooLarge):
		k.abandon(tooLarge)
	case err != nil:
		k.err = commandError(string(args[0]), k.Key, err)
	}
	return reply
}

// open returns what commands can change.
func (k *redisKey) open() *redis.Replay {
	if k.Form == node.Plain || !k.known() {
		return redis.ReplayOf(k.Form, k.Value)
	}
	if k.replay == nil {
		k.replay, k.Value = redis.ReplayOf(k.Form, k.Value), nil
	}
	return k.replay
}

// abandon lets go of a collection that cannot be taken. why follows its type.
func (k *redisKey) abandon(why string) {
	k.kind, k.Value, k.replay, k.fieldExpiry = k.Form.String()+why, nil, nil, nil
}

// known reports whether it is known what the key has.
func (k *redisKey) known() bool { return k.kind == "" && k.err == nil }

// empty reports whether a collection has lost its last element: then there is no such key.
func (k *redisKey) empty() bool {
	return k.known() && k.replay != nil && !k.replay.Found()
}

// typeName is the type of what a key has.
func (k *redisKey) typeName() string {
	if k.Form != node.Plain {
		return k.Form.String()
	}
	return cmp.Or(k.kind, "string")
}
