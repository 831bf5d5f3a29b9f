package chord

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/chunk"
)

// Client reads and writes the keys of a ring. It is safe for concurrent use.
//
// Each method retries a failed operation for up to 5 seconds, or until the context ends if that is sooner. A retry
// never applies a write twice.
type Client struct {
	ring  *rpc.Client
	locks *lock.Queues // a pointer keeps Client comparable, as it was released
}

// Dial returns a client for the ring at the given addresses (HOST or HOST:PORT). One reachable server is enough,
// because the client discovers the other servers. The client connects on first use, and keeps working after the
// given servers have left the ring.
//
// Dial does not use encryption. For an encrypted ring, use [DialAs].
func Dial(addrs ...string) (*Client, error) { return newClient(rpc.DefaultClientConfig(addrs...)) }

// DialAs is like [Dial], but connects to an encrypted ring. The credential is one of the following:
//   - A token, created with "chordd token --for client:NAME --ttl never".
//   - The name of a context (a saved login) from "chord login". If addrs is empty, DialAs uses the context's servers.
//   - The path of a server's data directory, or the path of the file that holds the ring secret. This form is for
//     programs that run on the same machine as a server.
//
// If credential is empty, DialAs uses the environment variable CHORD_CONTEXT or CHORD_TOKEN. If neither variable is
// set, DialAs chooses a saved login in the same way as the chord command. DialAs prefers a login whose server list
// contains one of the given addresses. If no login matches, DialAs uses the login that is marked as current.
func DialAs(credential string, addrs ...string) (*Client, error) {
	as, err := access.Choose(credential, addrs...)
	if err != nil {
		return nil, err
	}
	if len(addrs) == 0 {
		addrs = as.Servers
	}
	cfg := rpc.DefaultClientConfig(addrs...)
	cfg.Access = as.Pass()
	return newClient(cfg)
}

func newClient(cfg rpc.ClientConfig) (*Client, error) {
	cfg.Servers = slices.Clone(cfg.Servers)
	for i, addr := range cfg.Servers {
		cfg.Servers[i] = address.WithPort(addr)
	}
	c, err := rpc.NewClient(cfg)
	if err != nil {
		return nil, err
	}
	return &Client{ring: c, locks: new(lock.Queues)}, nil
}

// Close cancels the operations in flight and closes all connections.
func (c *Client) Close() error { return c.ring.Close() }

// Get returns the value of a key, or [ErrNotFound]. If the key holds a collection (a hash, list, set, sorted set or
// stream), Get returns [ErrWrongType].
func (c *Client) Get(ctx context.Context, key string, options ...Option) ([]byte, error) {
	a := c.do(ctx, Get(key, options...))
	return a.Value, a.Err
}

// Put sets the value of a key.
//
// A value larger than the ring's value size limit (16 MiB by default) is split into blocks. A Put of such a large value
// cannot use [ExpireIn] or [IfVersion]. Append, Increment and Touch fail with [ErrConflict] on a key that holds a large
// value. The transfer of each block is retried for up to a minute.
func (c *Client) Put(ctx context.Context, key string, value []byte, options ...Option) error {
	return c.do(ctx, Put(key, value, options...)).Err
}

// Delete removes a key. Deleting a missing key is not an error.
func (c *Client) Delete(ctx context.Context, key string, options ...Option) error {
	return c.do(ctx, Delete(key, options...)).Err
}

// Add sets the value of a key that does not exist yet. If the key exists, Add fails with [ErrConflict].
func (c *Client) Add(ctx context.Context, key string, value []byte, options ...Option) error {
	return c.do(ctx, Add(key, value, options...)).Err
}

// CompareAndSwap replaces a key's value, but only if the current value equals the expected value, which is passed in
// the parameter named "old". Otherwise it fails with [ErrConflict].
//
// CompareAndSwap reads the key before writing it. If you already know the key's version, use Put with [IfVersion] to
// avoid the read.
func (c *Client) CompareAndSwap(ctx context.Context, key string, old, value []byte, options ...Option) error {
	var v Version
	now, err := c.Get(forced.RequireQuorum(ctx), key, ReadVersion(&v))
	if err == nil && bytes.Equal(now, old) {
		return c.Put(ctx, key, value, append(options[:len(options):len(options)], IfVersion(v))...)
	}
	if err == nil || errors.Is(err, ErrNotFound) {
		err = ErrConflict
	}
	return fmt.Errorf("compare and swap %q: %w", key, err)
}

// Increment adds delta to the decimal integer stored in a key, and returns the new value. The delta may be negative. A
// missing key counts as 0. Increment fails with [ErrConflict] if the value is not an integer or if the result overflows
// an int64.
func (c *Client) Increment(ctx context.Context, key string, delta int64, options ...Option) (int64, error) {
	a := c.do(ctx, Increment(key, delta, options...))
	return a.Number, a.Err
}

