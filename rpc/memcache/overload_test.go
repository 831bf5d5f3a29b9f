package memcache_test

import (
	"context"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/memcache"
)

// admittingServer returns a server with the default timeout, and the Admission that its commands count toward.
func admittingServer(p *doortest.Process) (*door.Server, *load.Admission) {
	frontend := memcache.New(memcache.Config{Keys: door.NewKeys(p), MaxValue: maxValue, AllowFlush: true})
	server, admission := door.NewServer(door.Config{Timeout: 400 * time.Millisecond, Open: frontend.Session}), new(load.Admission)
	server.Internal(contract.InModule{}).ShareAdmission(admission)
	return server, admission
}

func TestOverloadedReplies(t *testing.T) {
	const refusal = "SERVER_ERROR the server is overloaded, nothing applied\r\n"
	for commands, want := range map[string]string{
		"mn\r\n":                       "MN\r\n",
		"set k 0 0 1\r\nv\r\nmn\r\n":   refusal + "MN\r\n",
		"get a b\r\nmg a v\r\n":        refusal + refusal,
		"ms k 1 q\r\nv\r\nma k N0\r\n": refusal + refusal,
		"delete k\r\nincr k 1\r\n":     refusal + refusal,

		// Nobody would see a refusal of the first command. The client may have given up on the write behind it.
		"set n 0 0 1 noreply\r\nv\r\nget n\r\n":                     "VALUE n 0 1\r\nv\r\nEND\r\n",
		"set n 0 0 1 noreply\r\nv\r\nflush_all\r\nget n\r\n":        refusal + "VALUE n 0 1\r\nv\r\nEND\r\n",
		"set n 0 0 1 noreply\r\nv\r\nset k 0 0 1\r\nv\r\nget n\r\n": refusal + "VALUE n 0 1\r\nv\r\nEND\r\n",
	} {
		raced.Bubble(t, func(t *testing.T) {
			p := doortest.New(t)
			server, admission := admittingServer(p)
			defer server.Stop(context.Background())
			time.AfterFunc(5*time.Second, doortest.Occupy(admission))

			ours, theirs := net.Pipe()
			server.ServeConn(theirs)
			go io.WriteString(ours, commands+"quit\r\n")
			if got, err := io.ReadAll(ours); string(got) != want {
				t.Errorf("%q: got %q, %v", commands, got, err)
			}
			time.Sleep(5 * time.Second)
			if got := clientOf(t, p).send("get k\r\n"); got != "END\r\n" {
				t.Errorf("after %q: got %q", commands, got)
			}
		})
	}
}

// A refusal must be much cheaper than the command, or clients that retry would keep the server overloaded.
func TestRefusalOfManyKeysIsCheap(t *testing.T) {
	const keys = 16_000
	for _, command := range []string{"get", "gets", "gat 100", "gats -1"} {
		raced.Bubble(t, func(t *testing.T) {
			frontend := memcache.New(memcache.Config{Keys: door.NewKeys(doortest.New(t)), MaxValue: maxValue})
			memory := door.NewMemoryWithReads(1<<20, 1<<20) // too little for these keys
			server := door.NewServer(door.Config{Timeout: 400 * time.Millisecond, Open: frontend.Session, Memory: memory})
			defer server.Stop(context.Background())
			admission := new(load.Admission)
			server.Internal(contract.InModule{}).ShareAdmission(admission)
			defer doortest.OccupyLane(admission, keys*load.Read)()

			ours, theirs := net.Pipe()
			server.ServeConn(theirs)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			go io.WriteString(ours, command+strings.Repeat(" k", keys)+"\r\nquit\r\n")
			if got, err := io.ReadAll(ours); string(got) != "SERVER_ERROR the server is overloaded, nothing applied\r\n" {
				t.Errorf("%s: got %.80q, %v", command, got, err)
			}
			if runtime.ReadMemStats(&after); after.Mallocs-before.Mallocs > keys/2 {
				t.Errorf("%s: %d allocations for %d keys", command, after.Mallocs-before.Mallocs, keys)
			}
		})
	}
}

// The server must get through the refusals before the timeout of the closed connection ends.
func TestNoreplyWriteBehindRefusalsSurvivesDisconnect(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		server, admission := admittingServer(p)
		defer server.Stop(context.Background())
		time.AfterFunc(3*time.Second, doortest.Occupy(admission))

		ours, theirs := net.Pipe()
		server.ServeConn(theirs)
		if _, err := io.WriteString(ours, strings.Repeat("set k 0 0 1\r\nv\r\n", 200)+"set n 0 0 1 noreply\r\nv\r\n"); err != nil {
			t.Fatal(err)
		}
		ours.Close()
		time.Sleep(5 * time.Second)
		if got := clientOf(t, p).send("get k n\r\n"); got != "VALUE n 0 1\r\nv\r\nEND\r\n" {
			t.Errorf("got %q", got)
		}
	})
}

