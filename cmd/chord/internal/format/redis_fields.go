package format

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This file replays commands on hashes. A ring has no TTLs for fields, but the import has to track them, because it
// must not store a field that has expired.

// fieldOptions are the arguments of HEXPIRE, HSETEX and their relatives.
type fieldOptions struct {
	fields    [][]byte // for HSETEX, names alternate with values
	expires   int64    // 0 if the command sets no TTL
	keep      bool     // KEEPTTL
	persist   bool
	condition string // NX, XX, GT, LT, FNX or FXX
}

// changeHash applies a command to a hash.
func (c *redisCommands) changeHash(k *redisKey, args [][]byte) {
	switch name := string(args[0]); name {
	case "HSET", "HMSET":
		k.do(args, c.o.collection)
		for i := 2; i < len(args); i += 2 {
			delete(k.fieldExpiry, string(args[i]))
		}
	case "HDEL":
		k.do(args, c.o.collection)
		for _, field := range args[2:] {
			delete(k.fieldExpiry, string(field))
		}
	case "HSETNX", "HINCRBY", "HINCRBYFLOAT":
		k.do(args, c.o.collection)
	default:
		o, err := c.parseFieldOptions(name, args[2:])
		if err != nil {
			k.err = commandError(name, k.Key, err)
			return
		}
		c.changeFields(k, name, o)
	}
}

var errFields = errors.New("the arguments must include FIELDS, a count, and that many fields")

// parseFieldOptions parses the arguments after the key. Redis accepts options both before and after the fields.
func (c *redisCommands) parseFieldOptions(name string, args [][]byte) (o fieldOptions, err error) {
	if option := timeOptions[name[1:]]; option != "" {
		args = append(words(option), args...)
	}
	width := 1
	if name == "HSETEX" {
		width = 2
	}
	for ; len(args) > 0 && err == nil; args = args[1:] {
		switch option := strings.ToUpper(string(args[0])); {
		case option == "FIELDS" && len(args) > 1:
			n, _ := strconv.Atoi(string(args[1]))
			if n < 1 || n > (len(args)-2)/width {
				return o, errFields
			}
			o.fields, args = args[2:2+n*width], args[1+n*width:]
		case isTimeOption(option) && len(args) > 1:
			o.expires, err = c.deadline(option, args[1])
			args = args[1:]
		case option == "KEEPTTL":
			o.keep = true
		case option == "PERSIST":
			o.persist = true
		case slices.Contains([]string{"NX", "XX", "GT", "LT", "FNX", "FXX"}, option):
			o.condition = option
		default:
			err = errors.New("unknown option " + QuoteKey(args[0]))
		}
	}
	if err == nil && o.fields == nil {
		err = errFields
	}
	o.persist = o.persist || name == "HPERSIST"
	return o, err
}

// changeFields applies one of the commands that take FIELDS.
func (c *redisCommands) changeFields(k *redisKey, name string, o fieldOptions) {
	exists := func(field []byte) bool {
		return string(k.do(append(words("HEXISTS", ""), field), c.o.collection)) == ":1\r\n"
	}
	switch name {
	case "HGETDEL":
		c.changeHash(k, append(words("HDEL", ""), o.fields...))
	case "HSETEX":
		for pair := range slices.Chunk(o.fields, 2) {
			if strings.HasPrefix(o.condition, "F") && !c.log && exists(pair[0]) != (o.condition == "FXX") {
				return // a server logs the command only if the condition held
			}
		}
		k.do(append(words("HSET", ""), o.fields...), c.o.collection)
		for pair := range slices.Chunk(o.fields, 2) {
			if !o.keep {
				k.expireField(pair[0], o.expires)
			}
		}
	default:
		for _, field := range o.fields {
			if exists(field) && (o.persist || o.expires != 0 && o.allows(k.fieldExpiry[string(field)])) {
				k.expireField(field, o.expires)
			}
		}
	}
}

// allows reports whether the condition of HEXPIRE holds for a field that expires at old, which is 0 for never.
func (o *fieldOptions) allows(old int64) bool {
	switch o.condition {
	case "NX":
		return old == 0
	case "XX":
		return old != 0
	case "GT":
		return old != 0 && o.expires > old
	case "LT":
		return old == 0 || o.expires < old
	}
	return true
}

// expireField sets when a field expires; 0 means never. An expired field stays until the end of the input, because a
// later command may have cleared its TTL before it was due.
func (k *redisKey) expireField(field []byte, at int64) {
	if at == 0 {
		delete(k.fieldExpiry, string(field))
		return
	}
	if k.fieldExpiry == nil {
		k.fieldExpiry = make(map[string]int64)
	}
	k.fieldExpiry[string(field)] = at
}

// removeExpiredFields ends the tracking of a hash's TTLs.
func (k *redisKey) removeExpiredFields(o *readOptions) {
	for _, field := range slices.Sorted(maps.Keys(k.fieldExpiry)) {
		if k.fieldExpiry[field] <= o.now.UnixMilli() {
			k.do(words("HDEL", "", field), o.collection)
		} else {
			k.dropped = leftOutFieldTTLs
		}
	}
	k.fieldExpiry = nil
}

// words returns the arguments of a command. A [redis.Replay] holds one key, and ignores the key's name.
func words(texts ...string) [][]byte {
	args := make([][]byte, len(texts))
	for i, text := range texts {
		args[i] = []byte(text)
	}
	return args
}

// scalars returns the strings and integers of a RESP2 reply, at any depth. A null is an empty string.
func scalars(reply []byte) (all []string) {
	for len(reply) > 0 {
		line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
		size, _ := strconv.Atoi(string(line[1:]))
		switch {
		case line[0] == '*':
		case line[0] != '$':
			all = append(all, string(line[1:]))
		case size < 0:
			all = append(all, "")
		default:
			all, rest = append(all, string(rest[:size])), rest[size+2:]
		}
		reply = rest
	}
	return all
}
