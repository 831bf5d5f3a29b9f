package rpc_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// oneKey is a ring that keeps a single key: enough for who was revoked.
type oneKey struct {
	mu sync.Mutex
	r  node.Result
}

func (k *oneKey) do(_ context.Context, op node.Op) (node.Result, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case op.Kind == node.OpGet:
		return k.r, nil
	case op.If == node.IfAbsent && k.r.Found || op.If == node.IfVersion && op.Version != k.r.Version:
		return node.Result{}, &node.ConditionError{Conflict: node.Changed, Found: true, Version: k.r.Version}
	}
	k.r = node.Result{Found: true, Value: op.Value, Version: node.Version{Time: k.r.Version.Time + 1, Origin: 1}}
	return k.r, nil
}

// secureRing is processes of one encrypted ring, without a network.
type secureRing struct {
	t      *testing.T
	proc   *stub
	guards []*access.Guard
	ports  []*pipes
}

func newSecureRing(t *testing.T, processes int) *secureRing {
	return secureRingOf(t, processes, &stub{do: new(oneKey).do})
}

// secureRingOf is newSecureRing for a stub that the test prepares before the servers start.
func secureRingOf(t *testing.T, processes int, proc *stub) *secureRing {
	r := &secureRing{t: t, proc: proc}
	for i := range processes {
		r.ports = append(r.ports, &pipes{conns: make(chan net.Conn), ended: make(chan struct{})})
		r.guards = append(r.guards, access.NewGuard(certificates(ringKeys, byte(i+1))))
		serveOn(t, r.ports[i], r.proc, rpc.ServerOptions{Access: r.guards[i], Admin: &rpc.AdminOptions{}})
	}
	return r
}

func (r *secureRing) connect(process int, pass *access.Pass) *grpc.ClientConn {
	r.t.Helper()
	conn, err := rpc.NewConn("ring:1", append(rpc.WithPass(pass), grpc.WithContextDialer(r.ports[process].dial))...)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func tokenFor(t *testing.T, g access.Grant, ttl time.Duration) access.Token {
	t.Helper()
	token, err := ringKeys.NewToken(g, time.Now(), ttl)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// TestLogin: a pasted token is exchanged for one that lasts, with the same rights and the same time; others come back.
func TestLogin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSecureRing(t, 1)
		pasted := tokenFor(t, access.Grant{Role: access.Client, Name: "web", Write: []string{"app/"}, Login: true}, time.Hour)
		time.Sleep(time.Minute)
		m, err := chordv1.NewAccessServiceClient(r.connect(0, pasted.Pass())).Login(t.Context(), &chordv1.LoginRequest{})
		if err != nil {
			t.Fatal(err)
		}
		got, err := ringKeys.Verify(m.GetToken(), time.Now().AddDate(10, 0, 0))
		if err != nil || got.Grant.String() != "client:web write:app/" || !got.Made.Equal(pasted.Made) || m.GetRing() != "7fa20c11" {
			t.Errorf("got %v of %v, ring %s, %v", got.Grant, got.Made, m.GetRing(), err)
		}
		again, err := chordv1.NewAccessServiceClient(r.connect(0, got.Pass())).Login(t.Context(), &chordv1.LoginRequest{})
		if err != nil || again.GetToken() != got.Text() {
			t.Errorf("a token that lasts: got %v, %v", again, err)
		}
		enter := tokenFor(t, access.Grant{Role: access.Process}, time.Hour)
		secrets, err := chordv1.NewAccessServiceClient(r.connect(0, enter.Pass())).Enter(t.Context(), &chordv1.EnterRequest{})
		if want := ringKeys.Secrets()[0]; err != nil || len(secrets.GetSecrets()) != 1 || !slices.Equal(secrets.GetSecrets()[0], want[:]) {
			t.Errorf("a process that is to join: %d secrets, %v", len(secrets.GetSecrets()), err)
		}
	})
}

