package access

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Reserved is the prefix of the keys that store the list of revoked tokens. Only servers may write these keys.
const Reserved = ringKeys + "access."

// ID identifies the grant's holder by role and name, such as "client:web". [Revocation.Name] has the same format.
func (g *Grant) ID() string {
	if g.Name == "" {
		return g.Role.String()
	}
	return g.Role.String() + ":" + g.Name
}

// Who describes the grant's holder for use in messages. For a client named web, it returns: client "web".
func (g *Grant) Who() string {
	if g.Name == "" {
		return "a " + g.Role.String()
	}
	return fmt.Sprintf("%v %q", g.Role, g.Name)
}

// AllowRead checks whether the grant permits reading key. If not, it returns an error that wraps ErrDenied. Call
// AllowRead before reading any data, so that a denial does not reveal whether a key exists.
//
// To check access to all keys with a prefix, pass the prefix in place of a key. An empty prefix checks access to every
// key.
func (g *Grant) AllowRead(key []byte) error {
	if g.MayRead(key) {
		return nil
	}
	return g.denied(ReadAll)
}

// AllowWrite checks whether the grant permits writing key. If not, it returns an error that wraps ErrDenied.
func (g *Grant) AllowWrite(key []byte) error {
	switch {
	case g.Role != Process && strings.HasPrefix(string(key), Reserved):
		return &Refusal{"the revocation list can only be changed with \"chord revoke\"", ErrDenied}
	case g.MayWrite(key):
		return nil
	}
	return g.denied(WriteAll)
}

// denied returns an error that tells the client which keys it may read or write.
func (g *Grant) denied(want Reach) error {
	verb, prefixes := "write", g.Write
	if want == ReadAll {
		verb, prefixes = "read", slices.Concat(g.Write, g.Read)
	}
	var where string
	if len(g.Databases) > 0 {
		where = " in database " + formatDatabases(g.Databases, " or ")
	}
	text := fmt.Sprintf("%s may not %s", g.Who(), verb)
	if g.All >= want {
		text = fmt.Sprintf("%s may %s only%s", g.Who(), verb, where)
	} else if len(prefixes) > 0 {
		shown := make([]string, len(prefixes))
		for i, p := range prefixes {
			if shown[i] = strconv.Quote(p); shown[i] == `"`+p+`"` && !strings.Contains(p, " ") {
				shown[i] = p
			}
		}
		text = fmt.Sprintf("%s may %s %s%s only", g.Who(), verb, strings.Join(shown, ", "), where)
	}
	return &Refusal{text, ErrDenied}
}
