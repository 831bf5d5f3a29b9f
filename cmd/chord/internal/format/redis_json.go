package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
)

// isRedisJSON recognizes an object that maps keys to values, and records that say the type of their value. Several
// objects with other members are rows of something else.
func isRedisJSON(head []byte) bool {
	names, inArray, more := jsonNames(head)
	return isRedisRecord(names) || len(names) > 0 && !hasPairField(names) && (isRDBTool(head) || !inArray && !more)
}

// isRDBTool recognizes what "rdb --command json" prints: an array of objects that map keys to values, one for each
// database, with line ends as nobody else has them.
func isRDBTool(head []byte) bool { return bytes.HasPrefix(head, []byte("[{\r\n\"")) }

// isRedisRecord recognizes {"db":0,"key":"k","ttl":-1,"type":"string","value":"v","size":1}.
func isRedisRecord(names []string) bool {
	return slices.Contains(names, "key") && slices.Contains(names, "type") && (slices.Contains(names, "ttl") || slices.Contains(names, "db"))
}

// redisJSON reads the JSON that redis-cli and dump tools write: {"k":"v"},
// {"k":{"type":"string","value":"v","ttl":60}}, or a record for each key.
type redisJSON struct {
	*jsonStream
	o       readOptions
	emit    func(Entry) error
	records bool
	rdbTool bool

	databases int // begun
	db        int // of the entry at hand
}

func readRedisJSON(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	head, _ := in.Peek(in.Buffered())
	names, _, _ := jsonNames(head)
	r := redisJSON{
		jsonStream: newJSONStream(in, o), o: o, emit: emit, records: isRedisRecord(names), rdbTool: isRDBTool(head),
	}
	if r.rdbTool {
		o.warn(`The file contains no TTLs or database numbers. To keep them, use "rdb --command protocol".`)
	}
	for n := 0; ; n++ {
		var err error
		switch kind := r.PeekKind(); {
		case kind == 0:
			if _, err := r.token(); !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		case r.records && kind == '[':
			err = r.eachChild(func() error { return r.one(nil) })
		case r.records && kind == '{':
			err = r.one(nil)
		case kind == '{' && n == 0:
			err = r.eachChild(r.member)
		case kind == '[' && r.rdbTool && n == 0:
			err = r.eachChild(r.database)
		case kind == '{':
			return errors.New(`the input has several objects without a "key" field; each line must have the form {"key":...,"value":...}`)
		default:
			return errors.New(`the input contains no keys; it must be one JSON object that maps keys to values, such as {"user:1":"Anna"}`)
		}
		if err != nil {
			return err
		}
	}
}

// database reads an object of "rdb --command json".
func (r *redisJSON) database() error {
	if r.databases++; r.databases > 1 {
		return errors.New(`the file contains several Redis databases, but not their database numbers; dump the data again with "rdb --command protocol"`)
	}
	return r.eachChild(r.member)
}

// member reads a key and what it is mapped to.
func (r *redisJSON) member() error {
	name, err := r.token()
	if err != nil {
		return err
	}
	return r.one([]byte(name.String()))
}

// one reads what a key is mapped to, or with a nil key a record.
func (r *redisJSON) one(key []byte) error {
	r.read++
	r.db = 0
	e := Entry{Number: r.read, Pair: Pair{Key: key}}
	var err error
	switch r.PeekKind() {
	case '{':
		err = r.object(&e)
	case '[':
		var v jsontext.Value
		if v, err = r.part(); err == nil {
			e.Err = r.value(&e, "list", v)
		}
	default:
		var v jsontext.Value
		if v, err = r.next(); err == nil {
			e.Err = r.value(&e, "", v)
		}
	}
	if err != nil {
		return err
	}
	if e.Err == nil && !e.Skip {
		e.Key, e.Err = redisStoredKey(r.db, e.Key)
	}
	if e.Err != nil && e.Key != nil {
		e.Err = fmt.Errorf("%s: %w", QuoteKey(e.Key), e.Err)
	}
	return r.emit(e)
}

// part returns the next part whole, nil if it is longer than the ring takes.
func (r *redisJSON) part() (jsontext.Value, error) {
	v, err := r.next()
	if errors.Is(err, errTooLong) {
		return nil, r.skip()
	}
	return v.Clone(), err
}

// redisJSONForms are the types of Redis by the names that it gives them.
var redisJSONForms = map[string]node.Form{"hash": node.Hash, "list": node.List, "set": node.Set, "zset": node.SortedSet}

// value takes the value of an entry, of the type that Redis has given or its JSON shows.
func (r *redisJSON) value(e *Entry, kind string, v jsontext.Value) (err error) {
	form := redisJSONForms[kind]
	switch {
	case form != node.Plain:
		return r.collection(e, form, v)
	case kind != "" && kind != "string":
		e.Skip, e.LeftOut = true, []string{"redis " + kind}
		return nil
	case v == nil:
		return errTooLong
	case v.Kind() == 'n':
		e.Skip, e.LeftOut = true, []string{leftOutNoValue}
		return nil
	}
	e.Value, err = r.text("value", v)
	return err
}

// text reads a text. Old versions of the rdb tool write one so that is a whole number.
func (r *redisJSON) text(name string, v jsontext.Value) ([]byte, error) {
	if r.rdbTool && v.Kind() == '0' {
		return v.Clone(), nil
	}
	text, err := jsonText(name, v)
	if r.rdbTool && rdbEscape.Match(text) {
		err = errRDBEscape
	}
	return text, err
}

