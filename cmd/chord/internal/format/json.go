package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/chordkv/chord/node"
)

// jsonMembers is an object of JSON as it is read. Names count to the letter: what another system calls "Expires"
// is none of ours.
type jsonMembers struct {
	Key         jsontext.Value `json:"key"`
	KeyBase64   jsontext.Value `json:"key_base64"`
	Value       jsontext.Value `json:"value"`
	ValueBase64 jsontext.Value `json:"value_base64"`
	Expires     jsontext.Value `json:"expires"`
	Manifest    bool           `json:"manifest"`
	Flags       jsontext.Value `json:"flags"`
	Form        jsontext.Value `json:"form"`
	// What mget and watch say besides.
	Found   *bool `json:"found"`
	Deleted bool  `json:"deleted"`

	Others map[string]jsontext.Value `json:",embed"`
}

// ignoredFields are members that "chord" itself prints with a pair, and that mean nothing to another ring.
var ignoredFields = []string{"version", "acks", "existed", "ttl_ms"}

// hasPairField reports whether an object has a member of JSON, or one that was to be it.
func hasPairField(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		name = strings.ToLower(name)
		return name == "key" || name == "key_base64" || name == "value" || name == "value_base64"
	})
}

func isJSONLines(head []byte) bool {
	names, _, _ := jsonNames(head)
	return hasPairField(names)
}

// isJSONDocument recognizes objects that do not have a line each: an array, or what jq and editors spread over lines.
func isJSONDocument(head []byte) bool {
	names, inArray, _ := jsonNames(head)
	return hasPairField(names) && (inArray || strings.TrimSpace(string(firstLine(head))) == "{")
}

func readJSONLines(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	warnEncoded(in, o)
	return eachLine(in, o, func(line []byte) Entry { return parseJSON(line, o) }, emit)
}

func readJSONDocument(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	warnEncoded(in, o)
	return newJSONStream(in, o).eachObject(func(v jsontext.Value) Entry { return parseJSON(v, o) }, emit)
}

func parseJSON(text []byte, o readOptions) (e Entry) {
	var m jsonMembers
	if len(bytes.TrimSpace(text)) == 0 {
		e.Skip = true
		return e
	}
	if !bytes.HasPrefix(bytes.TrimLeft(text, " \t"), []byte("{")) {
		e.Err = errors.New(`the line must be a JSON object with the fields "key" and "value"`)
		return e
	}
	if err := json.Unmarshal(text, &m); err != nil {
		e.Err = jsonError(err)
		return e
	}
	if e.Key, e.Err = m.bytes("key", m.Key, m.KeyBase64); e.Err != nil {
		return e
	}
	if o.keysOnly {
		return e
	}
	for _, name := range slices.Sorted(maps.Keys(m.Others)) {
		if !slices.Contains(ignoredFields, name) {
			e.LeftOut = append(e.LeftOut, fmt.Sprintf("member %q", name))
		}
	}
	if m.Deleted || m.Found != nil && !*m.Found {
		e.Skip, e.LeftOut = true, append(e.LeftOut, leftOutNoValue)
		return e
	}
	if m.Form != nil {
		var form string
		err := json.Unmarshal(m.Form, &form)
		if err == nil {
			e.Form, err = node.ParseForm(form)
		}
		if err != nil && m.Value.Kind() != '"' && m.ValueBase64.Kind() != '"' { // it is needed
			e.Err = err
			return e
		}
		if err != nil {
			e.LeftOut = append(e.LeftOut, `member "form"`)
		}
	}
	if e.Value, e.Err = m.stored(e.Form, o.collection); e.Err != nil {
		return e
	}
	if e.Manifest = m.Manifest; m.Expires != nil && m.Expires.Kind() != 'n' {
		var when []byte
		if when, e.Err = jsonText("expires", m.Expires); e.Err == nil {
			e.Expires, e.Err = parseExpiry(string(when))
		}
	}
	// Other systems may mean something else by these names.
	if m.Flags != nil && json.Unmarshal(m.Flags, &e.Flags) != nil {
		e.Flags, e.LeftOut = 0, append(e.LeftOut, `member "flags"`)
	}
	return e
}

// stored returns the value. That of a collection may also be as the ring keeps it.
func (m *jsonMembers) stored(form node.Form, most int) ([]byte, error) {
	v, text := m.Value, jsonText
	if v == nil {
		v, text = m.ValueBase64, jsonBase64
	}
	if form == node.Plain || v == nil || v.Kind() != '{' && v.Kind() != '[' {
		return m.bytes("value", m.Value, m.ValueBase64)
	}
	value, err := parseCollection(form, v, most, text)
	if value == nil && err == nil {
		err = fmt.Errorf("an empty %v cannot be stored", form)
	}
	return value, err
}

// bytes returns a member that is written either as text or as base64.
func (m *jsonMembers) bytes(name string, text, raw jsontext.Value) ([]byte, error) {
	switch {
	case text != nil && raw != nil:
		return nil, fmt.Errorf("both %s and %s_base64 are set", name, name)
	case text != nil:
		return jsonText(name, text)
	case raw != nil:
		return jsonBase64(name+"_base64", raw)
	}
	for other := range m.Others {
		if strings.EqualFold(other, name) {
			return nil, fmt.Errorf("missing field %q or %q (found %q, but field names are case-sensitive)", name, name+"_base64", other)
		}
	}
	return nil, fmt.Errorf("missing field %q or %q", name, name+"_base64")
}
