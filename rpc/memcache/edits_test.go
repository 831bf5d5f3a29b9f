package memcache_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/memcache"
	"github.com/chordkv/chord/rpc/resp"
)

// newOwner returns a ring of one server that runs programs as chordd does.
func newOwner(t testing.TB) *doortest.Process {
	p := doortest.New(t)
	p.Core.SetRunner(resp.New(resp.Config{Keys: door.NewKeys(p), MaxValue: maxValue}).Runner(nil), nil)
	return p
}

// alwaysChanged returns a ring in which another client seems to come between each read and its conditional write.
func alwaysChanged(r door.Ring) door.Ring {
	return hookedWrites{r, func(ctx context.Context, op node.Op) (node.Result, error) {
		if op.If == node.IfVersion {
			return node.Result{}, &node.ConditionError{Conflict: node.Changed, Found: true}
		}
		return r.Do(ctx, op)
	}}
}

// Each client has its own frontend, as if it used another server. The key with a hash tag commits through a journal.
func TestEditsOfBusyKey(t *testing.T) {
	const clients, roundTrip = 40, 5 * time.Millisecond
	raced.Bubble(t, func(t *testing.T) {
		p := newOwner(t)
		keys := []string{"k", "{t}a", "{t}b"}
		for _, key := range keys {
			clientOf(t, p).send("set " + key + " 0 100 1\r\n0\r\n")
		}
		distant := hookedWrites{p, func(ctx context.Context, op node.Op) (node.Result, error) {
			time.Sleep(roundTrip)
			return p.Do(ctx, op)
		}}
		replies, began := make([]string, clients*len(keys)), time.Now()
		var all sync.WaitGroup
		for i := range replies {
			c := clientOf(t, distant)
			all.Go(func() { replies[i] = c.send("ma " + keys[i/clients] + " v t c\r\n") })
		}
		all.Wait()
		if took := time.Since(began); took > roundTrip {
			t.Errorf("the commands took %v, want one round trip for their writes", took)
		}
		for k, key := range keys {
			versions := make([]uint64, clients+1)
			for _, reply := range replies[k*clients:][:clients] {
				var size, n int
				var cas uint64
				if _, err := fmt.Sscanf(reply, "VA %d t100 c%d\r\n%d", &size, &cas, &n); err != nil || n > clients || versions[n] != 0 {
					t.Fatalf("%s: got %q, want a new number", key, reply)
				}
				versions[n] = cas
			}
			if !slices.IsSorted(versions) || len(slices.Compact(slices.Clone(versions))) != len(versions) {
				t.Errorf("%s: got the CAS values %v, want a higher one for each number", key, versions)
			}
			replace := func(cas uint64) string { return fmt.Sprintf("ms %s 1 C%d\r\nx\r\n", key, cas) }
			if got := clientOf(t, p).send(replace(versions[clients-1]) + replace(versions[clients])); got != "EX\r\nHD\r\n" {
				t.Errorf("%s: got %q, want only the last CAS value to match", key, got)
			}
		}
	})
}

// All edits succeed without a conditional write, and reply as they do on a quiet key.
func TestEditsAgreeWithQuietKeys(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		clients := []*client{clientOf(t, alwaysChanged(newOwner(t))), clientOf(t, doortest.New(t))}
		last := []string{"1", "1"} // the latest CAS value that each client has seen
		r := rand.New(rand.NewPCG(1, 1))
		pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
		for range testtier.Pick(500, 20_000) {
			life, born, cas := pick("", " T0", " T70", " T-1"), pick("", "", " N90"), pick("", "", " C@", " C1")
			command := pick(
				"set k 9 "+pick("0", "50")+" 1\r\n"+pick("7", "x"),
				"cas k 3 60 1 @\r\n5",
				"gats -1 k",
				"ma k v t c"+pick("", " MD", " D18446744073709551615")+life+born+cas,
				"mg k s t f c"+pick("", " v")+life+born+pick("", " R60", " R80"),
				"md k"+pick("", " I", " x", " I x F4")+life+cas,
				"ms k 1 s c F2"+pick("", " I", " MA", " MP")+life+born+cas+"\r\n8",
			) + "\r\n" + pick("", "mg k v t f c\r\n")
			var got [2]string
			for i, c := range clients {
				got[i] = casNumber.ReplaceAllStringFunc(c.send(strings.ReplaceAll(command, "@", last[i])), func(cas string) string {
					if cas == last[i] {
						return "same"
					}
					last[i] = cas
					return "new"
				})
			}
			if got[0] != got[1] {
				t.Fatalf("%q: got %q, want %q", command, got[0], got[1])
			}
		}
	})
}

