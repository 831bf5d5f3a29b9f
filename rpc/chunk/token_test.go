package chunk_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/chunk"
	"github.com/chordkv/chord/rpc/collection"
	"github.com/chordkv/chord/rpc/internal/client"
)

// processor lets a real server execute operations on a fakeRing.
type processor struct {
	rpc.Processor
	*fakeRing
	owner ring.Ref
}

func (p *processor) Ready() bool { return true }

func (p *processor) Neighbors(ring.ID) (ring.View, error) { return ring.View{}, node.ErrNoNode }

// Do names the owner, so that the client sends its later operations as direct ones, which are authorized separately.
func (p *processor) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r, err := p.fakeRing.Do(ctx, op)
	r.Owner, r.Arc = p.owner, ring.Arc{After: p.owner.ID, Through: p.owner.ID}
	return r, err
}

func (p *processor) Serve(ctx context.Context, op node.Op) (node.Result, error) { return p.Do(ctx, op) }

func (p *processor) ServeAll(ctx context.Context, ops []node.Op, answer func([]node.Answer)) {
	for i, op := range ops {
		r, err := p.Do(ctx, op)
		answer([]node.Answer{{Index: i, Result: r, Err: err}})
	}
}

// serveEncrypted serves f, and returns a client that may write the keys under app/ and read those under news/.
func serveEncrypted(t *testing.T, f *fakeRing) *rpc.Client {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	local := &rpc.Local{Identity: node.Identity{VNodes: 1}, Addr: lis.Addr().String(), Config: node.DefaultConfig()}
	local.Config.MaxValueBytes = f.hello.MaxValueBytes
	keys := access.NewKeys([]access.Secret{{1}})
	guard := access.NewGuard(access.NewCertificates(keys, access.CertificateOptions{Ring: func() string { return "" }, Now: time.Now}))
	s := rpc.NewServer(local, &processor{fakeRing: f, owner: ring.Ref{ID: ring.ID{1}, Addr: local.Addr}}, rpc.ServerOptions{Access: guard})
	go func() { _ = s.Serve(lis) }()
	t.Cleanup(s.Stop)

	token, err := keys.NewToken(access.Grant{Role: access.Client, Name: "web", Write: []string{"app/"}, Read: []string{"news/"}}, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	cfg := rpc.DefaultClientConfig(local.Addr)
	cfg.Access, cfg.Timeout, cfg.AttemptTimeout = token.Pass(), 2*time.Minute, time.Minute
	c, err := rpc.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// A token for a prefix is enough to store, read, overwrite and delete a large value under that prefix, and to read one
// that a client with more permissions has stored.
func TestTokenCoversLargeValues(t *testing.T) {
	f := newRing(smallBlock)
	c, ctx := serveEncrypted(t, f), t.Context()
	wantRead := func(key string, want []byte) {
		t.Helper()
		r, err := c.Get(ctx, []byte(key), node.LevelQuorum)
		if err != nil {
			t.Fatal(err)
		}
		v, err := chunk.Open(c, []byte(key), r, chunk.Options{})
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		if err := v.Download(ctx, &got, 0); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("%s: got %d bytes (%v), want the %d that were stored", key, got.Len(), err, len(want))
		}
	}
	for seed := range byte(2) {
		data := pseudo(40*smallBlock, seed)
		u, err := chunk.Upload(ctx, c, []byte("app/photo"), bytes.NewReader(data), int64(len(data)), chunk.Options{})
		if err != nil || u.Result.Replaced != nil {
			t.Fatalf("upload: %v; blocks of the previous value remain: %v", err, u.Result.Replaced != nil)
		}
		wantRead("app/photo", data)
		wantValue(t, f, "app/photo", data)
		wantBlocks(t, f, 42)
	}
	if _, err := chunk.Do(ctx, c, node.Op{Kind: node.OpDelete, Key: []byte("app/photo")}); err != nil || len(f.own()) > 0 {
		t.Errorf("delete: %v, and %d internal keys remain", err, len(f.own()))
	}

	data := pseudo(3*smallBlock, 3)
	upload(t, f, "news/video", data)
	wantRead("news/video", data)
}

// The token gives no access to the parts of other values, whichever key the client names.
func TestTokenDoesNotCoverOtherLargeValues(t *testing.T) {
	f := newRing(smallBlock)
	c, data := serveEncrypted(t, f), pseudo(2*smallBlock, 1)
	partsOf := func(key string) []string {
		before := f.own()
		upload(t, f, key, data)
		return slices.DeleteFunc(f.own(), func(part string) bool { return slices.Contains(before, part) })
	}
	secret, news, own := partsOf("secret"), partsOf("news/video"), partsOf("app/photo")
	wantDenied := func(valueKey string, op node.Op) {
		t.Helper()
		if _, err := c.Do(client.ForLargeValue(t.Context(), []byte(valueKey)), op); !errors.Is(err, access.ErrDenied) {
			t.Errorf("%v %q as part of %q: got %v, want it denied", op.Kind, op.Key, valueKey, err)
		}
	}
	for _, valueKey := range []string{"", "secret", "news/video", "app/photo"} {
		for _, part := range secret {
			wantDenied(valueKey, node.Op{Kind: node.OpGet, Key: []byte(part)})
		}
		for _, part := range slices.Concat(secret, news) {
			wantDenied(valueKey, node.Op{Kind: node.OpPut, Key: []byte(part)})
			wantDenied(valueKey, node.Op{Kind: node.OpDelete, Key: []byte(part)})
		}
	}
	for _, part := range own {
		for _, op := range []node.Op{
			{Kind: node.OpManifest}, {Kind: node.OpAppend}, {Kind: node.OpPut, Form: node.Hash}, {Kind: node.OpPut, TTL: time.Hour},
		} {
			op.Key = []byte(part)
			wantDenied("app/photo", op)
		}
	}

	// A refusal is final: the upload does not retry for its whole patience.
	_, err := chunk.Upload(t.Context(), c, []byte("news/video"), bytes.NewReader(data), -1, chunk.Options{Patience: time.Hour})
	if !errors.Is(err, access.ErrDenied) {
		t.Errorf("upload to a read-only key: got %v, want it denied", err)
	}

	// A copy of another key's manifest does not lead to that key's blocks, neither for a read nor for a delete.
	stolen := node.Op{Kind: node.OpManifest, Key: []byte("app/copy"), Value: get(t, f, "secret").Value}
	if _, err := c.Do(t.Context(), stolen); err != nil {
		t.Fatal(err)
	}
	v, err := chunk.Open(c, stolen.Key, get(t, f, "app/copy"), chunk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	if err := v.Download(t.Context(), &got, 0); !errors.Is(err, node.ErrCorrupt) || got.Len() > 0 {
		t.Errorf("download with a copied manifest: got %d bytes (%v), want missing blocks", got.Len(), err)
	}
	if _, err := chunk.Do(t.Context(), f, node.Op{Kind: node.OpDelete, Key: stolen.Key}); err != nil {
		t.Fatal(err)
	}
	wantValue(t, f, "secret", data)
	wantValue(t, f, "news/video", data)
}

func get(t *testing.T, f *fakeRing, key string) node.Result {
	t.Helper()
	r, err := f.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// The head of a large collection gives access to the pages that it names, so a token for a prefix cannot write one.
func TestTokenCannotForgeCollectionHeads(t *testing.T) {
	c := serveEncrypted(t, newRing(smallBlock))
	put := node.Op{Kind: node.OpPut, Key: []byte("app/{news/x}"), Form: node.Hash, Value: append([]byte{node.Paged}, "id of a victim"...)}
	txn, err := node.Txn([]node.Op{put})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time, the client knows the owner
		for _, op := range []node.Op{put, txn} {
			if _, err := c.Do(t.Context(), op); !errors.Is(err, access.ErrDenied) {
				t.Errorf("%v of a head: got %v, want it denied", op.Kind, err)
			}
		}
		plain, small := put, put
		plain.Form, small.Value = node.Plain, []byte("\x00\x05field\x05value")
		for _, op := range []node.Op{plain, small} {
			if _, err := c.Do(t.Context(), op); err != nil {
				t.Errorf("put of %q as %v: %v", op.Value, op.Form, err)
			}
		}
	}
}

// A token for a prefix reads the large collections under it, and no others, even if the client knows their heads.
func TestTokenReadsLargeCollections(t *testing.T) {
	f := newRing(1 << 20)
	c := serveEncrypted(t, f)
	var items [][]byte
	for i := range 10000 {
		items = append(items, fmt.Appendf(nil, "%0100d", i))
	}
	list := collection.Append(nil, items)
	for _, key := range []string{"news/x", "app/x", "secret", "secret{app/x}"} {
		put, err := chunk.Spread(t.Context(), f, node.Op{Kind: node.OpPut, Key: []byte(key), Form: node.List, Value: list})
		if err != nil || len(put.Value) > len(list)/2 {
			t.Fatalf("the head has %d of %d bytes: %v", len(put.Value), len(list), err)
		}
		if _, err := f.Do(t.Context(), put); err != nil {
			t.Fatal(err)
		}
		head := node.Result{Found: true, Form: node.List, Value: put.Value, Version: node.Version{Time: 1}}
		got, err := chunk.Whole(t.Context(), c, put.Key, head)
		switch secret := strings.HasPrefix(key, "secret"); {
		case secret && !errors.Is(err, access.ErrDenied):
			t.Errorf("%s: got %v, want it denied", key, err)
		case !secret && (err != nil || !bytes.Equal(got.Value, list)):
			t.Errorf("%s: got %d bytes and %v, want %d bytes", key, len(got.Value), err, len(list))
		}
	}
}

// Whatever a client stores as parts of its own keys, collection spares the values of other keys and deletes leftovers.
func TestCollectIgnoresForgedParts(t *testing.T) {
	f := newRing(smallBlock)
	data := pseudo(2*smallBlock, 1)
	victim := upload(t, f, "secret", data).Manifest.Upload
	store := func(op node.Op) {
		if _, err := f.Do(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
	part := func(kind, key, rest string) []byte {
		id := ring.Hash([]byte(key))
		return []byte("\x00chord." + kind + "\x00" + string(id[:]) + rest)
	}
	const forged = 100 // so that the scan meets one of them before any block of the victim
	for i := range forged {
		store(node.Op{Kind: node.OpPut, Key: part("block", fmt.Sprint("app/", i), string(victim[:])+strings.Repeat("h", 32))})
	}
	upload(t, f, "app/bad record", data)
	store(node.Op{Kind: node.OpPut, Key: part("upload", "app/bad record", ""), Value: []byte("garbage")})
	upload(t, f, "app/bad manifest", data)
	store(node.Op{Kind: node.OpManifest, Key: []byte("app/bad manifest"), Value: []byte("garbage")})

	left, err := chunk.Leftovers(t.Context(), f, chunk.CollectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := chunk.Collect(t.Context(), f, left, chunk.CollectOptions{}); err != nil || n != forged {
		t.Errorf("collected %d blocks (%v), want the %d forged ones", n, err, forged)
	}
	wantValue(t, f, "secret", data)
	wantValue(t, f, "app/bad record", data)
}
