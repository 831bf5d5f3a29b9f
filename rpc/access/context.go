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

// Context is somebody's way into an encrypted ring: who they are there, and where it is.
type Context struct {
	Name    string    // in Contexts; empty: it is not from there
	Ring    string    // the name of the ring; empty if it is not known
	Servers []string  // HOST:PORT of processes of the ring; none if none are known
	Learned time.Time // when those were last looked for; zero if never
	Token   Token

	origin string // where it is from, in messages
}

// The variables of the environment that say who a program is.
const (
	ContextVariable = "CHORD_CONTEXT" // what Find takes
	TokenVariable   = "CHORD_TOKEN"
)

// ErrNoContext says that nothing tells who the program is: log in, or give it a token.
var ErrNoContext = errors.New(`no token and no context: set ` + TokenVariable + `, or run "chord login"`)

// Load returns what gets a program into an encrypted ring, for rpc.ClientConfig.Access. who is what Find takes. If it
// is empty, CHORD_CONTEXT in the environment says who, else CHORD_TOKEN, else it is the context in use. Errors:
// ErrNoContext.
func Load(who string) (*Pass, error) {
	c, err := Choose(who)
	if err != nil {
		return nil, err
	}
	return c.Pass(), nil
}

// Choose is Load for who also wants to know where the ring is. Of several contexts, one that knows a server is taken
// before the one in use.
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

// Pass gets whoever has the context into its ring.
func (c *Context) Pass() *Pass { return c.Token.Pass() }

// String returns how messages name the context: context "test".
func (c *Context) String() string {
	if c.Name != "" {
		return fmt.Sprintf("context %q", c.Name)
	}
	return c.origin
}

// Knows reports whether one of the servers is known to be of the ring.
func (c *Context) Knows(servers []string) bool {
	return slices.ContainsFunc(servers, func(s string) bool { return slices.Contains(c.Servers, s) })
}

// OfToken returns the context of who has a token. The error does not repeat it.
func OfToken(text string) (*Context, error) {
	t, err := ParseToken(strings.TrimSpace(text))
	if err != nil {
		return nil, err
	}
	return &Context{Token: t, origin: "the token"}, nil
}

// Find returns the context of this name; or that of a token; or, so that whoever may read the secret of a ring needs no
// login on its machines, that of the data directory of a process, or of a secret file.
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
