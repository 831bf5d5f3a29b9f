package door

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/tunnel"
)

// Visitor is the authentication state of a connection. If the ring is encrypted or the listener has a password, the
// client has no permissions until [Visitor.Login] succeeds.
type Visitor struct {
	guard    *access.Guard
	password *Password
	conn     net.Conn
	late     *time.Timer // closes the connection unless the client logs in; nil if it need not
	visit    *access.Visit
}

// Limits for clients that have not logged in. Without these limits, such clients could use up all of a server's
// connections and buffer memory.
const (
	firstLogin = 10 * time.Second // after it has connected
	// MaxUnauthenticated is the maximum size in bytes of a command from a client that has not logged in.
	MaxUnauthenticated = 4 << 10
)

// Visitor returns the authentication state of a new connection. The caller must call [Visitor.Leave] when the
// connection closes.
func (k *Keys) Visitor(c net.Conn) *Visitor { return newVisitor(k.Guard, nil, c) }

func newVisitor(guard *access.Guard, password *Password, c net.Conn) *Visitor {
	if tunnelOf(c) != nil { // the ring's port has authenticated the client, and handles revocation
		v := &Visitor{guard: guard, conn: c}
		v.visit = v.initial()
		return v
	}
	v := &Visitor{guard: guard, password: password, conn: c}
	if v.Asked() {
		v.late = time.AfterFunc(firstLogin, func() { _ = c.Close() })
	}
	return v
}

// VisitorWith returns a Visitor that has no connection, for commands that run on behalf of another server's client. It
// has the given permissions, or all permissions if rights is nil. It cannot log in or out.
func VisitorWith(rights *Rights) *Visitor {
	if rights == nil {
		return new(Visitor)
	}
	return &Visitor{guard: new(access.Guard), visit: &access.Visit{Token: access.Token{Grant: *rights}}}
}

// Asked reports whether the client must log in.
func (v *Visitor) Asked() bool { return v.guard != nil || v.password != nil }

// unrestricted reports whether the client may do everything, because the ring has no permissions.
func (v *Visitor) unrestricted() bool { return v.guard == nil && v.Known() }

// Known reports whether the client may run commands. It returns true if the client has logged in, or if the ring
// requires no login.
func (v *Visitor) Known() bool { return v.visit != nil || (v.guard == nil && v.password == nil) }

// AnyName is the user name that is assumed when a client sends only a password. A client may use this name with any
// token.
const AnyName = "default"

// Login authenticates the client, which sends a token as its password. The user name must be either the name in the
// token or [AnyName]. After a successful login, the connection is closed when the token expires or is revoked.
//
// A Redis client may instead send Keys.Password, with the user name [AnyName].
func (v *Visitor) Login(name, token string) error {
	if v.password != nil {
		if decided, err := v.loginWithPassword(name, token); decided {
			return err
		}
	}
	t, err := v.guard.VerifyClient(token)
	if err == nil && name != AnyName && name != t.Grant.Name {
		err = &access.Refusal{Text: "the token does not belong to user " + strconv.Quote(name), Err: access.ErrLogin}
	}
	if err != nil {
		return err
	}
	visit, err := v.guard.Enter(t, v.conn.RemoteAddr().String(), func() { _ = v.conn.Close() })
	if err != nil {
		return err
	}
	v.Leave()
	v.visit = visit
	return nil
}

// Leave logs the client out. Always call Leave when the connection closes, even if the client did not ask to log out.
// A tunneled connection returns to the permissions that it was opened with.
func (v *Visitor) Leave() {
	if v.late != nil {
		v.late.Stop()
	}
	if v.visit != nil && v.guard != nil {
		v.guard.Leave(v.visit)
	}
	v.visit = v.initial()
}

// initial returns what a tunneled connection has without a login, and nil for other connections.
func (v *Visitor) initial() *access.Visit {
	if t := tunnelOf(v.conn); t != nil && v.guard != nil {
		return &access.Visit{Token: access.Token{Grant: *t.Grant}}
	}
	return nil
}

func tunnelOf(c net.Conn) (t *tunnel.Conn) {
	if own, ok := c.(*conn); ok {
		t, _ = own.Conn.(*tunnel.Conn)
	}
	return t
}

// Who returns the identity in the client's token, or "" if the client has not logged in.
func (v *Visitor) Who() string {
	if v.visit == nil {
		return ""
	}
	return v.visit.Token.Grant.ID()
}

// Operates reports whether the client may run administrative commands that affect other clients.
func (v *Visitor) Operates() bool {
	return v.unrestricted() || v.visit != nil && v.visit.Token.Grant.Role == access.Operator
}

// ReadsAll reports whether the client may read every key. A client without this permission must not be told how many
// keys exist.
func (v *Visitor) ReadsAll() bool {
	return v.unrestricted() || v.grant().ReadsAll()
}

// Lists reports whether the client may list and count the keys of a database.
func (v *Visitor) Lists(db int) bool { return v.unrestricted() || v.grant().AllowList(db) == nil }

