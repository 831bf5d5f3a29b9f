package host

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// awaitOwnedKey returns a key that p owns, once p owns any.
func awaitOwnedKey(t *testing.T, p *process) (key string) {
	t.Helper()
	eventually(t, func() error {
		for i := range 200 {
			key = fmt.Sprint("key", i)
			if _, err := p.core.Serve(t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)}); err == nil {
				return nil
			}
		}
		return errors.New("the server owns no key")
	})
	return key
}

// watchPlainly watches a key as a gRPC client in another language does.
func watchPlainly(ctx context.Context, t *testing.T, conn *grpc.ClientConn, key string) chordv1.KVService_WatchClient {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	t.Cleanup(cancel)
	stream, err := chordv1.NewKVServiceClient(conn).Watch(ctx, &chordv1.WatchRequest{Key: []byte(key)})
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

func wantUpdate(t *testing.T, stream chordv1.KVService_WatchClient, want string) {
	t.Helper()
	if m, err := stream.Recv(); err != nil || string(m.GetValue()) != want || m.GetFound() != (want != "") || m.GetUndone() {
		t.Fatalf("got %.20q (found: %v, undone: %v) and %v, want %.20q", m.GetValue(), m.GetFound(), m.GetUndone(), err, want)
	}
}

// A plain watch reports each state once through any server, also when the key's owner crashes.
func TestPlainWatchFollowsTheOwner(t *testing.T) { memnet.Bubble(t, testPlainWatchFollowsTheOwner) }

func testPlainWatchFollowsTheOwner(t *testing.T) {
	cfgs := []Config{inMemory(), inMemory(), inMemory()}
	join := func(i int, seed *process) (*process, func()) {
		if seed != nil {
			cfgs[i].Join = []string{seed.Addr()}
		}
		p, kill := startKillable(t, cfgs[i])
		time.Sleep(20 * time.Second)
		return p, kill
	}
	first, _ := join(0, nil)
	second, _ := join(1, first)
	last, kill := join(2, first)
	key := awaitOwnedKey(t, last)
	put(t, first.Addr(), key, "small")
	streams := []chordv1.KVService_WatchClient{
		watchPlainly(t.Context(), t, dial(t, first.Addr()), key), watchPlainly(t.Context(), t, dial(t, second.Addr()), key),
	}
	wantAll := func(value string) {
		t.Helper()
		for _, stream := range streams {
			wantUpdate(t, stream, value)
		}
	}
	set := func(value string) {
		t.Helper()
		put(t, first.Addr(), key, value)
		wantAll(value)
	}
	wantAll("small")
	set(strings.Repeat("large", 10_000)) // the owner reports only its size

	// The Go client names its cluster, and still has to go to the owner.
	cluster, _ := first.local.Cluster()
	named := metadata.AppendToOutgoingContext(t.Context(), "chord-cluster", cluster.String())
	if _, err := watchPlainly(named, t, dial(t, first.Addr()), key).Recv(); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("a watch that names the cluster: got %v, want NOT_OWNER", err)
	}

	kill()
	set("after a crash")
}

// A plain watch that has begun at the key's owner continues when another server takes the key over, and does not
// repeat the expiry that it has reported.
func TestPlainWatchOutlastsOwnership(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		cfg := inMemory()
		cfg.VNodes = 16 // so that a new server takes some of the keys
		first, _ := startKillable(t, cfg)
		awaitOwnedKey(t, first)
		c, conn := client(t, first.Addr()), dial(t, first.Addr())
		streams := make(map[string]chordv1.KVService_WatchClient)
		for i := range 40 {
			key := fmt.Sprint("key", i)
			if _, err := c.Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("brief"), TTL: time.Second}); err != nil {
				t.Fatal(err)
			}
			streams[key] = watchPlainly(t.Context(), t, conn, key)
			wantUpdate(t, streams[key], "brief")
		}
		for _, stream := range streams {
			wantUpdate(t, stream, "")
		}
		cfg.Join = []string{first.Addr()}
		second, _ := startKillable(t, cfg)
		time.Sleep(20 * time.Second)
		if key := awaitOwnedKey(t, second); streams[key] == nil {
			t.Fatal("no watched key has moved")
		}
		for key, stream := range streams {
			if _, err := c.Put(t.Context(), []byte(key), []byte("new"), node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
			wantUpdate(t, stream, "new")
		}
	})
}

// A server forwards a watch with its own rights, so it must check those of the client.
func TestPlainWatchNeedsRights(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		one, two := onDisk(t), onDisk(t)
		one.TLS = TLSOn
		a := mustStart(t, one)
		two.Join, two.Token = []string{a.addr}, a.joins.Text()
		b := mustStart(t, two)
		kept, err := access.ReadFile(two.Data)
		if err != nil {
			t.Fatal(err)
		}
		token, err := access.NewKeys(kept.Secrets).NewToken(access.Grant{Role: access.Client, Name: "web", Write: []string{"web/"}}, time.Now(), 0)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		for i, addr := range []string{a.addr, b.addr} { // one of them is not the owner
			conn, err := rpc.NewConn(addr, rpc.WithPass(token.Pass())...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			value := fmt.Sprint(i)
			if _, err := chordv1.NewKVServiceClient(conn).Put(t.Context(), &chordv1.PutRequest{Key: []byte("web/k"), Value: []byte(value)}); err != nil {
				t.Fatal(err)
			}
			wantUpdate(t, watchPlainly(t.Context(), t, conn, "web/k"), value)
			if _, err := watchPlainly(t.Context(), t, conn, "shop/k").Recv(); status.Code(err) != codes.PermissionDenied {
				t.Errorf("a key outside the token: got %v", err)
			}
		}
	})
}
