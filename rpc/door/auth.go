package door

import (
	"context"
	"net"
	"strconv"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// Visitor is who is at the other end of a connection. In an encrypted ring that is nobody before Login.
type Visitor struct {
	guard *access.Guard
	conn  net.Conn
	late  *time.Timer // closes the connection unless the client logs in; nil if it need not
	visit *access.Visit
}

// Bounds for who has not logged in: else strangers could take all connections, and the memory that these share.
const (
	firstLogin = 10 * time.Second // after it has connected
	// MaxUnauthenticated is how many bytes its command may have.
	MaxUnauthenticated = 4 << 10
)

// Visitor returns who has just connected. It must Leave.
func (k *Keys) Visitor(c net.Conn) *Visitor {
	v := &Visitor{guard: k.Guard, conn: c}
	if v.Asked() {
		v.late = time.AfterFunc(firstLogin, func() { _ = c.Close() })
	}
	return v
}

// Asked reports whether the ring wants to know who its clients are.
func (v *Visitor) Asked() bool { return v.guard != nil }

// Known reports whether the client may go on: it has logged in, or need not.
func (v *Visitor) Known() bool { return !v.Asked() || v.visit != nil }

// AnyName is what clients call themselves that know a password only.
const AnyName = "default"

// Login takes a token as the client's password; its name is that of the token, or AnyName. The connection ends when the
// token does not count any more.
func (v *Visitor) Login(name, token string) error {
	t, err := v.guard.VerifyClient(token)
	if err == nil && name != AnyName && name != t.Grant.Name {
		err = &access.Refusal{Text: "the token is not that of " + strconv.Quote(name), Err: access.ErrLogin}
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

// Leave forgets who has logged in. It is to be called when the connection ends, too.
func (v *Visitor) Leave() {
	if v.late != nil {
		v.late.Stop()
	}
	if v.visit != nil {
		v.guard.Leave(v.visit)
		v.visit = nil
	}
}

// Who returns the name that the ring has for the client, empty if it has not asked.
func (v *Visitor) Who() string {
	if v.visit == nil {
		return ""
	}
	return v.visit.Token.Grant.ID()
}

// Operates reports whether the client may meddle with others.
func (v *Visitor) Operates() bool {
	return !v.Asked() || v.visit != nil && v.visit.Token.Grant.Role == access.Operator
}

// ReadsAll reports whether the client may read every key. Who may not is not told how many there are.
func (v *Visitor) ReadsAll() bool {
	return !v.Asked() || v.visit != nil && v.visit.Token.Grant.ReadsAll()
}

// MayHear returns why the client may not hear what is published on a channel: that takes the right to read a key of its
// name. Of several it takes the right to read all keys with what their names begin with.
func (v *Visitor) MayHear(channel []byte) error {
	if !v.Asked() {
		return nil
	}
	return v.grant().AllowRead(channel)
}

// MayPublish returns why the client may not publish on a channel: that takes the right to write a key of its name.
func (v *Visitor) MayPublish(channel []byte) error {
	if !v.Asked() {
		return nil
	}
	return v.grant().AllowWrite(channel)
}

// Rights are what a client may do.
type Rights = access.Grant

// Rights returns those of the client, which nobody changes; nil if the ring does not ask who it is.
func (v *Visitor) Rights() *Rights {
	if !v.Asked() {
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

// Context returns one by which Keys does for the client what it may do.
func (v *Visitor) Context(ctx context.Context) context.Context {
	if v.visit == nil {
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
	return rpc.Allow(grant, op)
}

// Changes reports whether the client of ctx may read and write a key.
func (k *Keys) Changes(ctx context.Context, key []byte) bool {
	return k.allow(ctx, &node.Op{Kind: node.OpGet, Key: key}) == nil && k.allow(ctx, &node.Op{Kind: node.OpPut, Key: key}) == nil
}

// allowAll returns why the client of ctx may not go through all keys.
func (k *Keys) allowAll(ctx context.Context) error {
	return k.allow(ctx, &node.Op{Kind: node.OpGet}) // the empty prefix is every key
}

// Own returns a context by which Keys does what the process itself needs, for whomever.
func Own(ctx context.Context) context.Context {
	return context.WithValue(ctx, grantKey{}, &access.Grant{Role: access.Process})
}

// Scan implements Ring.
func (k *Keys) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(r node.Record) error) error {
	if err := k.allowAll(ctx); err != nil {
		return err
	}
	return k.Ring.Scan(ctx, arc, after, opts, fn)
}

// Watch implements Ring.
func (k *Keys) Watch(ctx context.Context, key []byte, after node.Version, fn func(node.Result) error) error {
	if err := k.allow(ctx, &node.Op{Kind: node.OpGet, Key: key}); err != nil {
		return err
	}
	return k.Ring.Watch(ctx, key, after, fn)
}

// WatchPrefix implements Ring.
func (k *Keys) WatchPrefix(ctx context.Context, prefix []byte, opts rpc.PrefixOptions, fn func(key []byte, r node.Result) error) error {
	if err := k.allow(ctx, &node.Op{Kind: node.OpGet, Key: prefix}); err != nil {
		return err
	}
	return k.Ring.WatchPrefix(ctx, prefix, opts, fn)
}
