package access

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// Reserved is the prefix of the keys that store the list of revoked tokens. Only servers may write these keys.
const Reserved = keyspace.AccessPrefix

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
	if len(key) == 0 {
		return g.deniedListing()
	}
	return g.deniedKey(key, ReadAll)
}

// AllowWrite checks whether the grant permits writing key. If not, it returns an error that wraps ErrDenied.
func (g *Grant) AllowWrite(key []byte) error {
	switch {
	case g.Role != Process && strings.HasPrefix(string(key), Reserved):
		return &Refusal{"the revocation list can only be changed with \"chord revoke\"", ErrDenied}
	case g.MayWrite(key):
		return nil
	}
	return g.deniedKey(key, WriteAll)
}

// deniedKey returns the refusal of a key. If the key is in a database that the grant does not cover, the refusal says
// so, because the key's name alone may look permitted.
func (g *Grant) deniedKey(key []byte, want Reach) error {
	allowed := g.Databases
	if len(allowed) == 0 {
		allowed = []int{0}
	}
	db, ok := databaseOf(key)
	hasAccess := g.All >= want || len(g.Write) > 0 || want == ReadAll && len(g.Read) > 0
	if !ok || !hasAccess || slices.Contains(allowed, db) {
		return g.denied(want)
	}
	name := strconv.Itoa(db)
	if db >= keyspace.Databases {
		name += fmt.Sprintf(" (database %d of --resp-single)", db-keyspace.Databases)
	}
	text := fmt.Sprintf("%s, but this request is for database %s; create a token with --db %d", g.permits(want, allowed), name, db)
	return &Refusal{text, ErrDenied}
}

// deniedListing returns the refusal to read all keys. Even a listing for a permitted prefix needs that, because keys
// are stored in hash order.
func (g *Grant) deniedListing() error {
	flags := "--read-all"
	if len(g.Databases) > 0 {
		flags += " and without --db"
	}
	return &Refusal{g.permits(ReadAll, g.Databases) + "; to list keys or to watch all keys, create a token with " + flags, ErrDenied}
}

// denied returns an error that tells the client which keys it may read or write.
func (g *Grant) denied(want Reach) error { return &Refusal{g.permits(want, g.Databases), ErrDenied} }

// permits describes the keys that the client may read or write.
func (g *Grant) permits(want Reach, databases []int) string {
	verb, prefixes := "write", g.Write
	if want == ReadAll {
		verb, prefixes = "read", slices.Concat(g.Write, g.Read)
	}
	var where string
	if len(databases) > 0 {
		where = " in database " + formatDatabases(databases, " or ")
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
	return text
}
