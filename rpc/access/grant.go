package access

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// Role is the kind of principal that holds a token or certificate.
type Role uint8

// The roles.
const (
	Nobody Role = iota // no access
	Client             // reads and writes the keys that its grant covers
	// Operator is the role of an administrator. An operator may access all keys and run all administrative commands,
	// but may not call the RPCs that servers send to each other.
	Operator
	Process // a server of the ring; a token with this role lets a server join
)

func (r Role) String() string {
	return [...]string{"nobody", "client", "operator", "process"}[min(r, Process)]
}

// Grant holds a principal's role, name and permissions. Only clients and operators have a name. Only clients can be
// restricted to key prefixes.
type Grant struct {
	Role Role
	Name string
	// Login is true for a login token. Such a token gives no access by itself: "chord login" exchanges it for a permanent
	// token with the same permissions.
	Login bool
	Read  []string // key prefixes that may be read
	Write []string // key prefixes that may be read and written
	All   Reach    // access to all keys, regardless of prefix
	// Databases limits a client to these Redis databases. Read, Write and All then apply within each of them. If it is
	// empty, the prefixes apply to database 0, and All applies to all databases.
	Databases []int
}

// Reach is a client's base level of access, which applies to all keys: none, read-only or read-write. A [Grant] can add
// permissions for keys with specific prefixes.
type Reach uint8

// The levels of access to all keys. WriteAll includes read access.
const (
	None Reach = iota
	ReadAll
	WriteAll
)

// maxName bounds the names of clients and operators, and with them tokens.
const maxName = 64

// Check returns an error if the grant is invalid.
func (g *Grant) Check() error {
	limited := g.Read != nil || g.Write != nil || g.All != None
	if err := g.checkDatabases(); err != nil {
		return err
	}
	switch {
	case g.Role == Process:
		if g.Name != "" || g.Login || limited {
			return errors.New("a token for a joining server cannot have a name or key prefixes")
		}
		return nil
	case g.Role != Client && g.Role != Operator:
		return errors.New(`a token must be for "process" (a server), "client:NAME" or "operator:NAME"`)
	case checkName(g.Name) != nil:
		return checkName(g.Name)
	case g.Role == Operator && limited:
		return errors.New("an operator may use all keys, so key prefixes do not apply")
	case g.Role == Client && !limited:
		return errors.New("a client token must grant access to at least one key prefix, or to all keys")
	case slices.Contains(g.Read, "") || slices.Contains(g.Write, ""):
		return errors.New("an empty prefix matches every key: grant access to all keys explicitly instead")
	case slices.ContainsFunc(g.Read, internal) || slices.ContainsFunc(g.Write, internal):
		return fmt.Errorf("keys that begin with %q are reserved, and cannot be granted by prefix", keyspace.Reserved)
	}
	return nil
}

func checkName(name string) error {
	if name == "" || len(name) > maxName || strings.ContainsFunc(name, unfit) {
		return fmt.Errorf("the name %q must consist of 1 to %d letters, digits, dots, underscores, hyphens or @ signs", name, maxName)
	}
	return nil
}

// internal reports whether the ring's own keys are among those with a prefix.
func internal(prefix string) bool {
	return strings.HasPrefix(prefix, keyspace.Reserved) || strings.HasPrefix(keyspace.Reserved, prefix)
}

// unfit reports whether a character may not be in a name.
func unfit(r rune) bool {
	return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && !strings.ContainsRune("._-@", r)
}

// String returns the grant as it is encoded in a token, such as "client:web write:app/".
func (g Grant) String() string {
	words := []string{g.Role.String()}
	if g.Name != "" {
		words[0] += ":" + g.Name
	}
	if g.Login {
		words = slices.Insert(words, 0, "login")
	}
	if len(g.Databases) > 0 {
		words = append(words, "db:"+formatDatabases(g.Databases, ","))
	}
	switch g.All {
	case ReadAll:
		words = append(words, "read-all")
	case WriteAll:
		words = append(words, "write-all")
	}
	for _, p := range g.Read {
		words = append(words, "read:"+escape(p))
	}
	for _, p := range g.Write {
		words = append(words, "write:"+escape(p))
	}
	return strings.Join(words, " ")
}

// escape leaves alone the separator that most keys have.
func escape(prefix string) string { return strings.ReplaceAll(url.PathEscape(prefix), "%2F", "/") }

// ParseGrant parses the output of [Grant.String].
func ParseGrant(s string) (g Grant, err error) {
	words := strings.Split(s, " ")
	if words[0] == "login" {
		g.Login, words = true, words[1:]
	}
	for i, word := range words {
		kind, rest, _ := strings.Cut(word, ":")
		switch {
		case i == 0:
			g.Role, g.Name = roles[kind], rest
		case kind == "db":
			if g.Databases, err = parseDatabases(rest); err != nil {
				return Grant{}, err
			}
		case word == "read-all":
			g.All = ReadAll
		case word == "write-all":
			g.All = WriteAll
		case kind == "read" || kind == "write":
			prefix, err := url.PathUnescape(rest)
			if err != nil {
				return Grant{}, err
			}
			if kind == "read" {
				g.Read = append(g.Read, prefix)
			} else {
				g.Write = append(g.Write, prefix)
			}
		default:
			return Grant{}, fmt.Errorf("unknown permission %q", word)
		}
	}
	if err := g.Check(); err != nil {
		return Grant{}, err
	}
	if g.String() != s {
		return Grant{}, fmt.Errorf("the token's permissions %q are not in canonical form", s)
	}
	return g, nil
}

// RoleOf returns the role with the given name, or Nobody if the name is unknown.
func RoleOf(name string) Role { return roles[name] }

var roles = map[string]Role{"client": Client, "operator": Operator, "process": Process}

// MayRead reports whether the grant permits reading key.
func (g *Grant) MayRead(key []byte) bool {
	return g.Role >= Operator || g.Role == Client && g.covers(key, ReadAll)
}

// MayWrite reports whether the grant permits writing key.
func (g *Grant) MayWrite(key []byte) bool {
	return g.Role >= Operator || g.Role == Client && g.covers(key, WriteAll)
}

// ReadsAll reports whether the grant permits reading every key of every database.
func (g *Grant) ReadsAll() bool { return g.MayRead(nil) }

// WritesAll reports whether the grant permits writing every key of every database.
func (g *Grant) WritesAll() bool { return g.MayWrite(nil) }

func begins(key []byte, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return bytes.HasPrefix(key, []byte(p)) })
}
