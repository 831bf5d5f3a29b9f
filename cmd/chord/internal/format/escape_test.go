package format

import "testing"

func TestUnprintableCharactersAreEscaped(t *testing.T) {
	const key, want = "é \u009b\u202e", `é \xc2\x9b\xe2\x80\xae`
	escaped := AppendEscaped(nil, []byte(key))
	if back, err := Unescape(escaped); string(escaped) != want || string(back) != key {
		t.Errorf("got %q, which is read as %q (%v)", escaped, back, err)
	}
}
