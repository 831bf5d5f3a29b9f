package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/snapshot/restore"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// randomFiles returns an input in each format. Keys repeat, also with other types, and some share a hash tag.
func randomFiles(t *testing.T, r *rand.Rand, entries int) map[string]string {
	key := func() string {
		return []string{"k", "{tag}", "{tag}1", "a b"}[r.IntN(4)] + fmt.Sprint(r.IntN(entries/4))
	}
	members := func() (list []string) { // small, divided into pages by the client, or built from a temporary file
		for i := range []int{3, 3, 3, 3, 3, 3, 400, 5000}[r.IntN(8)] {
			list = append(list, fmt.Sprintf("%0100d", 7*i+r.IntN(7)))
		}
		return list
	}
	var lines, commands, memcached strings.Builder
	var rdb []byte
	text := func(s string) { rdb = append(binary.BigEndian.AppendUint32(append(rdb, 0x80), uint32(len(s))), s...) }
	for i := range entries {
		k, value, ttl := key(), fmt.Sprint("v", i), []int{0, 0, 1e5, -5}[r.IntN(4)]
		line := format.JSONPair{Key: &k, Value: value, Flags: uint64(r.IntN(2))}
		expires := time.Now().Add(time.Duration(ttl) * time.Second)
		if ttl != 0 {
			stamp := expires.Format(time.RFC3339)
			line.Expires = &stamp
			rdb = binary.LittleEndian.AppendUint64(append(rdb, 0xfc), uint64(expires.UnixMilli()))
		}
		if r.IntN(5) > 0 {
			rdb = append(rdb, 0)
			text(k)
			text(value)
			fmt.Fprintf(&commands, "SET %q %s\n", k, value)
		} else {
			list := members()
			line.Form, line.Value = []string{"set", "list"}[r.IntN(2)], list[:min(len(list), 400)]
			rdb = append(rdb, 2)
			text(k)
			rdb = binary.BigEndian.AppendUint32(append(rdb, 0x80), uint32(len(list)))
			for _, member := range list {
				text(member)
			}
			fmt.Fprintf(&commands, "DEL %q\nHSET %q f %s\nXADD s%d 1-1 f v\n", k, k, value, i)
		}
		if ttl > 0 {
			fmt.Fprintf(&commands, "EXPIRE %q %d\n", k, ttl)
		}
		fmt.Fprintf(&memcached, "add %s %d %d %d\r\n%s\r\n", strings.ReplaceAll(k, " ", "_"), i, max(ttl, 0), len(value), value)
		if err := json.NewEncoder(&lines).Encode(line); err != nil {
			t.Fatal(err)
		}
	}
	files := manyPairs(entries)
	for name, file := range files { // their keys repeat too
		if name == "tsv" || name == "csv" || name == "redis commands" {
			files[name] = regexp.MustCompile(`key-\d+`).ReplaceAllStringFunc(file, func(string) string { return fmt.Sprint("key-", r.IntN(entries/2)) })
		}
	}
	files["json"], files["memcached"], files["rdb"] = lines.String(), memcached.String(), string(snapshotWith(string(rdb)))
	files["redis protocol"] = string(protocol(t, commands.String()))
	return files
}

// contents returns a ring's export. It omits the seconds of expiry times, which depend on when an import began.
func (r labRing) contents() string {
	return regexp.MustCompile(`("expires":"[^T]+T\d\d:\d\d)[^"]*`).ReplaceAllString(r.chord(0, "", "export", "-"), "$1")
}

// pages returns the number of pages of large collections.
func (r labRing) pages() (pages int) {
	r.withClient(func(c *rpc.Client) {
		isPage := func(key []byte) bool { return keyspace.KindOf(key) == keyspace.Page }
		count := func(node.Record) error { pages++; return nil }
		if err := c.Scan(r.t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{KeysOnly: true, Only: isPage}, count); err != nil {
			r.t.Fatal(err)
		}
	})
	return pages
}

func (r labRing) withClient(use func(c *rpc.Client)) {
	c, err := rpc.NewClient(rpc.DefaultClientConfig(r.addrs[0].addr))
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	use(c)
}

// remote puts a ring on another host than its clients.
func remote(cfg *host.Config) { cfg.Listen = memnet.Server(0).Addr() }

// duringLoad runs a bulk import into a remote ring, and calls a function once the ring is closed. It returns the exit code.
func (r labRing) duringLoad(stdin string, do func(interrupt func())) int {
	ctx, interrupt := context.WithCancel(r.t.Context())
	defer interrupt()
	memnet.Clients.SetUplink(memnet.Link{Delay: 5 * time.Millisecond})
	defer memnet.Clients.SetUplink(memnet.Link{})
	a, _, errs := realApp(r.addrs...)
	a.stdin = strings.NewReader(stdin)
	code := make(chan int, 1)
	go func() { code <- a.run(ctx, []string{"import", "-", "--bulk"}) }()
	r.withClient(func(c *rpc.Client) {
		for len(code) == 0 {
			if status, err := restore.Inspect(ctx, restore.Ring{Client: c}); err == nil && status.State.Stage() == restoring.Loading {
				do(interrupt)
				return
			}
		}
		r.t.Errorf("the import has ended before the ring was seen closed: %s", errs)
	})
	return <-code
}