var (
	rdbEscape    = regexp.MustCompile(`\\x[0-9A-F]{2}`)
	errRDBEscape = errors.New(`the text contains \x, which could be literal text or an escaped byte; dump the data again with "rdb --command protocol"`)
)

// collection takes a hash, list, set or sorted set; nil is one that is longer than the ring takes.
func (r *redisJSON) collection(e *Entry, form node.Form, v jsontext.Value) error {
	leaveOut := func(what string) error {
		e.Skip, e.LeftOut = true, []string{"redis " + what}
		return nil
	}
	switch {
	case v == nil:
		return leaveOut(form.String() + tooLarge)
	case r.rdbTool && v.Kind() == '[':
		return leaveOut("list or set: rdb --command json does not tell which")
	case r.rdbTool && rdbScores.Match(v):
		return leaveOut("sorted set: rdb --command json cuts its scores")
	}
	value, err := parseCollection(form, v, r.o.collection, r.text)
	switch {
	case errors.Is(err, errRDBEscape):
		return err
	case errors.Is(err, redis.ErrTooLarge):
		return leaveOut(form.String() + tooLarge)
	case err != nil:
		return leaveOut(form.String() + " with something else than text in it")
	case value == nil:
		return leaveOut(form.String() + " without elements")
	}
	e.Form, e.Value = form, value
	return nil
}

// rdbScores is an object that maps members to scores: these have a point, and values of a hash only between quotation
// marks.
var rdbScores = regexp.MustCompile(`^\{"(?:[^"\\]|\\.)*":-?\d+(?:\.|e)`)

// redisMembers are those of an object that says of which type its value is.
var redisMembers = []string{"key", "type", "value", "db", "ttl", "expireat"}

// object reads {"type":"string","value":"v","ttl":60}; without a type it is a hash.
func (r *redisJSON) object(e *Entry) error {
	members, twice := make(map[string]jsontext.Value), ""
	hash := jsontext.Value("{") // all of it, nil if that is too long
	err := r.eachChild(func() error {
		t, err := r.token()
		if err != nil {
			return err
		}
		name, read := t.String(), r.part
		if name == "value" && r.PeekKind() == '"' {
			read = r.next // a string that is too long ends the reading, as one without a type does
		}
		v, err := read()
		if slices.Contains(redisMembers, name) {
			if members[name] != nil {
				twice = name
			}
			members[name] = v.Clone()
		}
		if v == nil || len(hash)+len(v) > r.o.collectionBytes() {
			hash = nil
		}
		if hash != nil {
			hash, _ = jsontext.AppendQuote(hash, name)
			hash = append(append(append(hash, ':'), v...), ',')
		}
		return err
	})
	if err != nil {
		return err
	}
	kind, value := "", members["value"]
	if t := members["type"]; t.Kind() == '"' {
		text, _ := jsonText("type", t)
		kind = strings.ToLower(string(text))
	}
	_, valued := members["value"]
	switch known := kind == "string" || redisJSONForms[kind] != node.Plain; {
	case !r.records && !known && (kind == "" || !valued):
		if hash != nil {
			hash = append(bytes.TrimSuffix(hash, []byte(",")), '}')
		}
		e.Err = r.value(e, "hash", hash)
		return nil
	case kind == "":
		e.Err = errors.New(`missing field "type"`)
	case twice != "":
		e.Err = fmt.Errorf("duplicate field %q", twice)
	case !valued:
		e.Err = errors.New(`missing field "value"`)
	default:
		e.Err = r.value(e, kind, value)
	}
	if wrong := r.readMetadata(e, members); e.Err == nil {
		e.Err = wrong
	}
	return nil
}

// readMetadata takes what is said of a key besides its value.
func (r *redisJSON) readMetadata(e *Entry, members map[string]jsontext.Value) (err error) {
	if key := members["key"]; r.records && key != nil {
		if e.Key, err = jsonText("key", key); err != nil {
			return err
		}
	}
	if db := members["db"]; r.records && db != nil {
		if r.db, err = parseDatabase(bytes.Trim(db, `"`)); err != nil {
			return err
		}
	}
	at, err := seconds(members["expireat"])
	if err != nil {
		return err
	}
	ttl, err := seconds(members["ttl"])
	switch {
	case err != nil:
		return err
	case at >= 0:
		e.Expires = max(wholeMillis(at), 1)
	case ttl >= 0:
		e.Expires = r.o.now.UnixMilli() + wholeMillis(ttl)
	case ttl == gone:
		e.Expires = 1
	}
	return nil
}

// wholeMillis converts seconds to milliseconds. A number that would overflow becomes one beyond the ring's limit.
func wholeMillis(seconds float64) int64 { return int64(min(seconds*1000, 1<<62)) }

// What TTL answers for a key that does not expire, and for one that has.
const never, gone = -1.0, -2.0

// seconds reads a number of seconds; null is never.
func seconds(v jsontext.Value) (float64, error) {
	if v == nil || v.Kind() == 'n' {
		return never, nil
	}
	n, err := strconv.ParseFloat(strings.Trim(string(v), `"`), 64)
	if err != nil || n > 1e11 {
		return 0, fmt.Errorf("%s is not a valid number of seconds", v)
	}
	return n, nil
}
