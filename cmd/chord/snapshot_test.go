package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc"
)

const sampleSnapshot = "../../internal/snapshot/testdata/version1.snapshot"

// labRing is a ring of complete servers in virtual time.
type labRing struct {
	*host.Lab
	t     *testing.T
	addrs []*liveProcess // only their addresses are set
	redis *redis.Client
}

func startLab(t *testing.T, n int, edits ...func(*host.Config)) labRing {
	t.Helper()
	cfg := host.DefaultConfig()
	cfg.Listen, cfg.Resp, cfg.Admin, cfg.Store, cfg.VNodes = "127.0.0.1:0", "127.0.0.1:0", host.Off, host.StoreMemory, 2
	for _, edit := range edits {
		edit(&cfg)
	}
	lab, err := host.StartLab(t.Context(), n, func(int) host.Config { return cfg }, host.Options{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- lab.Run(t.Context(), context.Background()) }()
	r := labRing{Lab: lab, t: t, redis: redis.NewClient(&redis.Options{Addr: lab.Ring[0].Doors()[0].Addr, Dialer: network.Dial, Protocol: 2, MaxRetries: -1})}
	t.Cleanup(func() {
		if err := errors.Join(r.redis.Close(), <-done); err != nil {
			t.Error(err)
		}
	})
	for _, p := range lab.Ring {
		r.addrs = append(r.addrs, &liveProcess{addr: p.Addr()})
	}
	time.Sleep(2 * time.Second)
	return r
}

// chord runs a command that must end with the given exit code. It returns the output, after any error message.
func (r labRing) chord(want int, stdin string, args ...string) string {
	r.t.Helper()
	a, out, errs := realApp(r.addrs...)
	a.stdin = strings.NewReader(stdin)
	a.diagnose = prober{network.Dial, time.Second}.diagnose
	if got := a.run(r.t.Context(), args); got != want {
		r.t.Fatalf("chord %q: exit code: got %d, want %d\n%s", args, got, want, errs)
	}
	if want != cli.ExitOK {
		return errs.String() + out.String()
	}
	return out.String()
}

func (r labRing) do(args ...any) string {
	r.t.Helper()
	reply, err := r.redis.Do(r.t.Context(), args...).Result()
	if err != nil {
		r.t.Fatalf("%v: %v", args[0], err)
	}
	return fmt.Sprint(reply)
}

func (r labRing) kill(addr string) {
	r.t.Helper()
	c, err := rpc.NewClient(rpc.DefaultClientConfig(addr))
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	hello, err := c.Hello(r.t.Context())
	if err := errors.Join(err, r.Kill(hello.Process.String())); err != nil {
		r.t.Fatal(err)
	}
}

const pushMany = `for i = 1, 1000 do redis.call('RPUSH', KEYS[1], string.rep('x', 100) .. i) end return 1`

// A container has only its standard streams, and may lack a temporary directory.
func TestSnapshotThroughPipes(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	memnet.Bubble(t, func(t *testing.T) {
		old, fresh := startLab(t, 4), startLab(t, 1)
		old.do("EVAL", pushMany, 1, "list")
		old.do("SET", "text", "v", "EX", 1000)
		old.do("SET", "brief", "v", "EX", 2)
		old.do("XADD", "stream", "*", "f", "v")
		old.chord(0, "", "put", "other", "v", "--db", "3")
		old.chord(0, strings.Repeat("large", 300_000), "put", "blocks", "-", "--chunked")
		file := old.chord(0, "", "snapshot", "save", "-")
		wantContains(t, fresh.chord(0, file, "snapshot", "verify", "-"), "6 keys")
		time.Sleep(3 * time.Second)

		wantContains(t, fresh.chord(cli.ExitUsage, file[:len(file)-1], "snapshot", "restore", "-"), "ends unexpectedly", "refuses clients")
		wantContains(t, fresh.chord(cli.ExitUnavailable, "", "get", "text", "--timeout", "1s"), "being restored")
		wantContains(t, fresh.chord(cli.ExitUnavailable, "", "snapshot", "save", "-"), "being restored")
		wantContains(t, fresh.chord(cli.ExitUnhealthy, "", "doctor"), "being restored")
		wantContains(t, fresh.chord(0, "", "status"), "being restored")
		wantContains(t, fresh.chord(0, file, "snapshot", "restore", "-"), "6 keys")
		wantContains(t, fresh.chord(0, "", "doctor"), "healthy")

		for _, read := range [][]any{{"LRANGE", "list", 0, -1}, {"PEXPIRETIME", "text"}, {"EXISTS", "brief"}, {"XRANGE", "stream", "-", "+"}, {"DBSIZE"}} {
			if got, want := fresh.do(read...), old.do(read...); got != want {
				t.Errorf("%v: got %.100s, want %.100s", read, got, want)
			}
		}
		for _, read := range [][]string{{"get", "blocks"}, {"get", "other", "--db", "3"}} {
			if got, want := fresh.chord(0, "", read...), old.chord(0, "", read...); got != want {
				t.Errorf("%v: got %.100s, want %.100s", read, got, want)
			}
		}
		wantContains(t, old.chord(cli.ExitPrecondition, file, "snapshot", "restore", "-"), "not empty")
	})
}

// A ring whose value limit is too low is refused before it is closed. A pipe shows its values only during the load.
func TestSnapshotExceedsValueLimit(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		old, small := startLab(t, 1), startLab(t, 1, func(cfg *host.Config) { cfg.MaxValueBytes = 100_000 })
		old.do("RPUSH", "list", "a", strings.Repeat("x", 200_000), "b")
		file := filepath.Join(t.TempDir(), "file")
		old.chord(0, "", "snapshot", "save", file)
		wantContains(t, small.chord(cli.ExitPrecondition, "", "snapshot", "restore", file), "limit is 100000")
		small.do("DBSIZE")
		piped := old.chord(0, "", "snapshot", "save", "-")
		wantContains(t, small.chord(cli.ExitOther, piped, "snapshot", "restore", "-"), "limit is 100000", "refuses clients")
	})
}