// A bulk import equals an ordinary one, also if it is interrupted and loses a server.
func TestBulkImportEqualsOrdinary(t *testing.T) {
	for seed := range uint64(testtier.Pick(1, 3)) {
		var files map[string]string
		memnet.Bubble(t, func(t *testing.T) { files = randomFiles(t, rand.New(rand.NewPCG(seed, 0)), testtier.Pick(24, 120)) })
		names := testtier.Pick([]string{"json", "rdb"}, slices.Sorted(maps.Keys(files)))
		for i, name := range names {
			memnet.Run(t, fmt.Sprint(name, "/seed=", seed), func(t *testing.T) {
				ordinary, bulk := startLab(t, 1), startLab(t, testtier.Pick(1, 4), remote)
				code := bulk.duringLoad(files[name], func(interrupt func()) {
					time.Sleep(time.Duration(rand.New(rand.NewPCG(seed, uint64(i))).IntN(60)) * time.Millisecond)
					if len(bulk.addrs) > 1 {
						bulk.kill(bulk.addrs[3].addr)
					}
					interrupt()
				})
				if code != cli.ExitInterrupted {
					t.Fatalf("exit code: got %d, want %d", code, cli.ExitInterrupted)
				}
				want := ordinary.chord(0, files[name], "import", "-")
				time.Sleep(5 * time.Minute) // relative TTLs must not start again
				wantContains(t, bulk.chord(cli.ExitPrecondition, "k\tother\n", "import", "-", "--bulk"), "another import", "same input and flags")
				got := bulk.chord(0, files[name], "import", "-", "--bulk")
				if counts, _, _ := strings.Cut(want, ", in "); !strings.HasPrefix(got, counts) {
					t.Errorf("got the summary %q, want %q", got, want)
				}
				if got, want := bulk.contents(), ordinary.contents(); got != want || len(want) == 0 {
					t.Errorf("the exports differ:\n%.2000s\nwant:\n%.2000s", got, want)
				}
				if got, want := bulk.pages(), ordinary.pages(); got > want {
					t.Errorf("got %d pages, want at most %d", got, want)
				}
			})
		}
	}
}

// One run completes although a server fails.
func TestBulkImportSurvivesAServer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startLab(t, 4, remote)
		if code := r.duringLoad(manyPairs(5000)["json"], func(func()) { r.kill(r.addrs[2].addr) }); code != cli.ExitOK {
			t.Fatalf("exit code: got %d", code)
		}
		if got := r.do("DBSIZE"); got != "5000" {
			t.Errorf("got %s keys", got)
		}
	})
}

func TestBulkImportRefusesBeforeClosing(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		source, r := startLab(t, 1), startLab(t, 1, func(cfg *host.Config) { cfg.MaxKeyBytes = 300 })
		large := strings.Repeat("large", 300_000)
		source.chord(0, large, "put", "blocks", "-", "--chunked")
		source.do("EVAL", pushMany, 1, "list")
		file := source.chord(0, "", "export", "-")
		var manifest string
		for line := range strings.Lines(file) {
			if strings.Contains(line, `"key":"blocks"`) {
				manifest = line
			}
		}
		for want, input := range map[string][]string{
			"line 2":           {"a\t1\n" + strings.Repeat("k", 301) + "\t2\n"},
			"parts of it":      {manifest, "--strict"},
			"is repeated":      {`{"key":"blocks","value":"v"}` + "\n" + manifest},
			"omit --bulk":      {file, "--rename-prefix", "b=c"},
			"reserved":         {`{"key":"\u0000chord.setting.x","value":"v"}`},
			"the same command": {file, "--resume"},
		} {
			wantContains(t, r.chord(cli.ExitUsage, input[0], append([]string{"import", "-", "--bulk"}, input[1:]...)...), want)
			if got := r.do("DBSIZE"); got != "0" {
				t.Fatalf("%s: the ring has %s keys", want, got)
			}
		}
		wantContains(t, source.chord(cli.ExitPrecondition, file, "import", "-", "--bulk"), "needs an empty ring", "Omit --bulk")

		r.chord(0, file, "import", "-", "--bulk", "--strict")
		if r.chord(0, "", "get", "blocks") != source.chord(0, "", "get", "blocks") || r.contents() != source.contents() {
			t.Error("the values differ")
		}
		if got := r.do("RPUSH", "list", "more"); got != "1001" {
			t.Errorf("the list has %s elements", got)
		}
		wantContains(t, r.chord(cli.ExitPrecondition, file, "import", "-", "--bulk"), "already completed")
	})
}

func TestLargeImportMentionsBulk(t *testing.T) {
	w := newBulkWorld(t)
	path := saved(t, "large.tsv", append([]byte("k\tv\n"), bytes.Repeat([]byte(strings.Repeat("x", 1<<18)+"\n"), bulkAbove>>18)...))
	for _, want := range []bool{true, false} {
		w.err.Reset()
		w.must(t, "import", path, "--skip-bad", "--format", "tsv")
		if got := strings.Contains(w.err.String(), "--bulk"); got != want {
			t.Errorf("mentions --bulk: got %t, want %t: %.300s", got, want, &w.err)
		}
	}
}
