package host

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

func TestPasswordFile(t *testing.T) {
	cfg := inMemory()
	cfg.Resp, cfg.RespPasswordFile = "0.0.0.0:6379", filepath.Join(t.TempDir(), "password") // only validated, never bound
	wantError := func(want string) {
		t.Helper()
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	wantError("resp-password-file: open ")
	for text, want := range map[string]string{
		"": "is empty", "\r\n": "is empty", " \n": "is empty", "a\nb\n": "several lines", strings.Repeat("x", 5000): "longer than 1024 bytes",
	} {
		write(t, cfg.RespPasswordFile, text)
		wantError(want)
	}
	for _, text := range []string{"a b", "a b\n", "a b\r\n", "\ufeffa b\r\n\r\n"} {
		write(t, cfg.RespPasswordFile, text)
		if got, err := readPassword(cfg.RespPasswordFile); got != "a b" || err != nil || cfg.Validate() != nil {
			t.Errorf("%q: got %q, %v, %v", text, got, err, cfg.Validate())
		}
	}
	cfg.Memcached = "0.0.0.0:11211"
	wantError("memcached: 0.0.0.0:11211 is reachable from other machines")
}

// startAllDoors starts a ring of one server that has every kind of door, and returns the doors by setting.
func startAllDoors(t *testing.T, change func(*Config)) (*process, map[string]*Door) {
	cfg := onDisk(t)
	cfg.Resp, cfg.RespCluster, cfg.RespSingle, cfg.Memcached = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.AllowFlush, cfg.Bootstrap, cfg.WriteQuorum, cfg.ReadQuorum = true, 1, 1, 1
	change(&cfg)
	p := runRing(t, []Config{cfg}, Options{})[0]
	doors := make(map[string]*Door)
	for _, d := range p.Doors() {
		doors[d.Setting] = d
	}
	return p, doors
}

func tokenFor(t *testing.T, p *process, grant string) string {
	t.Helper()
	g, err := access.ParseGrant(grant)
	if err != nil {
		t.Fatal(err)
	}
	token, err := p.encryption.keys.NewToken(g, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return token.Text()
}

// TestPassword runs in real time, because optional TLS needs real sockets.
func TestPassword(t *testing.T) {
	t.Parallel()
	const wrong = "-WRONGPASS invalid username-password pair or user is disabled."
	for _, mode := range []string{TLSAuto, TLSOn} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			p, doors := startAllDoors(t, func(cfg *Config) {
				cfg.TLS, cfg.RespPasswordFile = mode, filepath.Join(t.TempDir(), "password")
				write(t, cfg.RespPasswordFile, "secret\r\n")
			})
			for _, setting := range []string{frontend.Resp, frontend.RespCluster, frontend.RespSingle} {
				c := newRedisClient(t, visit(t, doors[setting]))
				c.want("-NOAUTH Authentication required.", "GET", "k")
				c.want("-NOAUTH HELLO must be called", "HELLO", 3)
				c.want(wrong, "AUTH", "secre")
				c.want(wrong, "AUTH", "")
				c.want(wrong, "AUTH", "alice", "secret")
				c.want(wrong, "HELLO", 3, "AUTH", "default", "secret\r\n")
				for _, login := range [][]any{{"AUTH", "secret"}, {"AUTH", "default", "secret"}, {"HELLO", 3, "AUTH", "default", "secret"}} {
					c.want("-NOAUTH", "SET", "k", "v")
					c.must(login...)
					c.want("default", "ACL", "WHOAMI")
					c.want("+OK", "EVAL", "return redis.call('SET', KEYS[1], 'v')", 1, "k")
					c.want(wrong, "AUTH", "other")
					c.want("k", "KEYS", "*")
					c.want("+RESET", "RESET")
				}
			}
			if mode == TLSAuto {
				return
			}
			// Tokens and TLS keep working, and the password is not an operator's.
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM(p.encryption.keys.Authorities())
			operator := newRedisClient(t, tls.Client(visit(t, doors[frontend.Resp]), &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}))
			operator.want("+OK", "AUTH", tokenFor(t, p, "operator:alice"))
			c := newRedisClient(t, visit(t, doors[frontend.Resp]))
			c.want("+OK", "AUTH", "secret")
			c.want(":0", "CLIENT", "KILL", "USER", "alice")
			operator.want("+PONG", "PING")

			memcached := newRedisClient(t, visit(t, doors[frontend.Memcached]))
			fmt.Fprint(memcached.c, "set login 0 0 14\r\ndefault secret\r\n")
			if got, _ := memcached.in.ReadString('\n'); got != "CLIENT_ERROR authentication failure\r\n" {
				t.Errorf("memcached with the password: %q", got)
			}
		})
	}
}