// hookedWriter calls a function before each write.
type hookedWriter struct {
	io.Writer
	before func()
}

func (w hookedWriter) Write(p []byte) (int, error) {
	w.before()
	return w.Writer.Write(p)
}

// A large list that keeps being renamed while the servers send their records is restored whole, under its first name.
func TestSnapshotKeepsRenamedKey(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		old, fresh := startLab(t, 3), startLab(t, 3)
		old.do("EVAL", pushMany, 1, "name0")
		want := old.do("LRANGE", "name0", 0, -1)
		a, file, errs := realApp(old.addrs...)
		renames := 0
		a.Stdout = hookedWriter{file, func() {
			old.do("RENAME", fmt.Sprint("name", renames), fmt.Sprint("name", renames+1))
			renames++
		}}
		if code := a.run(t.Context(), []string{"snapshot", "save", "-"}); code != cli.ExitOK {
			t.Fatal(errs)
		}
		fresh.chord(0, file.String(), "snapshot", "restore", "-")
		if names, got := fresh.do("KEYS", "*"), fresh.do("LRANGE", "name0", 0, -1); names != "[name0]" || got != want {
			t.Errorf("after %d renames: got the keys %s, and %d of %d bytes", renames, names, len(got), len(want))
		}
	})
}

// A large transaction is acknowledged before its keys are written. It is restored whole even if its owner is lost then.
func TestSnapshotKeepsLargeTransaction(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		old, fresh := startLab(t, 3), startLab(t, 2)
		_, owner, _ := strings.Cut(old.chord(0, "", "lookup", "{t}1"), "owner")
		owner, _, _ = strings.Cut(owner, "\n")
		at := slices.IndexFunc(old.addrs, func(p *liveProcess) bool { return strings.Contains(owner, p.addr) })
		for _, size := range []int{1, 50_000} {
			old.do("EVAL", `for i = 1, 800 do redis.call('SET', '{t}' .. i, string.rep('x', ARGV[1])) end return 1`, 1, "{t}1", size)
		}
		old.kill(old.addrs[at].addr)
		fresh.chord(0, old.chord(0, "", "snapshot", "save", "-"), "snapshot", "restore", "-")
		for i := 1; i <= 800; i++ {
			if got := fresh.do("STRLEN", fmt.Sprint("{t}", i)); got != "50000" {
				t.Fatalf("key %d has %s bytes", i, got)
			}
		}
	})
}

