package typed_test

import (
	"testing"

	"github.com/chordkv/chord/internal/input/typed"
)

func TestGiven(t *testing.T) {
	for _, value := range []string{
		"", "$ZONE", "$IP:7400", "a:1, $B:2", "${HOST}", "${HOST:-}", "10.0.0.1:${PORT}", "$(POD_IP):7400", "{{ .Values.host }}", "{{host}}:7400", "<no value>", "<no value>:7400", "%!s(<nil>)",
		"null", "undefined", "undefined:7400", "None", "10.0.0.1:7400,null", "null, 10.0.0.1:7400", "[object Object]",
	} {
		if typed.Given(value) == nil {
			t.Errorf("%q is taken for a value", value)
		}
	}
	for _, value := range []string{
		"x", " ", "$5", "a$b/c", "cost(1)", "{tag}:7", "null-island", "nullable", "undefined/x", "none", "nil", "<tag>", "/srv/null", "a:null", "}}", "0",
	} {
		if err := typed.Given(value); err != nil {
			t.Errorf("%q: %v", value, err)
		}
	}
}