// TestRevoke: it ends what is under way, at all processes within 10 s, also after they were restarted, and no token
// that is made afterwards.
func TestRevoke(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSecureRing(t, 2)
		var saved []access.Revocation
		r.guards[1].Recall(nil, func(list []access.Revocation) { saved = list })
		web := access.Grant{Role: access.Client, Name: "web", All: access.WriteAll}
		token := tokenFor(t, web, 0)
		other := tokenFor(t, access.Grant{Role: access.Client, Name: "shop", All: access.ReadAll}, 0)
		watch := func(pass *access.Pass) grpc.ServerStreamingClient[chordv1.GetResponse] {
			stream, err := chordv1.NewKVServiceClient(r.connect(1, pass)).Watch(t.Context(), &chordv1.WatchRequest{Key: []byte("k")})
			if err == nil {
				_, err = stream.Header()
			}
			if err != nil {
				t.Fatal(err)
			}
			return stream
		}
		ended, lasts := make(chan time.Time, 1), watch(other.Pass())
		under := watch(token.Pass())
		go func() {
			_, _ = under.Recv()
			ended <- time.Now()
		}()
		time.Sleep(time.Hour + 700*time.Millisecond)

		operator := chordv1.NewAccessServiceClient(r.connect(0, tokenFor(t, access.Grant{Role: access.Operator, Name: "alice"}, 0).Pass()))
		began := time.Now()
		if _, err := operator.Revoke(t.Context(), &chordv1.RevokeRequest{Revocation: &chordv1.Revocation{Name: "client:web"}}); err != nil {
			t.Fatal(err)
		}
		fresh := tokenFor(t, web, 0)
		if took := (<-ended).Sub(began); took > 10*time.Second {
			t.Errorf("the watch ended after %v", took)
		}
		get := func(pass *access.Pass) error {
			_, err := chordv1.NewKVServiceClient(r.connect(1, pass)).Get(t.Context(), &chordv1.GetRequest{Key: []byte("k")})
			return err
		}
		want := `127.0.0.1:1 refuses client "web": its token was revoked on 2000-01-01 at 01:00:00 UTC`
		if err := get(token.Pass()); status.Code(err) != codes.Unauthenticated || status.Convert(err).Message() != want {
			t.Errorf("got %v, want %s", err, want)
		}
		if err := errors.Join(get(fresh.Pass()), get(other.Pass()), lasts.Context().Err()); err != nil {
			t.Errorf("somebody else is refused: %v", err)
		}
		if len(saved) != 1 || saved[0].Name != "client:web" {
			t.Errorf("kept for the next start: %v", saved)
		}
		restarted := access.NewGuard(certificates(ringKeys, 3))
		restarted.Recall(saved, func([]access.Revocation) {})
		if _, err := restarted.Verify(token.Text()); !errors.Is(err, access.ErrLogin) {
			t.Errorf("after a restart: %v", err)
		}

		for name, m := range map[string]*chordv1.Revocation{
			"the future": {Name: "client:web", Before: time.Now().Add(time.Hour).Unix()}, "no role": {Name: "web"}, "a process": {Name: "process"},
		} {
			if _, err := operator.Revoke(t.Context(), &chordv1.RevokeRequest{Revocation: m}); status.Code(err) != codes.InvalidArgument {
				t.Errorf("%s: got %v", name, err)
			}
		}
		m, err := operator.Access(t.Context(), &chordv1.AccessRequest{})
		if err != nil || len(m.GetRevocations()) != 1 || len(m.GetVisitors()) != 1 || m.GetVisitors()[0].GetGrant() != "operator:alice" || len(m.GetSecrets()) != 1 {
			t.Errorf("got %v, %v", m, err)
		}
	})
}

// TestRevokedWhileAway: a process that has come back refuses who was revoked meanwhile as soon as it can know.
func TestRevokedWhileAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proc := &stub{do: new(oneKey).do}
		proc.notReady.Store(true) // from the start: a server that has read the list once polls it far less often
		r := secureRingOf(t, 2, proc)
		time.Sleep(time.Hour)
		token := tokenFor(t, everything, 0)
		list, err := json.Marshal([]access.Revocation{{Name: "client:web", Before: time.Now()}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.proc.do(t.Context(), node.Op{Kind: node.OpPut, Value: list}); err != nil {
			t.Fatal(err)
		}
		r.proc.notReady.Store(false)
		time.Sleep(time.Second)
		_, err = chordv1.NewKVServiceClient(r.connect(1, token.Pass())).Get(t.Context(), &chordv1.GetRequest{Key: []byte("k")})
		if status.Code(err) != codes.Unauthenticated {
			t.Errorf("got %v", err)
		}
	})
}

// TestTokenEnds: its time also ends what is under way.
func TestTokenEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSecureRing(t, 1)
		token := tokenFor(t, everything, time.Minute)
		kv := chordv1.NewKVServiceClient(r.connect(0, token.Pass()))
		stream, err := kv.Watch(t.Context(), &chordv1.WatchRequest{Key: []byte("k")})
		if err != nil {
			t.Fatal(err)
		}
		_, _ = stream.Recv()
		if lasted := time.Since(token.Made); lasted < time.Minute || lasted > 70*time.Second {
			t.Errorf("the watch ended after %v", lasted)
		}
		if _, err := kv.Get(t.Context(), &chordv1.GetRequest{Key: []byte("k")}); !strings.Contains(status.Convert(err).Message(), "the token expired") {
			t.Errorf("got %v", err)
		}
	})
}