// Append adds data to the end of a key's value. If the key does not exist, Append creates it.
func (c *Client) Append(ctx context.Context, key string, data []byte, options ...Option) error {
	return c.do(ctx, Append(key, data, options...)).Err
}

// Touch gives a key a new TTL, without changing the value. It fails with [ErrNotFound] if the key does not exist.
func (c *Client) Touch(ctx context.Context, key string, expireIn time.Duration, options ...Option) error {
	return c.do(ctx, Touch(key, expireIn, options...)).Err
}

// Answer is the result of one operation in a [Client.Batch].
type Answer struct {
	Value   []byte  // the value that a Get read
	Number  int64   // the result of an Increment
	Version Version // the version that was read or written
	Offline bool    // a peer has answered without a quorum; see [ReadOffline]
	Err     error   // the operation's error, or nil if it succeeded
}

// Batch executes several operations and returns one [Answer] per operation, in the order of ops. Operations on
// different keys run concurrently. Operations on the same key run in order.
//
// A batch is not atomic: each operation succeeds or fails independently. For atomicity, use [Client.Txn].
func (c *Client) Batch(ctx context.Context, ops ...Op) []Answer {
	all := make([]node.Op, len(ops))
	for i, o := range ops {
		all[i] = o.op
	}
	answers := make([]Answer, len(ops))
	for i, a := range rpc.DoAll(ctx, c.run, all) {
		answers[i] = c.answer(ctx, ops[i], a.Result, a.Err)
	}
	return answers
}

func (c *Client) do(ctx context.Context, o Op) Answer {
	if o.op.Kind != node.OpGet {
		rand.Read(o.op.Request[:]) // never fails
	}
	r, err := c.run(ctx, o.op)
	return c.answer(ctx, o, r, err)
}

// run executes an operation. A value above the ring's size limit is uploaded in blocks.
func (c *Client) run(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind != node.OpPut || op.Conditional() || op.TTL != 0 {
		return chunk.Do(ctx, c.ring, op)
	}
	if h, err := c.ring.Hello(ctx); err != nil || len(op.Value) <= h.MaxValueBytes {
		r, err := chunk.Do(ctx, c.ring, op)
		// The owner has a lower limit than the Hello if it has less memory, or if the ring has switched back since.
		refused := len(op.Value) > dataformat.ValueBytes8 && errors.Is(err, node.ErrInvalid) && !errors.Is(err, node.ErrUnknown)
		if !refused {
			return r, err
		}
	}
	u, err := chunk.Upload(ctx, c.ring, op.Key, bytes.NewReader(op.Value), int64(len(op.Value)), chunk.Options{})
	return u.Result, err
}

// answer converts the result of an operation to an Answer.
func (c *Client) answer(ctx context.Context, o Op, r node.Result, err error) Answer {
	a := Answer{Number: r.Number, Version: r.Version, Offline: r.Offline, Err: err}
	switch {
	case err == nil && o.op.Kind == node.OpGet && r.Found:
		if r, a.Err = c.whole(ctx, o.op, r); r.Found || a.Err != nil {
			a.Value, a.Version = r.Value, r.Version
			if a.Err == nil && isCollection(&r) {
				a.Value, a.Err = nil, fmt.Errorf("get %q: %w", o.op.Key, ErrWrongType)
			}
			break
		}
		fallthrough // it was deleted while it was read
	case err == nil && o.op.Kind == node.OpGet, o.touchedNothing(err):
		a.Version, a.Err = Version{}, fmt.Errorf("%v %q: %w", o.op.Kind, o.op.Key, ErrNotFound)
	}
	if o.version != nil && (a.Err == nil || errors.Is(a.Err, ErrNotFound) || errors.Is(a.Err, ErrWrongType)) {
		*o.version = a.Version
	}
	if o.offline != nil {
		*o.offline = a.Offline
	}
	a.Err = clienterr.Classify(a.Err)
	return a
}

// whole downloads the value of a read if it is stored in blocks. If the value is replaced meanwhile, it starts over.
func (c *Client) whole(ctx context.Context, get node.Op, r node.Result) (node.Result, error) {
	for {
		err := c.download(ctx, get.Key, &r)
		if !errors.Is(err, chunk.ErrReplaced) {
			return r, err
		}
		if r, err = c.ring.Do(ctx, get); err != nil {
			return r, err
		}
	}
}

// download replaces the manifest in r by the large value that it describes.
func (c *Client) download(ctx context.Context, key []byte, r *node.Result) error {
	if !r.Found || !r.Manifest || isCollection(r) {
		return nil
	}
	v, err := chunk.Open(c.ring, key, *r, chunk.Options{})
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := v.Download(ctx, &b, 0); err != nil {
		return err
	}
	r.Value, r.Manifest = b.Bytes(), false
	return nil
}

