package host

import (
	"errors"
	"flag"
	"io/fs"
	"net"
	"os"
	"testing"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/testutil/ballast"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/internal/testutil/wait"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc"
)

func TestMain(m *testing.M) {
	// The parallel tests mostly wait for timers, so more of them can run than there are cores. -parallel overrides this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(ballast.Run(m))
}

// testTimeout is how long a condition may take before a test gives up on it.
const testTimeout = wait.Timeout

// inMemory returns the settings of one process of several: any free port, and nothing on disk.
func inMemory() Config {
	cfg := DefaultConfig()
	cfg.Listen, cfg.Admin, cfg.Store, cfg.VNodes = "127.0.0.1:0", Off, StoreMemory, 2
	cfg.RespTimeout, cfg.MemcachedTimeout = testTimeout, testTimeout
	return cfg
}

// smallStore is an Options.TuneStore. In the quick tier, it spares each new server the writing of 32 MiB of ballast.
func smallStore(o *store.PebbleOptions) { o.BallastBytes = testtier.Pick(64<<10, o.BallastBytes) }

// eventually is short for wait.For.
var eventually = wait.For

// hostOf returns the HOST of HOST:PORT.
func hostOf(addr string) string {
	name, _, _ := net.SplitHostPort(addr)
	return name
}

func isDeleted(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// dial connects to a gRPC address.
func dial(t *testing.T, addr string) *grpc.ClientConn {
	t.Helper()
	conn, err := rpc.NewConn(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func client(t *testing.T, addr string) *rpc.Client {
	t.Helper()
	c, err := rpc.NewClient(rpc.DefaultClientConfig(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func put(t *testing.T, addr, key, value string) {
	t.Helper()
	c := client(t, addr)
	eventually(t, func() error {
		_, err := c.Put(t.Context(), []byte(key), []byte(value), node.LevelQuorum)
		return err
	})
}

func wantValue(t *testing.T, addr, key, want string) {
	t.Helper()
	got, err := client(t, addr).Get(t.Context(), []byte(key), node.LevelQuorum)
	if err != nil || string(got.Value) != want {
		t.Errorf("get %q at %s: got %q (found: %v), %v, want %q", key, addr, got.Value, got.Found, err, want)
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