// TestIdleSession: who has connected and makes no call that is accepted is sent away.
func TestIdleSession(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSecureRing(t, 1)
		limited := tokenFor(t, access.Grant{Role: access.Client, Name: "web", Read: []string{"app/"}}, 0)
		conn := r.connect(0, limited.Pass())
		began := time.Now()
		if _, err := chordv1.NewAdminServiceClient(conn).Status(t.Context(), &chordv1.StatusRequest{}); status.Code(err) != codes.PermissionDenied {
			t.Errorf("got %v", err)
		}
		synctest.Wait() // gRPC lets calls use a connection before it reports the state Ready
		conn.WaitForStateChange(t.Context(), conn.GetState())
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("sent away after %v", took)
		}
	})
}

// TestKeysOfOthers: whoever may use some keys only cannot read, write, list or count others, and reads the same whether
// they are there or not: nothing is looked up.
func TestKeysOfOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var looked []string
		var mu sync.Mutex
		note := func(key []byte) {
			mu.Lock()
			defer mu.Unlock()
			looked = append(looked, string(key))
		}
		do := func(_ context.Context, op node.Op) (node.Result, error) {
			if !strings.HasPrefix(string(op.Key), access.Reserved) { // which the process reads itself
				note(op.Key)
			}
			return node.Result{Found: true, Value: []byte("v")}, nil
		}
		s := serveSecure(t, &stub{
			do: do, serve: do,
			list:     func(ring.Arc, node.Cursor, int) ([]node.Entry, error) { note([]byte("list")); return nil, nil },
			prefixes: func(_ context.Context, prefix []byte, _ func(node.Stored) error) error { note(prefix); return nil },
			watch: func(_ context.Context, key []byte, _ node.Version, _ func(node.Result) error) error {
				note(key)
				return nil
			},
		})
		conn, err := rpc.NewConn(s.addr, rpc.WithPass(passOf(t, ringKeys, access.Grant{Role: access.Client, Name: "web", Read: []string{"news/"}, Write: []string{"app/"}}))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		kv := chordv1.NewKVServiceClient(conn)
		batch := func(call *chordv1.OpCall) error {
			stream, err := kv.Batch(t.Context())
			if err != nil {
				return err
			}
			_ = stream.Send(&chordv1.OpBatch{Calls: []*chordv1.OpCall{call}})
			_ = stream.CloseSend()
			m, err := stream.Recv()
			if err != nil || m.GetReplies()[0].GetError() == nil {
				return err
			}
			item := m.GetReplies()[0].GetError()
			return status.Error(codes.Code(item.GetCode()), item.GetMessage())
		}
		reads := map[string]func(key []byte) error{
			"get": func(key []byte) error { return second(kv.Get(t.Context(), &chordv1.GetRequest{Key: key})) },
			"direct get": func(key []byte) error {
				return second(kv.Get(t.Context(), &chordv1.GetRequest{Key: key, Direct: true}))
			},
			"batched get": func(key []byte) error {
				return batch(&chordv1.OpCall{Op: &chordv1.OpCall_Get{Get: &chordv1.GetRequest{Key: key}}})
			},
			"batched direct get": func(key []byte) error {
				return batch(&chordv1.OpCall{Op: &chordv1.OpCall_Get{Get: &chordv1.GetRequest{Key: key, Direct: true}}})
			},
			"watch": func(key []byte) error {
				stream, err := kv.Watch(t.Context(), &chordv1.WatchRequest{Key: key})
				if err == nil {
					_, err = stream.Recv()
				}
				return err
			},
			"watch prefix": func(key []byte) error {
				stream, err := kv.WatchPrefix(t.Context(), &chordv1.WatchPrefixRequest{Prefix: key})
				if err == nil {
					_, err = stream.Recv()
				}
				return err
			},
		}
		writes := map[string]func(key []byte) error{
			"put":    func(key []byte) error { return second(kv.Put(t.Context(), &chordv1.PutRequest{Key: key})) },
			"delete": func(key []byte) error { return second(kv.Delete(t.Context(), &chordv1.DeleteRequest{Key: key})) },
			"change": func(key []byte) error {
				return second(kv.Change(t.Context(), &chordv1.ChangeRequest{Key: key, Kind: chordv1.ChangeKind_CHANGE_KIND_APPEND}))
			},
			"batched put": func(key []byte) error {
				return batch(&chordv1.OpCall{Op: &chordv1.OpCall_Put{Put: &chordv1.PutRequest{Key: key}}})
			},
			"batched direct delete": func(key []byte) error {
				return batch(&chordv1.OpCall{Op: &chordv1.OpCall_Delete{Delete: &chordv1.DeleteRequest{Key: key, Direct: true}}})
			},
		}
		refused := func(name, key string, err error, want string) {
			t.Helper()
			if status.Code(err) != codes.PermissionDenied || status.Convert(err).Message() != want {
				t.Errorf("%s %q: got %v, want %s", name, key, err, want)
			}
		}
		for _, key := range []string{"other", "ap", "app", "news", "\x00chord.access.revoked", "\x00chord.block\x00"} {
			for name, read := range reads {
				refused(name, key, read([]byte(key)), `client "web" may read app/, news/ only`)
			}
		}
		// Naming a permitted key does not help unless the block or upload record belongs to that key.
		other, own := ring.Hash([]byte("other")), ring.Hash([]byte("app/x"))
		for _, key := range []string{
			"other", "\x00chord.block\x00" + string(other[:]), "\x00chord.upload\x00" + string(other[:]),
			"\x00chord.upload\x00" + string(own[:]) + "x", "\x00chord.page\x00" + string(own[:]),
		} {
			for _, direct := range []bool{false, true} {
				get := &chordv1.OpCall_Get{Get: &chordv1.GetRequest{Key: []byte(key), Direct: direct}}
				refused("get a part", key, batch(&chordv1.OpCall{Op: get, LargeValueKey: []byte("app/x")}), `client "web" may read app/, news/ only`)
				put := &chordv1.OpCall_Put{Put: &chordv1.PutRequest{Key: []byte(key), Direct: direct}}
				refused("put a part", key, batch(&chordv1.OpCall{Op: put, LargeValueKey: []byte("app/x")}), `client "web" may write app/ only`)
			}
		}
		for _, key := range []string{"other", "ap", "news/x", "\x00chord.block\x00"} {
			for name, write := range writes {
				refused(name, key, write([]byte(key)), `client "web" may write app/ only`)
			}
		}
		stream, err := kv.WatchPrefix(t.Context(), &chordv1.WatchPrefixRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		const notAll = `client "web" may read app/, news/ only; to list keys or to watch all keys, create a token with --read-all`
		refused("watch prefix", "", err, notAll)
		_, err = chordv1.NewReplicaServiceClient(conn).List(t.Context(), &chordv1.ListRequest{Limit: 1})
		refused("list", "", err, notAll)
		if len(looked) > 0 {
			t.Errorf("looked up: %q", looked)
		}
		for name, call := range reads {
			if err := call([]byte("news/x")); status.Code(err) == codes.PermissionDenied {
				t.Errorf("%s: %v", name, err)
			}
		}
		for name, call := range writes {
			if err := call([]byte("app/x")); status.Code(err) == codes.PermissionDenied {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// TestAudit: the log says who has done what, and who was refused, and has neither token nor key.
func TestAudit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var log lockedBuffer
		s := serve(t, &stub{}, rpc.ServerOptions{
			Access: access.NewGuard(certificates(ringKeys, 1)), Admin: &rpc.AdminOptions{}, Logger: zerolog.New(&log),
		})
		alice := tokenFor(t, access.Grant{Role: access.Operator, Name: "alice"}, 0)
		web := tokenFor(t, access.Grant{Role: access.Client, Name: "web", Read: []string{"app/"}}, 0)
		call := func(token access.Token, method string, m, answer proto.Message) {
			conn, err := rpc.NewConn(s.addr, rpc.WithPass(token.Pass())...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.Invoke(t.Context(), method, m, answer) // the log says how it ended
		}
		call(alice, chordv1.AdminService_Status_FullMethodName, &chordv1.StatusRequest{}, &chordv1.StatusResponse{})
		call(alice, chordv1.AdminService_Drain_FullMethodName, &chordv1.DrainRequest{}, &chordv1.DrainResponse{})
		for range 10 {
			call(web, chordv1.KVService_Get_FullMethodName, &chordv1.GetRequest{Key: []byte("treasure")}, &chordv1.GetResponse{})
		}
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		for i, want := range []string{
			`"audit":true,"call":"/chord.v1.AdminService/Drain","from":"127.0.0.1:`, `"audit":true,"call":"/chord.v1.KVService/Get","from":"127.0.0.1:`,
		} {
			who := []string{`"who":"operator:alice","token_made":"`, `"who":"client:web","token_made":"`}[i]
			result := []string{`"result":"OK"`, `"result":"PermissionDenied"`}[i]
			if i >= len(lines) || !strings.Contains(lines[i], want) || !strings.Contains(lines[i], who) || !strings.Contains(lines[i], result) {
				t.Errorf("line %d: want %s, %s, %s in:\n%s", i, want, who, result, log.String())
			}
		}
		if len(lines) > 9 || strings.Contains(log.String(), "treasure") || strings.Contains(log.String(), alice.Text()[:20]) {
			t.Errorf("got %s", log.String())
		}
	})
}

func second[T any](_ T, err error) error { return err }
