package format

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/redisfloat"
	"github.com/chordkv/chord/node"
)

// This file is collections as JSON: a hash is an object, a list or a set an array, and a sorted set an array of pairs,
// [member, score], in their order. For streams, see redisstream.go.

// CollectionJSON encodes a collection as JSON, with the separator between its elements. If any element is not valid
// UTF-8, all are base64 and encoded is true. It returns nil if value is not a collection with all its elements inline.
func CollectionJSON(form node.Form, value []byte, between string) (text []byte, encoded bool) {
	if form == node.Stream {
		return encodeStream(value, len(between) > 1)
	}
	items, ok := collection.Parse(value)
	paired := form == node.Hash || form == node.SortedSet
	if form == node.Plain || !ok || paired && len(items)%2 != 0 {
		return nil, false
	}
	for i, item := range items {
		encoded = encoded || !utf8.Valid(item) && (form != node.SortedSet || i%2 == 0)
	}
	quote := func(item []byte) {
		if encoded {
			item = base64.StdEncoding.AppendEncode(nil, item)
		}
		text, _ = jsontext.AppendQuote(text, item) // it is UTF-8
	}
	open, end, blank := byte('['), byte(']'), ""
	if form == node.Hash {
		open, end = '{', '}'
	}
	if len(between) > 1 { // it is for people
		blank = " "
	}
	text = append(text, open)
	for i := 0; i < len(items); i++ {
		if i > 0 {
			text = append(text, between...)
		}
		switch form {
		case node.Hash:
			quote(items[i])
			text = append(append(text, ':'), blank...)
			i++
			quote(items[i])
		case node.SortedSet:
			score, ok := collection.Score(items[i+1])
			if !ok {
				return nil, false
			}
			text = append(text, '[')
			quote(items[i])
			text = append(appendScore(append(append(text, ','), blank...), score), ']')
			i++
		default:
			quote(items[i])
		}
	}
	return append(text, end), encoded
}

// IndentCollection is like CollectionJSON, but puts each element on its own line, and wraps base64 elements in
// {"value_base64":...}.
func IndentCollection(form node.Form, value []byte) []byte {
	text, encoded := CollectionJSON(form, value, ",\n  ")
	if text == nil {
		return nil
	}
	if last := len(text) - 1; form == node.Stream { // it is indented already
		text = append(text, '\n')
	} else {
		text = fmt.Appendf(nil, "%c\n  %s\n%c\n", text[0], text[1:last], text[last])
	}
	if encoded {
		text = fmt.Appendf(nil, "{\"value_base64\":%s}\n", bytes.TrimSpace(text))
	}
	return text
}

// appendScore writes a score, which JSON has no number for if it is infinite.
func appendScore(dst []byte, score float64) []byte {
	if math.IsInf(score, 0) {
		return append(redisfloat.AppendScore(append(dst, '"'), score), '"')
	}
	return redisfloat.AppendScore(dst, score)
}

// adding are the commands that make a collection of its elements.
var adding = map[node.Form]string{node.Hash: "HSET", node.List: "RPUSH", node.Set: "SADD", node.SortedSet: "ZADD"}

// parseCollection makes a collection of what CollectionJSON writes, or dump tools of Redis, which have the pairs of a
// sorted set in either order, or as an object. text reads a text. Without elements, there is no value.
func parseCollection(form node.Form, v jsontext.Value, most int, text func(name string, v jsontext.Value) ([]byte, error)) ([]byte, error) {
	if form == node.Stream {
		return parseStream(v, text)
	}
	args := [][]byte{[]byte(adding[form]), nil}
	add := func(v jsontext.Value) error {
		element, err := text("an element", v)
		args = append(args, element)
		return err
	}
	addPair := func(member, score jsontext.Value) error {
		if score.Kind() == '"' && member.Kind() == '0' {
			member, score = score, member
		}
		number, err := jsontext.AppendUnquote(nil, score)
		if score.Kind() == '0' {
			number, err = score, nil
		}
		if _, ok := redisfloat.ParseScore(number); err != nil || !ok {
			return fmt.Errorf("%s is not a valid score", score)
		}
		args = append(args, number)
		return add(member)
	}
	err := eachElement(v, func(name, v jsontext.Value) error {
		switch {
		case form == node.SortedSet && name != nil:
			return addPair(name, v)
		case form == node.SortedSet:
			var pair []jsontext.Value
			if v.Kind() != '[' || eachElement(v, func(_, v jsontext.Value) error {
				pair = append(pair, v)
				return nil
			}) != nil || len(pair) != 2 {
				return fmt.Errorf("%s is not a [member, score] pair", v)
			}
			return addPair(pair[0], pair[1])
		case (form == node.Hash) != (name != nil):
			return fmt.Errorf("the JSON value has the wrong type for a %v: a hash must be an object, and a list or set must be an array", form)
		case name != nil:
			return errors.Join(add(name), add(v))
		}
		return add(v)
	})
	if err != nil || len(args) == 2 {
		return nil, err
	}
	r := redis.ReplayOf(node.Plain, nil)
	if _, err := r.Do(args, most); err != nil {
		return nil, err
	}
	return r.Value(), nil
}

// eachElement calls do for each element of an array, and for each member of an object with its name.
func eachElement(v jsontext.Value, do func(name, v jsontext.Value) error) error {
	d := jsontext.NewDecoder(bytes.NewReader(v), jsontext.AllowDuplicateNames(true))
	if _, err := d.ReadToken(); err != nil {
		return err
	}
	for d.PeekKind() != ']' && d.PeekKind() != '}' {
		var name jsontext.Value
		if v.Kind() == '{' {
			name, _ = d.ReadValue()
			name = slices.Clone(name)
		}
		element, err := d.ReadValue()
		if err != nil {
			return jsonError(err)
		}
		if err := do(name, element.Clone()); err != nil {
			return err
		}
	}
	return nil
}