// MayHear checks whether the client may subscribe to a channel, and returns an error if not. Subscribing requires read
// access to the key that has the same name as the channel.
//
// To check a pattern subscription, pass the part of the pattern before the first special character. The client then
// needs read access to all keys with that prefix.
func (v *Visitor) MayHear(channel []byte) error {
	if v.unrestricted() {
		return nil
	}
	return v.grant().AllowSubscribe(channel)
}

// MayPublish checks whether the client may publish to a channel, and returns an error if not. Publishing requires write
// access to the key that has the same name as the channel.
func (v *Visitor) MayPublish(channel []byte) error {
	if v.unrestricted() {
		return nil
	}
	return v.grant().AllowPublish(channel)
}

// Rights is the set of permissions that a client has.
type Rights = access.Grant

// Rights returns the client's permissions, or nil if the ring has none. The caller must not modify the result.
func (v *Visitor) Rights() *Rights {
	if v.unrestricted() {
		return nil
	}
	return v.grant()
}

// grant is what the client may do.
func (v *Visitor) grant() *access.Grant {
	if v.visit == nil {
		return new(access.Grant)
	}
	return &v.visit.Token.Grant
}

// grantKey is where a context has the rights of the client for which something is done.
type grantKey struct{}

// Context returns a copy of ctx that carries the client's permissions. The methods of [Keys] enforce those permissions
// when they are called with the returned context.
func (v *Visitor) Context(ctx context.Context) context.Context {
	if v.visit == nil || v.guard == nil {
		return ctx
	}
	return context.WithValue(ctx, grantKey{}, &v.visit.Token.Grant)
}

var errNotLoggedIn = &access.Refusal{Text: "not logged in", Err: access.ErrLogin}

// allow returns why an operation is refused to the client of ctx. It is asked before anything is looked up, so that a
// refusal does not tell what is there.
func (k *Keys) allow(ctx context.Context, op *node.Op) error {
	if k.Guard == nil {
		return nil
	}
	grant, _ := ctx.Value(grantKey{}).(*access.Grant)
	if grant == nil {
		return errNotLoggedIn
	}
	if op.Kind == node.OpProgram { // see Program
		return grant.AllowRead(op.Key)
	}
	return rpc.Allow(grant, op)
}

// Changes reports whether the client has permission to both read and write a key. The client is identified by ctx; see
// [Visitor.Context].
func (k *Keys) Changes(ctx context.Context, key []byte) bool {
	return k.allow(ctx, &node.Op{Kind: node.OpGet, Key: key}) == nil && k.allow(ctx, &node.Op{Kind: node.OpPut, Key: key}) == nil
}

// allowAll returns why the client of ctx may not go through all keys.
func (k *Keys) allowAll(ctx context.Context) error {
	err := k.allow(ctx, &node.Op{Kind: node.OpGet}) // the empty prefix is every key
	if errors.Is(err, access.ErrDenied) {
		return fmt.Errorf("listing or counting keys requires read access to all keys, but %w", err)
	}
	return err
}

// Own returns a copy of ctx that carries the server's own permissions instead of a client's. Pass it to the methods of
// [Keys] for operations that the server performs on its own behalf.
func Own(ctx context.Context) context.Context {
	return context.WithValue(ctx, grantKey{}, &access.Grant{Role: access.Process})
}

// listingKey is the context key of the database that a scan is for.
type listingKey struct{}

// Listing returns a copy of ctx for scanning a database. With it, [Keys.Scan] also accepts a client that may read all
// of that database, but not all other databases.
func Listing(ctx context.Context, db int) context.Context {
	return context.WithValue(ctx, listingKey{}, db)
}

// Scan calls Scan on the underlying [Ring], after checking that the client may read all keys, or all keys of the
// database that was passed to [Listing]. It skips the keys that the client may not read.
func (k *Keys) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(r node.Record) error) error {
	grant, _ := ctx.Value(grantKey{}).(*access.Grant)
	if db, ok := ctx.Value(listingKey{}).(int); ok && grant != nil && len(grant.Databases) > 0 {
		if err := grant.AllowList(db); err != nil {
			return fmt.Errorf("listing or counting keys requires read access to the whole database, but %w", err)
		}
		wanted := opts.Only
		opts.Only = func(key []byte) bool { return grant.MayRead(key) && (wanted == nil || wanted(key)) }
	} else if err := k.allowAll(ctx); err != nil {
		return err
	}
	return k.Ring.Scan(ctx, arc, after, opts, fn)
}

// Watch calls Watch on the underlying [Ring], after checking that the client may read the key.
func (k *Keys) Watch(ctx context.Context, key []byte, after node.Version, fn func(node.Result) error) error {
	if err := k.allow(ctx, &node.Op{Kind: node.OpGet, Key: key}); err != nil {
		return err
	}
	return k.Ring.Watch(ctx, key, after, fn)
}

// WatchPrefix calls WatchPrefix on the underlying [Ring], after checking that the client may read the keys with the
// prefix.
func (k *Keys) WatchPrefix(ctx context.Context, prefix []byte, opts rpc.PrefixOptions, fn func(key []byte, r node.Result) error) error {
	if err := k.allow(ctx, &node.Op{Kind: node.OpGet, Key: prefix}); err != nil {
		return err
	}
	return k.Ring.WatchPrefix(ctx, prefix, opts, fn)
}
