package cli

import (
	"strings"
	"testing"
)

func TestJSONIsSafeForTerminals(t *testing.T) {
	var out strings.Builder
	if err := encodeJSON(&out, "é<\x1b\x7f\u009b\u202e\U000e0001!"); err != nil {
		t.Fatal(err)
	}
	if want := `"é<\u001b\u007f\u009b\u202e\udb40\udc01!"` + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestTextEscaper(t *testing.T) {
	const text = "é\t世\u200d\\\n\x1b[2J\r\u009b\u202e\x9b\xe4\xb8"
	const want = "é\t世\u200d\\\n" + `\x1b[2J\r\u009b\u202e\x9b\xe4\xb8`
	for cut := range len(text) { // the blocks of a chunked value can end within a character
		var got strings.Builder
		e := TextEscaper{Terminal: &got}
		for _, part := range []string{text[:cut], text[cut:]} {
			if n, err := e.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("Write(%q) = %d, %v", part, n, err)
			}
		}
		if err := e.Flush(); err != nil || got.String() != want {
			t.Errorf("cut at %d: got %q, %v; want %q", cut, got.String(), err, want)
		}
	}
}
