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

	"github.com/chordkv/chord/internal/input/plaintext"
)

// Context holds what a client needs to connect to an encrypted ring: a token and the addresses of the ring's servers.
// The command "chord login" saves a Context for later use. The type is unrelated to Go's context.Context.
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
var ErrNoContext = errors.New(`no token and no saved login: set ` + TokenVariable + `, or run "chord login"`)

// Load returns the credentials for an encrypted ring, for use as rpc.ClientConfig.Access. The credential argument is a
// token, the name of a context (a login saved by "chord login"), or a path; see [Contexts.Find].
//
// If credential is empty, Load tries the environment variable CHORD_CONTEXT, then CHORD_TOKEN, and then the current
// context (see [Contexts.InUse]). If none of them is set, Load returns [ErrNoContext].
func Load(credential string) (*Pass, error) {
	c, err := Choose(credential)
	if err != nil {
		return nil, err
	}
	return c.Pass(), nil
}

// Choose is like [Load], but returns the whole [Context], including the server addresses.
//
// If the credential argument, CHORD_CONTEXT and CHORD_TOKEN are all empty, Choose uses a context (a login) that "chord
// login" has saved. Choose prefers a context that lists one of the given servers, and otherwise returns the current
// context.
func Choose(credential string, servers ...string) (*Context, error) {
	if credential == "" {
		credential = os.Getenv(ContextVariable)
	}
	contexts := UserContexts()
	if credential != "" {
		return contexts.Find(credential)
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

// Pass returns the context's token as connection credentials.
func (c *Context) Pass() *Pass { return c.Token.Pass() }

// String describes the context for use in messages. For a saved context named test, it returns: context "test".
func (c *Context) String() string {
	if c.Name != "" {
		return fmt.Sprintf("context %q", c.Name)
	}
	return c.origin
}

// Knows reports whether c.Servers contains any of the given addresses.
func (c *Context) Knows(servers []string) bool {
	return slices.ContainsFunc(servers, func(s string) bool { return slices.Contains(c.Servers, s) })
}

// OfToken parses a token and returns a Context that holds it. The error message never includes the token.
func OfToken(text string) (*Context, error) {
	t, err := ParseToken(strings.TrimSpace(text))
	if err != nil {
		return nil, err
	}
	return &Context{Token: t, origin: "the token"}, nil
}

// Find returns the Context for a credential, which is one of the following:
//   - A token.
//   - The name of a saved context.
//   - The path of a server's data directory.
//   - The path of a secret file.
//
// With either kind of path, the Context has operator permissions. A user who can read the ring's secret therefore does
// not need to log in.
func (c Contexts) Find(credential string) (*Context, error) {
	if strings.HasPrefix(credential, tokenPrefix) {
		return OfToken(credential)
	}
	if checkContextName(credential) == nil {
		if found, err := c.read(credential); !errors.Is(err, fs.ErrNotExist) {
			return found, err
		}
	}
	if info, err := os.Stat(credential); err == nil && info.IsDir() {
		return ofDirectory(credential)
	}
	secrets, err := ReadSecrets(credential)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, c.unknown(credential)
	}
	if err != nil {
		return nil, err
	}
	return ofSecrets(credential, secrets)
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
		return nil, fmt.Errorf("the data directory %s contains no ring secret, because its server was started with --secret-file; specify the secret file instead of the directory", dir)
	case len(kept.Secrets) == 0:
		return nil, fmt.Errorf("%s contains no ring secret; give the data directory of a server in an encrypted ring", dir)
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
