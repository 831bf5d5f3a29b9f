package access

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/plaintext"
)

// Context is a login to an encrypted ring: a token and the addresses of the ring's servers.
type Context struct {
	Name    string    // name in Contexts; empty if the context is not saved there
	Ring    string    // name of the ring; empty if unknown
	Servers []string  // known server addresses, as HOST:PORT
	Learned time.Time // when Servers was last refreshed; zero if never
	Token   Token

	origin string // where it is from, in messages
}

// Environment variables that select a program's credentials.
const (
	ContextVariable = "CHORD_CONTEXT" // any value that Contexts.Find accepts
	TokenVariable   = "CHORD_TOKEN"
)

// ErrNoContext means that no credentials are configured. Log in, or supply a token.
var ErrNoContext = errors.New(`no token and no context: set ` + TokenVariable + `, or run "chord login"`)

// Load returns the credentials for an encrypted ring, for use as rpc.ClientConfig.Access. The argument who is any value
// that Contexts.Find accepts. If who is empty, Load tries CHORD_CONTEXT, then CHORD_TOKEN, then the current context. It
// returns ErrNoContext if none is set.
func Load(who string) (*Pass, error) {
	c, err := Choose(who)
	if err != nil {
		return nil, err
	}
	return c.Pass(), nil
}

// Choose is like Load, but returns the whole context, including the server addresses. A saved context that lists one of
// the given servers takes precedence over the current context.
func Choose(who string, servers ...string) (*Context, error) {
	if who == "" {
		who = os.Getenv(ContextVariable)
	}
	contexts := UserContexts()
	if who != "" {
		return contexts.Find(who)
	}
	if token := os.Getenv(TokenVariable); token != "" {
		return OfToken(token)
	}
	c, err := contexts.Knowing(servers)
	if c != nil || err != nil {
		return c, err
	}
	if c, err = contexts.InUse(); c == nil && err == nil {
		err = ErrNoContext
	}
	return c, err
}

// Pass returns the credentials of the context.
func (c *Context) Pass() *Pass { return c.Token.Pass() }

// String returns the name of the context as used in messages, such as context "test".
func (c *Context) String() string {
	if c.Name != "" {
		return fmt.Sprintf("context %q", c.Name)
	}
	return c.origin
}

// Knows reports whether the context lists any of the servers.
func (c *Context) Knows(servers []string) bool {
	return slices.ContainsFunc(servers, func(s string) bool { return slices.Contains(c.Servers, s) })
}

// OfToken returns a context for a token. An error never contains the token.
func OfToken(text string) (*Context, error) {
	t, err := ParseToken(strings.TrimSpace(text))
	if err != nil {
		return nil, err
	}
	return &Context{Token: t, origin: "the token"}, nil
}

// Find returns the context for a credential, which is a token, the name of a saved context, the path of a server's data
// directory or the path of a secret file. The two paths give operator permissions, so a user who can read the ring's
// secret does not need to log in.
func (c Contexts) Find(who string) (*Context, error) {
	if strings.HasPrefix(who, tokenPrefix) {
		return OfToken(who)
	}
	if checkContextName(who) == nil {
		if found, err := c.read(who); !errors.Is(err, fs.ErrNotExist) {
			return found, err
		}
	}
	if info, err := os.Stat(who); err == nil && info.IsDir() {
		return ofDirectory(who)
	}
	secrets, err := ReadSecrets(who)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, c.unknown(who)
	}
	if err != nil {
		return nil, err
	}
	return ofSecrets(who, secrets)
}

// ReadSecrets reads a secret file.
func ReadSecrets(name string) ([]Secret, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	if text, err = plaintext.Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	secrets, err := ParseSecrets(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return secrets, nil
}

// secretHolder is the name of operators who need no token, because they have the secret.
const secretHolder = "local"

// ofSecrets makes an operator of who has the secrets. The token is only in memory.
func ofSecrets(origin string, secrets []Secret) (*Context, error) {
	t, err := NewKeys(secrets).NewToken(Grant{Role: Operator, Name: secretHolder}, time.Now(), 0)
	return &Context{Token: t, origin: origin}, err
}

// ofDirectory makes an operator of who may read the data directory of a process.
func ofDirectory(dir string) (*Context, error) {
	kept, err := ReadFile(dir)
	switch {
	case err != nil:
		return nil, err
	case len(kept.Secrets) == 0 && len(kept.Names) > 0:
		return nil, fmt.Errorf("%s: this server reads the ring's secrets from a file: specify that file instead", dir)
	case len(kept.Secrets) == 0:
		return nil, fmt.Errorf("%s has no secret: want the data directory of a server in an encrypted ring", dir)
	}
	c, err := ofSecrets(dir, kept.Secrets)
	if err != nil {
		return nil, err
	}
	if host, port, err := net.SplitHostPort(kept.Listen); err == nil && port != "0" {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			host = "127.0.0.1" // it listens there too
		}
		c.Servers = []string{net.JoinHostPort(host, port)}
	}
	return c, nil
}