// refuseFirst sends a pipeline to a server that is overloaded until it has refused one command, and returns the replies.
func refuseFirst(p *doortest.Process, commands string) string {
	server, admission := admittingServer(p)
	defer server.Stop(context.Background())
	free := doortest.Occupy(admission)
	ours, theirs := net.Pipe()
	server.ServeConn(theirs)
	go io.WriteString(ours, commands)
	replies := make(chan string, 1)
	go func() {
		got, _ := io.ReadAll(ours) // after an error, replies are missing
		replies <- string(got)
	}()
	for admission.Stats().Refused == 0 && len(replies) == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	free()
	return <-replies
}

// A client that retries its refused writes must not find that later ones have overtaken them.
func TestRefusedWriteIsNotOvertaken(t *testing.T) {
	const refusal = "SERVER_ERROR the server is overloaded, nothing applied\r\n"
	reads := []string{"get k", "gets k", "mg k v", "me k"}
	writes := []string{
		"set k 0 0 1\r\nv", "add k 0 0 1\r\nv", "replace k 0 0 1\r\nv", "append k 0 0 1\r\nv", "prepend k 0 0 1\r\nv", "cas k 0 0 1 1\r\nv",
		"delete k", "touch k 1", "gat 1 k", "gats 1 k", "incr k 1", "decr k 1", "ms k 1 q\r\nv", "md k", "ma k", "mg k T1",
	}
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		const rest = "\r\nappend k 0 0 1 noreply\r\n3\r\nmg k v\r\nquit\r\n"
		for _, first := range slices.Concat(reads, writes) {
			clientOf(t, p).send("set k 0 0 1\r\n1\r\n")
			later, want := "append k 0 0 1\r\n2", refusal+"STORED\r\nVA 3\r\n123\r\n"
			if slices.Contains(writes, first) {
				later, want = strings.Join(writes, "\r\n")+"\r\nflush_all", strings.Repeat(refusal, len(writes)+2)+"VA 2\r\n13\r\n"
			}
			if got := refuseFirst(p, first+"\r\n"+later+rest); got != want {
				t.Errorf("%q: got %q", first, strings.ReplaceAll(got, refusal, "refused "))
			}
		}

		// A value that is too large would delete its key.
		refuseFirst(p, "delete other\r\nset k 0 0 "+big(maxValue+1)+"quit\r\n")
		const set, appendQuietly, flush, get, quitQuietly = 0x01, 0x19, 0x08, 0x00, 0x17
		got := refuseFirst(p, packet(set, 0, words(0, 0), "k", "v")+packet(appendQuietly, 0, "", "k", "v")+packet(flush, 0, "", "", "")+
			packet(get, 0, "", "k", "")+packet(quitQuietly, 0, "", "", ""))
		if strings.Count(got, "overloaded") != 3 || !strings.HasSuffix(got, "13") {
			t.Errorf("in the binary protocol: got %q", got)
		}
	})
}

// Specification, rule 4. The pipeline would take much longer than the timeout, and its client leaves after one reply.
func TestPipelineDoesNotOutliveClient(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		slow := &doortest.Limited{Core: p.Core, PerOp: 2 * time.Millisecond}
		frontend := memcache.New(memcache.Config{Keys: door.NewLocalKeys(p, slow), MaxValue: maxValue})
		server := door.NewServer(door.Config{Timeout: 400 * time.Millisecond, Open: frontend.Session})
		defer server.Stop(context.Background())
		ours, theirs := net.Pipe()
		server.ServeConn(theirs)
		// The many reads end each run.
		go io.WriteString(ours, strings.Repeat("set k 0 0 3\r\nold\r\ngets a b c d e f g h i j k l m n o p q r s t u v w x y z 1 2 3 4 5 6\r\n", 100)+
			"set n 0 0 1 noreply\r\nv\r\n")
		if _, err := ours.Read(make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
		ours.Close()
		time.Sleep(1400 * time.Millisecond)
		other := clientOf(t, p)
		other.send("set k 0 0 3\r\nnew\r\n")
		time.Sleep(time.Minute)
		if got := other.send("get k n\r\n"); got != "VALUE k 0 3\r\nnew\r\nVALUE n 0 1\r\nv\r\nEND\r\n" {
			t.Errorf("got %q", got)
		}
	})
}
