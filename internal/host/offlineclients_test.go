package host

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// startOfflinePeers starts two peers that can work offline.
func startOfflinePeers(t *testing.T, change func(*Config)) (w *examinedRing, first, second *examinedServer) {
	w = &examinedRing{t: t}
	one, two := newLaptop(t, "10.0.0.1").cfg, newLaptop(t, "10.0.0.2", "10.0.0.1:7400").cfg
	for _, cfg := range []*Config{&one, &two} {
		cfg.WorkOffline, cfg.Sync = true, "always"
		change(cfg)
	}
	first, second = w.start(one, 1), w.start(two, 2)
	time.Sleep(10 * time.Second)
	return w, first, second
}

// The embedding program gets offline answers, but the server's own tasks do not, because they may delete what seems to
// be unused.
func TestOnlyUsersWorkOffline(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		ctx := t.Context()
		_, first, second := startOfflinePeers(t, func(*Config) {})
		for i := range 5 {
			put(t, first.cfg.Listen, fmt.Sprint("copied", i), "v")
		}
		second.crash()
		time.Sleep(20 * time.Second)

		user := patientClient(t, first.cfg.Listen, first.Here())
		for i := range 5 {
			if r, err := user.Put(ctx, fmt.Append(nil, "own", i), nil, node.LevelQuorum); err != nil || !r.Offline {
				t.Fatalf("a user's put: got %+v, %v, want an offline result", r, err)
			}
		}
		conn, err := rpc.NewConn(first.cfg.Listen)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if m, err := chordv1.NewKVServiceClient(conn).Get(ctx, &chordv1.GetRequest{Key: []byte("own1")}); !m.GetFound() || !m.GetOffline() {
			t.Errorf("a unary get: got %v, %v, want an offline value", m, err)
		}
		listed := 0
		count := func(r node.Record) error {
			if !strings.HasPrefix(string(r.Key), keyspace.RosterPrefix) {
				listed++
			}
			return nil
		}
		if err := user.Scan(ctx, ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Page: 3}, count); err != nil || listed != 10 {
			t.Errorf("a user's scan of several pages: got %d keys, %v, want 10", listed, err)
		}

		own, err := first.localClient.client()
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close()
		get := node.Op{Kind: node.OpGet, Key: []byte("missing")}
		_, getErr := own.Do(ctx, get)
		for what, err := range map[string]error{
			"get":        getErr,
			"scan":       own.Scan(ctx, ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Only: func([]byte) bool { return false }}, count),
			"page sweep": first.newPageSweeper().do(ctx, []node.Op{get})[0].Err,
		} {
			if !errors.Is(err, node.ErrConsistency) {
				t.Errorf("the server's own %s: got %v, want no quorum", what, err)
			}
		}
	})
}

// A revocation that has reached a peer's replica applies offline, even if the peer has stopped before its next poll.
func TestRevocationsApplyOffline(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		secret := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(secret, []byte(strings.Repeat("ab", 32)), 0o600); err != nil {
			t.Fatal(err)
		}
		w, first, second := startOfflinePeers(t, func(c *Config) { c.Insecure, c.SecretFile = false, secret })
		list, _ := json.Marshal([]access.Revocation{{Name: "thief", Before: time.Now()}})
		if _, err := first.core.Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte(access.Reserved + "revoked"), Value: list}); err != nil {
			t.Fatal(err)
		}
		second.crash()
		first.crash()
		second = w.start(second.cfg, 3)
		if known := second.encryption.guard.Revoked(); len(known) > 0 {
			t.Fatalf("the peer had already polled the list: %v", known)
		}
		time.Sleep(11 * time.Second)
		if known := second.encryption.guard.Revoked(); len(known) != 1 {
			t.Errorf("the peer knows the revocations %v, want one", known)
		}
	})
}

// A client waits for its restarted peer. It would later miss the writes that another peer has accepted offline.
func TestClientWaitsForItsStartingPeer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w, first, second := startOfflinePeers(t, func(*Config) {})
		cfg := first.cfg
		cfg.Listen, cfg.Data, cfg.Join = "10.0.0.3:7400", t.TempDir(), []string{first.cfg.Listen}
		others := []*examinedServer{second, w.start(cfg, 3)}
		cfg.Listen, cfg.Data = "10.0.0.4:7400", t.TempDir()
		last := w.start(cfg, 4)
		time.Sleep(20 * time.Second)
		user := patientClient(t, last.cfg.Listen, nil)
		if _, err := user.Get(t.Context(), []byte("any"), node.LevelQuorum); err != nil { // It discovers the other peers.
			t.Fatal(err)
		}
		for _, p := range append(others, last) {
			p.crash()
		}
		time.Sleep(20 * time.Second)

		w.start(last.cfg, 4) // Two of four are no quorum.
		var keys [][]byte
		for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			key := fmt.Append(nil, "own", len(keys))
			if _, err := user.Put(t.Context(), key, nil, node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
			keys = append(keys, key)
		}
		for _, key := range keys {
			if r, err := user.Get(t.Context(), key, node.LevelQuorum); err != nil || !r.Found {
				t.Errorf("get %s: got %+v, %v, want the client's own write", key, r, err)
			}
		}
	})
}
