package resp

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

// Package tools/doors compares the counts and bytes with Redis. These tests cover what is specific to a ring.

// expectPipeline sends commands, which are separated by semicolons, as one pipeline.
func (c talk) expectPipeline(commands, want string) {
	c.t.Helper()
	if got := c.say(strings.ReplaceAll(commands, "; ", "\r\n") + "\r\n"); got != want {
		c.t.Errorf("%s:\ngot  %q\nwant %q", commands, got, want)
	}
}

// The replies to "getbit KEY 120", which reads the bit that marks the cached count as stale.
const countCached, countStale = ":0", ":1"

func TestHyperLogLogs(t *testing.T)              { testHyperLogLogs(t) }
func TestCompareAndSetHyperLogLogs(t *testing.T) { testHyperLogLogs(t) }

func testHyperLogLogs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.expectPipeline("pfadd a 1 2 3; pfadd a 3; pfadd b 3 4; pfcount a; pfcount a b missing", ":1 :0 :1 :3 :4")
		c.expectPipeline("expire a 100; pfmerge a b; pfadd a 5; pfcount a; ttl a", ":1 +OK :1 :5 :100")
		c.expectPipeline("pfcount missing; exists missing; pfadd empty; pfcount empty", ":0 :0 :1 :0")
		c.expectPipeline("watch {t}a; multi; pfadd {t}a 1 2; pfmerge {t}b {t}a; pfcount {t}b; pfcount {t}a {t}b; exec",
			"+OK +OK +QUEUED +QUEUED +QUEUED +QUEUED *4 :1 +OK :2 :2")
		c.expectPipeline("multi; pfadd x 1; pfadd y 2; pfmerge z x y; pfcount x y z; exec", "+OK +QUEUED +QUEUED +QUEUED +QUEUED *4 :1 :1 +OK :2")
		if testsAtOwner(t) {
			c.expectPipeline("select 16; pfadd a 1; pfadd b 2; pfmerge c a b; pfcount c; select 0", "+OK :1 :1 +OK :2 +OK")
		}
		c.expectPipeline("command getkeys pfcount a b", "*2 $1 a $1 b")

		const corrupt = "-INVALIDOBJ Corrupted HLL object detected"
		c.expectPipeline(`set short "HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80\x00\x7f"`, "+OK")
		c.expectPipeline("pfadd short a; pfcount short; pfmerge new short; exists new", corrupt+" "+corrupt+" "+corrupt+" :0")
	})
}

func TestHyperLogLogAboveValueLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newDoor(t, doortest.New(t), Config{MaxValue: 20}).talk(t)
		if got := c.say("pfadd k a b c\r\n"); !strings.Contains(got, "--max-value-bytes") {
			t.Errorf("got %q, want an error that names the setting", got)
		}
		c.expectPipeline("exists k", ":0")
	})
}

// PFCOUNT is a read. It stores its result only where a write is allowed, and never fails because of that write.
func TestPFCountCachesOnlyIfAllowed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		keys, p := access.NewKeys([]access.Secret{{1}}), doortest.New(t)
		var refusal error
		k := localKeys(faulty{p, func(op *node.Op) error {
			if op.Floor != 0 {
				return refusal
			}
			return nil
		}})
		k.Guard = access.NewGuard(access.NewCertificates(keys, access.CertificateOptions{Now: time.Now}))
		d := newDoor(t, p, Config{Keys: k})
		login := func(g access.Grant) talk {
			g.Role, g.Name = access.Client, "web"
			token, err := keys.NewToken(g, time.Now(), time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			c := d.talk(t)
			c.expectPipeline("auth "+token.Text(), "+OK")
			return c
		}
		reader, writer := login(access.Grant{Read: []string{"k"}}), login(access.Grant{Write: []string{"k"}})
		const script = ` "return redis.call('pfcount', KEYS[1])" 1 k`
		writer.expectPipeline("pfadd k a b", ":1")
		reader.expectPipeline("pfcount k; eval"+script+"; multi; pfcount k; exec", ":2 :2 +OK +QUEUED *1 :2")
		writer.expectPipeline("eval_ro"+script+"; readonly; pfcount k; multi; pfcount k; exec; readwrite", ":2 +OK :2 +OK +QUEUED *1 :2 +OK")
		refusal = node.ErrStoreFull
		writer.expectPipeline("pfcount k", ":2")
		refusal = nil
		writer.expectPipeline("getbit k 120", countStale)
		writer.expectPipeline("pfcount k; getbit k 120", ":2 "+countCached)
		if got := reader.say("pfadd k c\r\n"); !strings.HasPrefix(got, "-NOPERM") {
			t.Errorf("PFADD with a read-only token: got %q", got)
		}
	})
}

// withoutNewCommands is a ring whose owners do not know the commands of oldowner.go. It renames them in programs.
type withoutNewCommands struct{ door.Ring }

func (r withoutNewCommands) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind == node.OpProgram {
		op.Value = []byte(strings.NewReplacer("pfadd", "xxadd", "pfcount", "xxcount", "pfmerge", "xxmerge", "dump", "xxmp", "restore", "xxstore").Replace(string(op.Value)))
	}
	return r.Ring.Do(ctx, op)
}

func TestHyperLogLogsAtOldOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		c := newDoor(t, p, Config{Keys: localKeys(withoutNewCommands{p})}).talk(t)
		refused := "-" + string(errOldOwner)
		for _, command := range []string{"pfadd k a", "pfcount k", "pfmerge {t}a {t}b"} {
			c.expectPipeline(command, refused)
		}
		c.expectPipeline("select 16; rpush l a; pfadd k a; rpush l b", fmt.Sprintf("+OK :1 %s :2", refused))
		if got := c.say("multi\r\nrpush l c\r\npfadd k a\r\nexec\r\n"); !strings.Contains(got, "-EXECABORT") || !strings.Contains(got, "upgraded") {
			t.Errorf("EXEC: got %q", got)
		}
		c.expectPipeline("llen l; exists k", ":2 :0")
	})
}

// Pipelined additions share their commits, and updating a value in place changes no copy of it.
func TestPipelinedAdditionsToDenseCounters(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		add := func(key string, from, to int) {
			args := []string{"pfadd", key}
			for i := from; i < to; i++ {
				args = append(args, fmt.Sprint(i))
			}
			c.ask(args...)
		}
		add("{t}a", 0, 4000)
		s.fail()
		var pipeline strings.Builder
		for i := 4000; i < 4400; i++ {
			if i == 4200 {
				pipeline.WriteString("copy {t}a {t}half\r\n")
			}
			fmt.Fprintf(&pipeline, "pfadd {t}a %d\r\n", i)
		}
		c.say(pipeline.String())
		if len(s.batches) > 5 {
			t.Errorf("400 additions took %d requests", len(s.batches))
		}
		for key, n := range map[string]int{"{t}half": 4200, "{t}a": 4400} {
			add(key+"want", 0, n)
			if c.ask("get", key) != c.ask("get", key+"want") {
				t.Errorf("%s differs from a counter of %d elements", key, n)
			}
		}
	})
}