func TestSnapshotFiles(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		old, fresh, dir := startLab(t, 2), startLab(t, 1), t.TempDir()
		contents := func() (files []string) {
			entries, _ := os.ReadDir(dir)
			for _, e := range entries {
				data, _ := os.ReadFile(filepath.Join(dir, e.Name()))
				files = append(files, e.Name()+string(data))
			}
			return files
		}
		named := filepath.Join(dir, "chord-mine.snapshot")
		old.chord(0, "", "snapshot", "save", named)
		if st, err := os.Stat(named); err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("got %v, %v, want a private file", st, err)
		}
		if err := os.WriteFile(filepath.Join(dir, ".chord-unfinished.tmp0"), nil, 0o600); err != nil { // as after a kill
			t.Fatal(err)
		}
		for range 4 {
			old.do("INCR", "n")
			old.chord(0, "", "snapshot", "save", "--keep", "2", dir)
			time.Sleep(time.Second)
		}
		before := contents()
		if len(before) != 3 {
			t.Fatalf("got %.50q, want two snapshots and the named one", before)
		}

		old.kill(old.addrs[1].addr)
		old.chord(cli.ExitConsistency, "", "snapshot", "save", named)
		old.chord(cli.ExitConsistency, "", "snapshot", "save", "--keep", "1", dir)
		if got := contents(); !slices.Equal(got, before) {
			t.Errorf("failed commands have changed the directory to %.50q", got)
		}

		sample, err := os.ReadFile(sampleSnapshot)
		if err := errors.Join(err, os.WriteFile(named, bytes.Replace(sample, []byte(`"keys":5`), []byte(`"keys":6`), 1), 0o600)); err != nil {
			t.Fatal(err)
		}
		for _, verb := range []string{"verify", "restore"} {
			wantContains(t, fresh.chord(cli.ExitUsage, "", "snapshot", verb, named), "checksum")
		}
		fresh.chord(0, "", "snapshot", "save", "--keep", "1", dir) // a scheduled job does not wait for the restore
		fresh.chord(0, "", "snapshot", "restore", dir)
		if got := fresh.do("GET", "n"); got != "4" {
			t.Errorf("got %s, want the value of the newest snapshot", got)
		}

		fresh.chord(0, "", "snapshot", "save", "--keep", "1", dir)
		if got := contents(); len(got) != 4 {
			t.Errorf("got %.50q, want the old ring's files and a new one", got)
		}
		wantContains(t, fresh.chord(cli.ExitUsage, "", "snapshot", "verify", dir), "2 rings")
	})
}

func TestPruneKeepsTheNewSnapshot(t *testing.T) {
	dir := t.TempDir()
	name := func(year int) string {
		return filepath.Join(dir, fmt.Sprint("chord-", year, "0101T000000.000Z-0123abcd.snapshot"))
	}
	for _, year := range []int{2001, 2002, 2003} {
		if err := os.WriteFile(name(year), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := pruneSnapshots(name(2001), 2)
	if got, _ := filepath.Glob(filepath.Join(dir, "*")); err != nil || !slices.Equal(got, []string{name(2001), name(2003)}) {
		t.Errorf("got %v, %v", got, err)
	}
}
