package format

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/chordkv/chord/node"
)

// Name is how keys and values are written in a file. "chord export" writes the first two.
type Name string

// The formats.
const (
	// Auto is the one that the contents show for an import, and what the name of the file says for an export.
	Auto Name = "auto"
	// JSON is {"key":"...","value":"..."} on each line; key_base64 and value_base64 stand in for what is not
	// UTF-8. A key that expires has "expires" too, when in RFC 3339; there may be "flags", and "form" if the value is a
	// collection, which is JSON then.
	JSON Name = "json"
	// TSV is KEY<TAB>VALUE on each line, with the escapes \t \n \r \\ and \xHH for any byte.
	TSV Name = "tsv"
	// Keys is for import: every line is a key, as it stands, and gets an empty value.
	Keys Name = "keys"
	// CSV is what spreadsheets save, separated by commas, semicolons or TABs.
	CSV Name = "csv"
	// Etcd is what "etcdctl get -w json" prints.
	Etcd Name = "etcd"
	// Consul is what "consul kv export" prints.
	Consul Name = "consul"
	// Redis is JSON or commands, as redis-cli and the usual dump tools write them.
	Redis Name = "redis"
	// Memcached is what "memcached-tool HOST dump" prints.
	Memcached Name = "memcached"
)

// Pair is a key with what is stored under it.
type Pair struct {
	Key, Value []byte
	Manifest   bool  // the value is that of a large one, whose blocks are pairs of their own
	Expires    int64 // milliseconds since 1970, 0 for never
	Flags      uint64
	Form       node.Form
}

// JSONPair is a line of JSON as it is written. Of each two members one is set. The value of a collection is JSON,
// in which all texts are base64 if some are not UTF-8.
type JSONPair struct {
	Key         *string `json:"key,omitempty"`
	KeyBase64   *[]byte `json:"key_base64,omitempty"`
	Value       any     `json:"value,omitempty"`
	ValueBase64 any     `json:"value_base64,omitempty"`
	Expires     *string `json:"expires,omitempty"`
	Manifest    bool    `json:"manifest,omitempty"`
	Flags       uint64  `json:"flags,omitempty"`
	Form        string  `json:"form,omitempty"` // unless plain
}

// SetValue fills in a value, and what is beside it.
func (j *JSONPair) SetValue(value []byte, flags uint64, form node.Form) {
	if j.Flags = flags; form != node.Plain {
		j.Form = form.String()
	}
	switch text, encoded := CollectionJSON(form, value, ","); {
	case encoded:
		j.ValueBase64 = json.RawMessage(text)
	case text != nil:
		j.Value = json.RawMessage(text)
	case utf8.Valid(value):
		j.Value = string(value)
	default:
		j.ValueBase64 = value
	}
}

// TextOrBase64 returns b for a JSON member: as text if it is UTF-8, else for the member with base64.
func TextOrBase64(b []byte) (text *string, raw *[]byte) {
	if utf8.Valid(b) {
		s := string(b)
		return &s, nil
	}
	return nil, &b
}

// AppendLine appends a line with its line end.
func (f Name) AppendLine(dst []byte, p Pair) []byte {
	switch f {
	case JSON:
		var j JSONPair
		j.Key, j.KeyBase64 = TextOrBase64(p.Key)
		j.SetValue(p.Value, p.Flags, p.Form)
		j.Expires = ExpiryText(p.Expires)
		j.Manifest = p.Manifest
		b := bytes.NewBuffer(dst)
		enc := json.NewEncoder(b)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(j); err != nil {
			panic(err) // strings and bytes can always be encoded
		}
		return b.Bytes()
	case TSV:
		dst = appendField(dst, p.Key, bytes.HasPrefix(p.Key, []byte(`"`)))
		dst = append(dst, '\t')
		dst = appendField(dst, p.Value, bytes.HasPrefix(p.Value, []byte(`"`)) && bytes.Contains(p.Value[1:], []byte(`""`)))
		return append(dst, '\n')
	}
	panic("chord: cannot write lines of format " + string(f))
}

// ExpiryText writes a time to expire for JSON, nil for never.
func ExpiryText(millis int64) *string {
	if millis == 0 {
		return nil
	}
	s := time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z07:00")
	return &s
}

// parseExpiry reads what ExpiryText writes, or another time of RFC 3339, also with a blank for the T or without the
// colon in the offset.
func parseExpiry(text string) (int64, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05Z07:00", "2006-01-02T15:04:05Z0700"} {
		if t, err := time.Parse(layout, text); err == nil && t.UnixMilli() > 0 {
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("expires %q: want a time like 2030-01-31T12:00:00.000Z", text)
}