// Entry is a key and its value, as returned by a scan or a watch.
type Entry struct {
	Key     string
	Value   []byte
	Version Version
	Deleted bool // set by a watch if the key was deleted or has expired
	Undone  bool // set by a watch if a restore from backup rolled the key back to an older version

	// Collection is true if the key holds a hash, list, set, sorted set or stream. Value is then empty, because only a
	// Redis client can read a collection.
	Collection bool
}

// errEnough stops a scan or watch when the caller has left the loop.
var errEnough = errors.New("enough")

// Watch returns an iterator over the changes to a key. If the key exists, the first entry is its current value. If
// several changes happen in quick succession, the iterator may skip all but the latest one. The iterator ends with an
// error when ctx ends or the watch fails.
//
// Whenever the key holds a collection (a hash, list, set, sorted set or stream), each entry has Collection set to true
// and an empty Value.
func (c *Client) Watch(ctx context.Context, key string) iter.Seq2[Entry, error] {
	return c.entries(func(tell func([]byte, node.Result) error) error {
		tell = c.unlessReplaced(ctx, tell)
		return c.ring.Watch(ctx, []byte(key), Version{}, func(r node.Result) error { return tell([]byte(key), r) })
	})
}

// WatchPrefix is like [Client.Watch], but watches all keys that start with prefix.
//
// If the ring is restored from a backup, the iterator ends with [rpc.ErrRestored], because the restore may have undone
// changes that the iterator has already yielded.
func (c *Client) WatchPrefix(ctx context.Context, prefix string) iter.Seq2[Entry, error] {
	return c.entries(func(tell func([]byte, node.Result) error) error {
		return c.ring.WatchPrefix(ctx, []byte(prefix), rpc.PrefixOptions{Only: withPrefix(prefix)}, c.unlessReplaced(ctx, tell))
	})
}

// unlessReplaced passes each change to tell with its whole value. It skips a large value that is replaced during the
// download, because the watch reports the replacement next.
func (c *Client) unlessReplaced(ctx context.Context, tell func([]byte, node.Result) error) func([]byte, node.Result) error {
	return func(key []byte, r node.Result) error {
		if err := c.download(ctx, key, &r); errors.Is(err, chunk.ErrReplaced) {
			return nil
		} else if err != nil {
			return err
		}
		return tell(key, r)
	}
}

// Scan returns an iterator over the keys that start with prefix. Each key appears once. The keys are in hash order, not
// sorted. If the scan fails, the iterator ends with an error.
//
// The servers examine every key in the ring to find the matches, so a longer prefix does not reduce their work.
//
// If a key holds a collection (a hash, list, set, sorted set or stream), its entry has Collection set to true and an
// empty Value.
func (c *Client) Scan(ctx context.Context, prefix string) iter.Seq2[Entry, error] {
	return c.entries(func(tell func([]byte, node.Result) error) error {
		return c.ring.Scan(ctx, ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Only: withPrefix(prefix)}, func(found node.Record) error {
			r := node.Result{Found: true, Value: found.Value, Version: found.Version, Manifest: found.Manifest, Form: found.Form}
			r, err := c.whole(ctx, node.Op{Kind: node.OpGet, Key: found.Key}, r)
			if err != nil || !r.Found {
				return err
			}
			return tell(found.Key, r)
		})
	})
}

func withPrefix(prefix string) func(key []byte) bool {
	return func(key []byte) bool { return strings.HasPrefix(string(key), prefix) && !chunk.Internal(key) }
}

// entries turns a callback-style read into an iterator. An error from run ends the sequence.
func (c *Client) entries(run func(tell func([]byte, node.Result) error) error) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		err := run(func(key []byte, r node.Result) error {
			e := Entry{Key: string(key), Value: r.Value, Version: r.Version, Deleted: !r.Found, Undone: r.Undone}
			if isCollection(&r) {
				e.Value, e.Collection = nil, true
			}
			if !yield(e, nil) {
				return errEnough
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(Entry{}, clienterr.Classify(err))
		}
	}
}

// DialRedis opens a connection that speaks the Redis protocol, which gives a Go program hashes, lists, sets, sorted
// sets, streams, scripts and pub/sub. It has the signature of a dialer of go-redis, and ignores the network and the
// address:
//
//	rdb := redis.NewClient(&redis.Options{Dialer: client.DialRedis, MaxRetries: -1, ReadTimeout: 6 * time.Second})
//
// The connection has the client's permissions, and needs neither a password nor a Redis port. A [Ring] connects to its
// own server, without the network. Any other client connects to a server that responds, so a new connection survives
// the failure of a server.
//
// A Redis command has no request ID. If its connection breaks, the command may or may not have been applied, and a
// retry by the Redis client can apply it twice. MaxRetries: -1 turns those retries off.
func (c *Client) DialRedis(ctx context.Context, _, _ string) (net.Conn, error) {
	conn, err := c.ring.DialRedis(ctx)
	return conn, clienterr.Classify(err)
}