// Edits that share a commit see each other's effects, as if each had its own.
func TestEditsInOneBatch(t *testing.T) {
	for _, c := range []struct{ commands, want string }{
		{"mg k T70; md k I; mg k T80 t v", "HD; HD; VA 1 t80 X W|5; VA 1 t80 f9 Z X|5"},
		{"ma k t; mg k T70; ma k t", "HD t50; HD; HD t70; VA 1 t70 f9|7"},
		{"mg k T70; mg k T0", "HD; HD; VA 1 t-1 f9|5"},
		{"mg k T-1; ma k t; ma k N0 J3 t", "HD; NF; HD t-1; VA 1 t-1 f0|3"},
		{"gat -1 k; md k x", "VALUE k 9 1|5|END; NF; EN"},
	} {
		raced.Bubble(t, func(t *testing.T) {
			p, commands := doortest.New(t), strings.Split(c.commands, "; ")
			run, proceed := resp.New(resp.Config{Keys: door.NewKeys(p), MaxValue: maxValue}).Runner(nil), make(chan struct{})
			var largest int
			p.Core.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
				<-proceed
				batch, err := run(tag, programs)
				largest = max(largest, len(batch.Replies))
				return batch, err
			}, nil)
			clientOf(t, p).send("set k 9 50 1\r\n5\r\n")
			var all sync.WaitGroup
			all.Go(func() { _, _ = p.Do(t.Context(), door.Program([]byte("k"), []byte("?"), false)) }) // the edits queue up behind it
			synctest.Wait()
			got := make([]string, len(commands))
			for i, command := range commands {
				client := clientOf(t, p)
				all.Go(func() { got[i] = client.send(command + "\r\n") })
				synctest.Wait()
			}
			close(proceed)
			all.Wait()
			got = append(got, clientOf(t, p).send("mg k v t f\r\n"))
			text := strings.NewReplacer("\r\n; ", "; ", "\r\n", "|").Replace(strings.TrimSpace(strings.Join(got, "; ")))
			if text != c.want || largest != len(commands) {
				t.Errorf("%s: got %s with %d edits in a batch, want %s", c.commands, text, largest, c.want)
			}
		})
	}
}

// After a lost response, the retry gets the first attempt's reply, although the item has changed again.
func TestEditTakesEffectOnce(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := newOwner(t)
		other := clientOf(t, p)
		other.send("set k 0 0 1\r\n1\r\n")
		var sent atomic.Bool
		var want string
		got := clientOf(t, hookedWrites{p, func(ctx context.Context, op node.Op) (node.Result, error) {
			r, err := p.Do(ctx, op)
			if again := sent.Swap(true); again || op.Kind != node.OpProgram {
				return r, err
			}
			want = other.send("mg k v t c\r\n")
			other.send("incr k 10\r\n")
			return node.Result{}, node.ErrUnknown
		}}).send("ma k v t c\r\n")
		if stored := other.send("mg k v\r\n"); got != want || stored != "VA 2\r\n12\r\n" {
			t.Errorf("got %q and then %q, want %q and 12", got, stored, want)
		}
	})
}

// An owner of an earlier release takes an edit for a malformed program.
func TestEditAtEarlierOwner(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p, programs := newOwner(t), 0
		c := clientOf(t, hookedWrites{p, func(ctx context.Context, op node.Op) (node.Result, error) {
			if op.Kind == node.OpProgram {
				op.Value = slices.Concat(op.Value[:1], []byte("?"), op.Value[1:])
				programs++
			}
			return p.Do(ctx, op)
		}})
		got := c.send("set k 0 50 1\r\n1\r\nma k v t\r\nmd k I\r\nmg k v T70 t\r\n")
		if want := "STORED\r\nVA 1 t50\r\n2\r\nHD\r\nVA 1 t70 X W\r\n2\r\n"; got != want || programs != 3 {
			t.Errorf("got %q after %d programs, want %q after 3", got, programs, want)
		}
	})
}

// The owner does not check permissions, so a client that may only read must not get its edit sent there.
func TestEditNeedsWritePermission(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p, secrets := newOwner(t), access.NewKeys([]access.Secret{{1}})
		token, err := secrets.NewToken(access.Grant{Role: access.Client, Name: "web", Read: []string{"k"}}, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		keys := door.NewKeys(p)
		keys.Guard = access.NewGuard(access.NewCertificates(secrets, access.CertificateOptions{Now: time.Now}))
		conn, _ := net.Pipe()
		reader := &client{t: t, s: memcache.New(memcache.Config{Keys: keys, MaxValue: maxValue}).Session(conn)}
		defer reader.s.Close()
		reader.send(fmt.Sprintf("set login 0 0 %d\r\n%s\r\n", len(token.Text()), token.Text()))
		clientOf(t, p).send("set k 0 0 1\r\n1\r\n")
		got := reader.send("ma k t\r\nmd k x\r\nmg k v T5\r\nmg k v t\r\n")
		if strings.Count(got, "CLIENT_ERROR") != 3 || !strings.HasSuffix(got, "VA 1 t-1\r\n1\r\n") {
			t.Errorf("got %q, want three refusals and the unchanged item", got)
		}
	})
}
