package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestStoredControlCharacters checks that a client cannot control an operator's terminal through a key or a value, and
// that a pipe still gets the exact bytes.
func TestStoredControlCharacters(t *testing.T) {
	const controls = "\x1b\a\x7f\u009b\u202e"
	const text = "marker" + controls
	quoted, _ := json.Marshal(text)
	file := filepath.Join(t.TempDir(), "dump.jsonl")
	lines := strings.ReplaceAll(`{"key":TEXT,"value":TEXT}
{"key":"hash","form":"hash","value":{TEXT:TEXT}}
{"key":"list","form":"list","value":[TEXT]}
`, "TEXT", string(quoted))
	if err := os.WriteFile(file, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newWorld()
	w.must(t, "import", file)
	w.must(t, "put", "chunked", "--chunked", file)
	for key, want := range map[string]string{text: text, "chunked": lines} {
		if got := w.must(t, "get", key); got != want {
			t.Errorf("get into a pipe = %q, want %q", got, want)
		}
	}

	w.StdoutTTY = true
	for _, args := range [][]string{
		{"get", text},
		{"get", text, "-o", "json"},
		{"get", "hash"},
		{"get", "list"},
		{"get", "chunked"},
		{"mget", text},
		{"keys"},
		{"lookup", text},
		{"export"},
		{"export", "--format", "tsv"},
		{"import", file, "--dry-run"},
	} {
		w.chord(t, append(args, "--no-color")...)
		if got := w.out.String() + w.err.String(); !strings.Contains(w.out.String(), "marker") || strings.ContainsAny(got, controls) {
			t.Errorf("chord %q printed %q, want the text with its control characters escaped", args, got)
		}
	}
	var hash map[string]string
	if err := json.Unmarshal([]byte(w.must(t, "get", "hash")), &hash); err != nil || hash[text] != text {
		t.Errorf("the escaped hash decodes to %q, %v", hash, err)
	}
}
