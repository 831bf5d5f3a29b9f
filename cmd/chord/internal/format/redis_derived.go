package format

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/node"
)

// This file replays commands that create a key, and that a ring does not serve in full: RESTORE, SORT, GEORADIUS, and
// the variants of BITOP and ZUNIONSTORE that Redis 8 has added.

// restore is RESTORE, which a server logs for every key that MIGRATE or a cluster's resharding brings.
func (c *redisCommands) restore(name string, args [][]byte) error {
	if len(args) < 3 {
		return wrongCount(name, args)
	}
	k := c.newKey(args[0], nil)
	if args[2] != nil { // otherwise it is too long
		r, key, err := rdb.OpenPayload(args[2], c.o.pairBytes)
		if err == nil {
			key.Name = args[0]
			v := snapshotValue{o: &c.o, replayed: true}
			k, err = v.read(r, key)
		}
		if err != nil {
			return c.failKey(args, commandError(name, args[0], err))
		}
	} else {
		k.err = errTooLong
	}
	if string(args[1]) != "0" {
		option := "PX"
		if slices.ContainsFunc(args[3:], func(arg []byte) bool { return strings.EqualFold(string(arg), "ABSTTL") }) {
			option = "PXAT"
		}
		var err error
		if k.Expires, err = c.deadline(option, args[1]); err != nil {
			return c.failKey(args, err)
		}
	}
	c.put(c.db, k)
	return nil
}

// leaveOut records that a command has stored a collection whose elements the import cannot compute.
func (c *redisCommands) leaveOut(name string, key []byte, form node.Form) error {
	k := c.newKey(key, nil)
	k.Form = form
	k.abandon(" made by " + name)
	c.put(c.db, k)
	return c.database(c.db).checkEvicted(key)
}

// geoRadius is GEORADIUS or GEORADIUSBYMEMBER, which write only if they have a destination.
func (c *redisCommands) geoRadius(name string, args [][]byte) error {
	const required = 4 // at least: the key, the center, the radius and its unit
	for i := len(args) - 2; i >= required; i-- {
		if option := strings.ToUpper(string(args[i])); option == "STORE" || option == "STOREDIST" {
			return c.leaveOut(name, args[i+1], node.SortedSet)
		}
	}
	return nil
}

// sortOptions are the arguments of SORT.
type sortOptions struct {
	destination       []byte
	offset, count     int
	alpha, descending bool
	by                []byte   // the pattern of the weights
	unsorted          bool     // a BY pattern has no asterisk
	get               [][]byte // the patterns of the results
}

func parseSortOptions(args [][]byte) (o sortOptions, err error) {
	for o.count, o.by = -1, []byte("#"); len(args) > 0 && err == nil; args = args[1:] {
		switch option := strings.ToUpper(string(args[0])); {
		case option == "ASC" || option == "DESC":
			o.descending = option == "DESC"
		case option == "ALPHA":
			o.alpha = true
		case option == "STORE" && len(args) > 1:
			o.destination, args = args[1], args[1:]
		case option == "BY" && len(args) > 1:
			o.by, args = args[1], args[1:]
			o.unsorted = o.unsorted || !bytes.Contains(o.by, []byte("*"))
		case option == "GET" && len(args) > 1:
			o.get, args = append(o.get, args[1]), args[1:]
		case option == "LIMIT" && len(args) > 2:
			if o.offset, err = strconv.Atoi(string(args[1])); err == nil {
				o.count, err = strconv.Atoi(string(args[2]))
			}
			args = args[2:]
		default:
			err = fmt.Errorf("unknown option %s of SORT", QuoteKey(args[0]))
		}
	}
	if o.get == nil {
		o.get = words("#")
	}
	return o, err
}

// sort is SORT, which writes only with STORE.
func (c *redisCommands) sort(name string, args [][]byte) error {
	if len(args) == 0 {
		return wrongCount(name, args)
	}
	o, err := parseSortOptions(args[1:])
	if err != nil || o.destination == nil {
		return err
	}
	source, err := c.find(c.db, args[0])
	if err = cmp.Or(err, c.database(c.db).checkEvicted(o.destination)); err != nil {
		return err
	}
	var elements []string
	if source != nil {
		elements, err = c.sortResult(source, o)
		if errors.Is(err, errUnknownInput) {
			return c.leaveOut(name, o.destination, node.List)
		}
		if err != nil {
			return commandError(name, source.Key, err)
		}
	}
	if c.drop(c.db, o.destination); len(elements) > 0 {
		k := c.newKey(o.destination, collection.Append(nil, words(elements...)))
		k.Form = node.List
		c.put(c.db, k)
	}
	return nil
}

// errUnknownInput means that SORT needs a key whose value is not in memory, or that its result is too large.
var errUnknownInput = errors.New("the result cannot be computed")

