package format

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/chordkv/chord/node"
)

// Name identifies a format. It is the value of --format, and is stored in checkpoints.
type Name string

// The formats.
const (
	// Auto selects the format by the contents for an import, and by the file name for an export.
	Auto Name = "auto"
	// JSON is one JSONPair per line.
	JSON Name = "json"
	// TSV is one KEY<TAB>VALUE per line, with the escapes \t \n \r \\ and \xHH.
	TSV Name = "tsv"
	// Keys is one literal key per line, with an empty value.
	Keys Name = "keys"
	// CSV is what spreadsheets save, separated by commas, semicolons or TABs.
	CSV Name = "csv"
	// Etcd is what "etcdctl get -w json" prints.
	Etcd Name = "etcd"
	// Consul is what "consul kv export" prints.
	Consul Name = "consul"
	// Redis is JSON or commands, as redis-cli and the usual dump tools write them.
	Redis Name = "redis"
	// RDB is a snapshot of Redis or Valkey. In an append-only file, commands follow it.
	RDB Name = "rdb"
	// Memcached is what "memcached-tool HOST dump" prints.
	Memcached Name = "memcached"
)

// Pair is a key with its value and metadata.
type Pair struct {
	Key, Value []byte
	Manifest   bool  // Value is the manifest of a chunked value, whose blocks are separate pairs
	Expires    int64 // Unix milliseconds; 0 means no TTL
	Flags      uint64
	Form       node.Form
}

// JSONPair is the JSON form of a Pair. A key or value that is not valid UTF-8 goes in the base64 field instead of the
// plain one. The value of a collection is nested JSON, as CollectionJSON returns it.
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

// SetValue sets the value, flags and form.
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

// TextOrBase64 returns b as text if it is valid UTF-8, and as raw otherwise. The other result is nil.
func TextOrBase64(b []byte) (text *string, raw *[]byte) {
	if utf8.Valid(b) {
		s := string(b)
		return &s, nil
	}
	return nil, &b
}

// AppendLine appends p to dst as one line, including the newline. It panics unless f is JSON or TSV.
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

// ExpiryText formats an expiry time in Unix milliseconds as RFC 3339. It returns nil for 0, which means no TTL.
func ExpiryText(millis int64) *string {
	if millis == 0 {
		return nil
	}
	s := time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z07:00")
	return &s
}

// parseExpiry parses an RFC 3339 time. It also accepts a space instead of the T, or an offset without a colon.
func parseExpiry(text string) (int64, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05Z07:00", "2006-01-02T15:04:05Z0700"} {
		if t, err := time.Parse(layout, text); err == nil && t.UnixMilli() > 0 {
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf(`"expires" must be a time such as 2030-01-31T12:00:00.000Z, but is %q`, text)
}
