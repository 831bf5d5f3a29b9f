package item

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
)

// prefix starts the program of an edit, and its reply if the owner has run it. Earlier releases reply that the program
// is malformed. A line of JSON follows the prefix, and then the value.
const prefix = "\xfeitem"

// ErrDeclined means that the owner has not run an edit, for example because it runs an earlier release. The sender
// should apply the edit itself.
var ErrDeclined = errors.New("the owner has declined the edit")

// Program returns the program that runs the edit at the owner of its key. The sender must have checked the client's
// permissions.
func (e *Edit) Program() []byte { return encode(e, e.Value) }

// ParseReply returns the outcome in the reply to an Edit.Program, or ErrDeclined.
func ParseReply(reply []byte) (out Outcome, err error) {
	if !isEdit(reply) {
		return out, ErrDeclined
	}
	out.Value, err = decode(reply, &out)
	return out, err
}

// parseProgram reports false unless a program is an edit that this release can apply.
func parseProgram(program []byte) (e *Edit, ok bool) {
	e = new(Edit)
	value, err := decode(program, e)
	e.Value = value
	lacksLife := e.Life == nil && (e.Kind == Store || e.Renewed)
	return e, err == nil && e.Kind >= Store && e.Kind <= lastKind && !lacksLife
}

func isEdit(program []byte) bool { return bytes.HasPrefix(program, []byte(prefix)) }

func encode[T Edit | Outcome](fields *T, value []byte) []byte {
	line, _ := json.Marshal(fields) // cannot fail for these types
	return slices.Concat([]byte(prefix), line, []byte("\n"), value)
}

func decode[T Edit | Outcome](data []byte, fields *T) (value []byte, err error) {
	line, value, _ := bytes.Cut(data[len(prefix):], []byte("\n"))
	return value, json.Unmarshal(line, fields)
}
