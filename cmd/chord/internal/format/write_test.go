package format

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// awkward are bytes that some format of the kind has mangled somewhere.
var awkward = []string{
	"plain", "", " ", " leading and trailing ", "tab\there", "new\nline", "cr\rhere", "ends with cr\r", `back\slash`, `\t`, `\x41`, "nul\x00byte",
	"\xff\xfe not UTF-8", "half \xe2\x82", "ümlaut 漢字 🙂", "\uFFFD", "<html>&amp;", "\u2028", "\x1b[31mred", "\x7f", `{"key":1}`, `"quoted"`,
	`"quoted, ""twice"""`, "key", "value", "SET", "sep=;", "a,b", "*3", "\uFEFFmark",
	"Q:\nWhat?", "a \"b:\tc", `C:\temp`,
}

// parseLine reads a line of a format that "chord export" writes.
func parseLine(f Name, line []byte) Entry {
	if f == JSON {
		return parseJSON(line, readOptions{collection: 1 << 20})
	}
	return parseTSVLine(line, false)
}

func TestLineFormatsRoundTrip(t *testing.T) {
	for _, format := range []Name{JSON, TSV} {
		for _, k := range awkward {
			for _, v := range awkward {
				line := format.AppendLine(nil, Pair{Key: []byte(k), Value: []byte(v)})
				if i := bytes.IndexByte(line, '\n'); i != len(line)-1 {
					t.Fatalf("%s: %q, %q: written as %q, want one line", format, k, v, line)
				}
				got := parseLine(format, line[:len(line)-1])
				if got.Err != nil {
					t.Fatalf("%s: parse %q: %v", format, line, got.Err)
				}
				if string(got.Key) != k || string(got.Value) != v {
					t.Errorf("%s: got %q, %q; want %q, %q (line %q)", format, got.Key, got.Value, k, v, line)
				}
			}
		}
	}
}

func FuzzTSVRoundTrip(f *testing.F) {
	for _, s := range awkward {
		f.Add([]byte(s), []byte(s))
	}
	f.Fuzz(func(t *testing.T, k, v []byte) {
		for _, format := range []Name{JSON, TSV} {
			line := format.AppendLine(nil, Pair{Key: k, Value: v})
			got := parseLine(format, line[:len(line)-1])
			if got.Err != nil || !bytes.Equal(got.Key, k) || !bytes.Equal(got.Value, v) {
				t.Fatalf("%s: %q, %q became %q, %q, error %v", format, k, v, got.Key, got.Value, got.Err)
			}
		}
	})
}

func TestLineFormatErrors(t *testing.T) {
	for _, tc := range []struct {
		format Name
		line   string
		want   string // part of the error
	}{
		{TSV, "no tab", "no tab"},
		{TSV, "a\\qb\tv", `unknown escape \q`},
		{TSV, "k\tv\\", "ends with a single backslash"},
		{TSV, "k\tv\\x4", "two hexadecimal digits"},
		{TSV, "k\tv\\xzz", "two hexadecimal digits"},
		{TSV, "user:1\tAnna\tadmin", "3 columns"},
		{JSON, `{"key":"k"}`, `missing field "value"`},
		{JSON, `{"value":"k"}`, `missing field "key"`},
		{JSON, `{"Key":"k","value":"v"}`, `found "Key"`},
		{JSON, `{"key":"k","key_base64":"aw==","value":""}`, "both key and key_base64"},
		{JSON, `{"key":"k","value":"v","value":"w"}`, `duplicate field "value"`},
		{JSON, `{"key":"k","value":12.50}`, `value must be a string, such as "12.50", but is a number`},
		{JSON, `{"key":"k","value":true}`, `value must be a string, such as "true", but is true`},
		{JSON, `{"key":"k","value":null}`, "value is null"},
		{JSON, `{"key":"k","value":{"a":1}}`, "value must be a string, but is an object"},
		{JSON, `{"key":"k","value":"v","expires":1234567890}`, "expires must be a string"},
		{JSON, `{"key":"k","value":"v","expires":"tomorrow"}`, "must be a time such as"},
		{JSON, `["k","v"]`, "must be a JSON object"},
		{JSON, `{"key":"k","value":"v"} x`, "invalid JSON"},
		{JSON, `{"key":"k","value":"v"`, "is truncated"},
		{JSON, `{"key_base64":"!","value":"v"}`, "key_base64 is not valid base64"},
		{JSON, "{\"key\":\"\xff\",\"value\":\"v\"}", "UTF-8"},
		{JSON, `{"key":"\ud800","value":"v"}`, "surrogate"},
	} {
		if err := parseLine(tc.format, []byte(tc.line)).Err; err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: parse %q: got error %v, want one with %q", tc.format, tc.line, err, tc.want)
		}
	}
}

func TestLineFormatTolerates(t *testing.T) {
	for _, tc := range []struct {
		format     Name
		line       string
		key, value string
	}{
		{TSV, "k\tv\r", "k", "v"},
		{TSV, "k\tv\t\t", "k", "v"}, // a sheet with empty columns
		{TSV, "k\t", "k", ""},
		{JSON, ` {"value":"v", "version":"1", "key":"k"} `, "k", "v"},
		{JSON, `{"key":"k","value":"v","Expires":"2020-05-01T00:00:00Z","Key":"primary"}`, "k", "v"},
		{JSON, `{"key":"\ufffd","value":""}`, "\uFFFD", ""},
		{JSON, `{"key":"k","value_base64":""}`, "k", ""},
	} {
		got := parseLine(tc.format, []byte(tc.line))
		if got.Err != nil || string(got.Key) != tc.key || string(got.Value) != tc.value || got.Expires != 0 {
			t.Errorf("%s: parse %q: got %q, %q, error %v; want %q, %q", tc.format, tc.line, got.Key, got.Value, got.Err, tc.key, tc.value)
		}
	}
}

// TestJSONLinesAreJSON holds the writer against encoding/json's idea of an object.
func TestJSONLinesAreJSON(t *testing.T) {
	line := JSON.AppendLine(nil, Pair{Key: []byte("k\xff"), Value: []byte("v")})
	var m map[string]any
	if err := json.Unmarshal(line, &m); err != nil {
		t.Fatal(err)
	}
	if got, want := m["key_base64"], "a/8="; got != want {
		t.Errorf("key_base64: got %v, want %v", got, want)
	}
	if got, want := m["value"], "v"; got != want {
		t.Errorf("value: got %v, want %v", got, want)
	}
}