func TestDatabaseTokens(t *testing.T) { memnet.Bubble(t, testDatabaseTokens) }

func testDatabaseTokens(t *testing.T) {
	p, doors := startAllDoors(t, func(cfg *Config) { cfg.TLS = TLSOn })
	login := func(setting, grant string) *redisClient {
		c := newRedisClient(t, visit(t, doors[setting]))
		c.want("+OK", "AUTH", tokenFor(t, p, grant))
		return c
	}
	all := login(frontend.Resp, "client:all write-all")
	for _, db := range []int{0, 1, 2, 16, 17} {
		all.must("SELECT", db)
		all.must("SET", "other", db)
	}
	const set = "return redis.call('SET', ARGV[1], 'v')"

	jobs := login(frontend.RespSingle, "client:jobs db:16 write-all")
	jobs.want("+OK", "MSET", "a", 1, "b", 2)
	jobs.want("+OK", "EVAL", set, 0, "c")
	jobs.want(":4", "EVAL", "return #redis.call('KEYS', '*')", 0)
	jobs.want(":2", "RPUSH", "large", strings.Repeat("x", 40_000), "y")
	jobs.want("large y", "BRPOP", "large", 0)
	jobs.want(":5", "DBSIZE")
	jobs.want("other", "SCAN", 0, "MATCH", "o*", "COUNT", 100)
	if info := jobs.do("INFO", "keyspace"); strings.Contains(info, "db1:") {
		t.Errorf("INFO reveals another database: %s", info)
	}
	listener := login(frontend.RespSingle, "client:jobs db:16 read-all")
	listener.want("subscribe", "SUBSCRIBE", "done")
	jobs.want(":1", "EVAL", "return redis.call('PUBLISH', 'done', 'job')", 0)
	listener.want("message done job", "PING")
	jobs.want("-NOPERM", "PUBLISH", "__keyevent@1__:del", "other")
	jobs.want("+OK", "FLUSHALL")
	jobs.want("+OK", "SELECT", 1)
	jobs.want(`-NOPERM client "jobs" may read only in database 16`, "GET", "other")
	for _, command := range [][]any{{"KEYS", "*"}, {"DBSIZE"}, {"FLUSHDB"}, {"EVAL", set, 0, "c"}, {"EVAL", "return redis.call('KEYS', '*')", 0}} {
		jobs.want("-NOPERM", command...)
	}
	all.want("17", "GET", "other")

	app := login(frontend.Resp, "client:app db:1,16 write:app/")
	app.want(`-NOPERM client "app" may write app/ in database 1 or 16 only`, "SET", "app/x", 1)
	for _, db := range []int{1, 16} {
		app.must("SELECT", db)
		app.want("+OK", "SET", "app/x", 1)
		app.want(":2", "EVAL", "return redis.call('INCR', KEYS[1])", 1, "app/x")
		app.want(":2", "EXISTS", "app/x", "app/x")
		app.want(":1", "EVAL", "return 1", 0)
		app.want("-NOPERM", "GET", "other")
		app.want("-NOPERM", "KEYS", "*")
		app.want("-NOPERM", "PUBLISH", "done", "x")
	}
	app.want("+OK", "EVAL", set, 0, "app/y")
	app.want("may read app/", "EVAL", set, 1, "app/x", "other")
	app.want("may read app/", "EVAL", "return redis.call('KEYS', '*')", 1, "app/x")

	cfg := rpc.DefaultClientConfig(p.Addr())
	pass, err := access.Load(tokenFor(t, p, "client:cache db:0,1 write-all"))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Access = pass
	client, err := rpc.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for db, want := range map[int]error{0: nil, 1: nil, 2: access.ErrDenied, 17: access.ErrDenied} {
		for _, kind := range []node.Kind{node.OpGet, node.OpDelete} {
			if r, err := client.Do(t.Context(), node.Op{Kind: kind, Key: []byte(door.DatabasePrefix(db) + "other")}); !errors.Is(err, want) || r.Found != (want == nil) {
				t.Errorf("%v in database %d over gRPC: %v, %v", kind, db, r.Found, err)
			}
		}
	}
}
