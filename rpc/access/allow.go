package access

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Reserved begins the keys in which the ring keeps who was revoked. Nobody but its processes writes there.
const Reserved = ringKeys + "access."

// ID returns how revocations name somebody: client:web.
func (g *Grant) ID() string {
	if g.Name == "" {
		return g.Role.String()
	}
	return g.Role.String() + ":" + g.Name
}

// Who returns how messages name somebody: client "web".
func (g *Grant) Who() string {
	if g.Name == "" {
		return "a " + g.Role.String()
	}
	return fmt.Sprintf("%v %q", g.Role, g.Name)
}

// AllowRead returns an ErrDenied unless the key may be read. A prefix is allowed if all keys that begin with it are;
// the empty one is every key. Whoever lets others at keys calls this before it looks anything up, so that a refusal
// does not tell what is there.
func (g *Grant) AllowRead(key []byte) error {
	if g.MayRead(key) {
		return nil
	}
	return g.denied("read", slices.Concat(g.Write, g.Read))
}

// AllowWrite returns an ErrDenied unless the key may be written.
func (g *Grant) AllowWrite(key []byte) error {
	switch {
	case g.Role != Process && strings.HasPrefix(string(key), Reserved):
		return &Refusal{"the revocation list can only be changed with \"chord revoke\"", ErrDenied}
	case g.MayWrite(key):
		return nil
	}
	return g.denied("write", g.Write)
}

func (g *Grant) denied(verb string, prefixes []string) error {
	text := fmt.Sprintf("%s may not %s", g.Who(), verb)
	if len(prefixes) > 0 {
		shown := make([]string, len(prefixes))
		for i, p := range prefixes {
			if shown[i] = strconv.Quote(p); shown[i] == `"`+p+`"` && !strings.Contains(p, " ") {
				shown[i] = p
			}
		}
		text = fmt.Sprintf("%s may %s %s only", g.Who(), verb, strings.Join(shown, ", "))
	}
	return &Refusal{text, ErrDenied}
}
