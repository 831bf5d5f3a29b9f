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