// sortResult returns the list that SORT stores.
func (c *redisCommands) sortResult(source *redisKey, o sortOptions) (result []string, err error) {
	if !source.known() {
		return nil, errUnknownInput
	}
	elements, err := source.members(c.o.collection)
	if err != nil {
		return nil, err
	}
	switch {
	case !o.unsorted:
		if err := c.sortByWeight(elements, o); err != nil {
			return nil, err
		}
	case source.Form == node.Set: // Redis sorts a set anyway, so that its replicas store the same list
		slices.Sort(elements)
		fallthrough
	default:
		if o.descending {
			slices.Reverse(elements)
		}
	}
	elements = elements[min(max(o.offset, 0), len(elements)):]
	if o.count >= 0 {
		elements = elements[:min(o.count, len(elements))]
	}
	size := 0
	for _, e := range elements {
		for _, pattern := range o.get {
			value, _, err := c.lookUp(pattern, e)
			size += len(value) + 1
			if err != nil || size > c.o.collection {
				return nil, errUnknownInput
			}
			result = append(result, value)
		}
	}
	return result, nil
}

// sortByWeight sorts as Redis does: equal numbers by the text of their elements, and missing texts first.
func (c *redisCommands) sortByWeight(elements []string, o sortOptions) error {
	type weight struct {
		number float64
		text   string
	}
	weights := make(map[string]weight)
	for _, e := range elements {
		value, found, err := c.lookUp(o.by, e)
		w := weight{text: e}
		switch {
		case err != nil:
			return err
		case o.alpha && !found:
			w = weight{number: -1}
		case o.alpha:
			w.text = value
		case value != "":
			if w.number, err = strconv.ParseFloat(strings.TrimLeft(value, " \t\r\n"), 64); err != nil {
				return fmt.Errorf("the element %s is not a number", QuoteKey([]byte(value)))
			}
		}
		weights[e] = w
	}
	slices.SortStableFunc(elements, func(a, b string) int {
		x, y := weights[a], weights[b]
		if o.descending {
			x, y = y, x
		}
		return cmp.Or(cmp.Compare(x.number, y.number), cmp.Compare(x.text, y.text))
	})
	return nil
}

// lookUp returns what a BY or GET pattern names for an element: the element itself, a string, or a field of a hash.
func (c *redisCommands) lookUp(pattern []byte, element string) (value string, found bool, err error) {
	if string(pattern) == "#" {
		return element, true, nil
	}
	prefix, suffix, ok := strings.Cut(string(pattern), "*")
	if !ok {
		return "", false, nil
	}
	form, command := node.Plain, words("GET", "")
	if rest, field, _ := strings.Cut(suffix, "->"); field != "" {
		suffix, form, command = rest, node.Hash, words("HGET", "", field)
	}
	k, err := c.find(c.db, []byte(prefix+element+suffix))
	switch {
	case err != nil, k != nil && !k.known():
		return "", false, errUnknownInput
	case k == nil, k.Form != form:
		return "", false, nil
	}
	reply, err := k.open().Do(command, c.o.collection)
	if err != nil {
		return "", false, err
	}
	return scalars(reply)[0], !bytes.HasPrefix(reply, []byte("$-1")), nil
}

// members returns the elements of a list, set or sorted set.
func (k *redisKey) members(most int) ([]string, error) {
	command := words("LRANGE", "", "0", "-1")
	switch k.Form {
	case node.Set:
		command = words("SMEMBERS", "")
	case node.SortedSet:
		command = words("ZRANGE", "", "0", "-1")
	}
	reply, err := k.open().Do(command, most)
	return scalars(reply), err
}

// asSet returns the members of a sorted set without their scores. AGGREGATE COUNT is AGGREGATE SUM over such sets.
func (k *redisKey) asSet(most int) (*redis.Replay, error) {
	members, err := k.members(most)
	return redis.ReplayOf(node.Set, collection.Append(nil, words(members...))), err
}

// newBitOperations are the operations of BITOP that package redis lacks. Each computes a byte of the result from the
// first source's byte, the bits that any other source has, and the bits that several other sources have.
var newBitOperations = map[string]func(first, others, several byte) byte{
	"DIFF":  func(first, others, _ byte) byte { return first &^ others },
	"DIFF1": func(first, others, _ byte) byte { return others &^ first },
	"ANDOR": func(first, others, _ byte) byte { return first & others },
	"ONE":   func(first, others, several byte) byte { return (first ^ others) &^ several },
}

// combineBits applies one of newBitOperations. Short sources count as padded with zeros.
func combineBits(operation func(first, others, several byte) byte, sources [][]byte) []byte {
	size := 0
	for _, source := range sources {
		size = max(size, len(source))
	}
	result, others, several := make([]byte, size), make([]byte, size), make([]byte, size)
	for _, source := range sources[1:] {
		for i, bits := range source {
			several[i] |= others[i] & bits
			others[i] |= bits
		}
	}
	copy(result, sources[0])
	for i, first := range result {
		result[i] = operation(first, others[i], several[i])
	}
	return result
}
