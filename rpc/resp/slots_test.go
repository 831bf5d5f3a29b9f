package resp

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/ring"
)

// few is a Ring of processes that a test chooses.
type few struct {
	processes []Process
	placement ring.Placement
}

func (f *few) Processes() []Process      { return f.processes }
func (f *few) Changes() uint64           { return 0 }
func (f *few) Placement() ring.Placement { return f.placement }

// thirds are three processes, of which each has a third of the slots, the first one first.
func thirds() *few {
	r := &few{placement: ring.BySlot}
	for i, last := range []byte{0x54, 0xa9, 0xff} {
		r.processes = append(r.processes, Process{Nodes: []ring.ID{{last, 0xff}}, Host: fmt.Sprintf("10.0.0.%d", i+1), Port: 6380, Cluster: true})
	}
	return r
}

func (f *few) door(t *testing.T) *Door {
	return newDoor(t, doortest.New(t), Config{AllowFlush: true, Version: "test", Ring: f})
}

const (
	id1 = "54ff000000000000000000000000000000000000"
	id2 = "a9ff000000000000000000000000000000000000"
	id3 = "ffff000000000000000000000000000000000000"
)

// Clients of Redis Cluster are told who has which slots, in the words of Redis, and sent to the owner of a key. Others
// are not, and libraries that ask though they were given one server are told that there is no cluster.
func TestCluster(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := thirds().door(t)
		plain, cluster := d.talk(t), d.talk(t)
		cluster.s.cluster = true
		for _, line := range []struct {
			at         talk
			say, reply string
		}{
			{plain, "set foo 1", "+OK"},
			{plain, "cluster myid", "$40 " + id1},
			{plain, "select 1", "+OK"},
			{plain, "client setinfo lib-name rueidis", "+OK"},
			{plain, "cluster slots", "-ERR This instance has cluster support disabled"},
			{cluster, "get foo", "$1 1"}, // as long as nobody knows which library it is
			{cluster, "client setinfo lib-name rueidis", "+OK"},
			{cluster, "cluster slots", "*3 *3 :0 :5439 *4 $8 10.0.0.1 :6380 $40 " + id1 + " *0 *3 :5440 :10879 *4 $8 10.0.0.2 :6380 $40 " + id2 +
				" *0 *3 :10880 :16383 *4 $8 10.0.0.3 :6380 $40 " + id3 + " *0"},
			{cluster, "cluster nodes", "$283 " + id1 + " 10.0.0.1:6380@0 myself,master - 0 0 1 connected 0-5439\n" + id2 +
				" 10.0.0.2:6380@0 master - 0 0 1 connected 5440-10879\n" + id3 + " 10.0.0.3:6380@0 master - 0 0 1 connected 10880-16383"},
			{cluster, "get foo", "-MOVED 12182 10.0.0.3:6380"}, // as a Redis Cluster of three says it
			{cluster, "eval 'return 1' 1 foo", "-MOVED 12182 10.0.0.3:6380"},
			{cluster, "zunion 2 foo {foo}2", "-MOVED 12182 10.0.0.3:6380"},
			{cluster, "watch foo", "-MOVED 12182 10.0.0.3:6380"},
			{cluster, "multi", "+OK"},
			{cluster, "set foo 2", "-MOVED 12182 10.0.0.3:6380"}, // it has lost its WATCH
			{cluster, "exec", "-EXECABORT Transaction discarded because of previous errors."},
			{cluster, "spublish foo hello", ":0"},    // any process does
			{cluster, "mget foo bar", "*2 $1 1 $-1"}, // in two slots
			{cluster, "get bar", "$-1"},
			{cluster, "multi", "+OK"},
			{cluster, "get foo", "+QUEUED"},
			{cluster, "exec", "*1 $1 1"},
			{cluster, "dbsize", ":0"}, // of this process: clients add up what all say
			{cluster, "set bar 1", "+OK"},
			{cluster, "cluster countkeysinslot 5061", ":1"},
			{cluster, "cluster getkeysinslot 16383 9", "*0"},
			{cluster, "keys *", "*1 $3 bar"},
			{cluster, "select 0", "+OK"},
			{cluster, "select 1", "-ERR SELECT is not allowed in cluster mode"},
		} {
			if got := line.at.say(line.say + "\r\n"); got != line.reply {
				t.Errorf("%s (cluster: %v): got %s, want %s", line.say, line.at.s.cluster, got, line.reply)
			}
		}
	})
}

// Where keys are not in the order of slots, nobody is sent anywhere.
func TestOldRing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := thirds()
		r.placement = ring.BySHA256
		c := r.door(t).talk(t)
		c.s.cluster = true
		if got := c.say("get foo\r\n"); got != "$-1" {
			t.Errorf("got %s", got)
		}
	})
}

// Where no process has a door for clients of Redis Cluster, each says that it has all slots, and the others are its
// replicas: to them clients go when it is gone.
func TestNoDoorForClusters(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := thirds()
		for i := range r.processes {
			r.processes[i].Cluster, r.processes[i].Port = false, 6379
		}
		c := r.door(t).talk(t)
		want := "*1 *5 :0 :16383"
		for i, id := range []string{id1, id2, id3} {
			want += fmt.Sprintf(" *4 $8 10.0.0.%d :6379 $40 %s *0", i+1, id)
		}
		if got := c.say("cluster slots\r\n"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		rueidis := r.door(t).talk(t)
		rueidis.ask("client", "setinfo", "lib-name", "rueidis")
		rueidis.want("-ERR This instance has cluster support disabled", "cluster", "slots")
		if got := c.say("cluster nodes\r\n"); !strings.Contains(got, id2+" 10.0.0.2:6379@0 slave "+id1+" 0 0 1 connected\n") {
			t.Errorf("got %s", got)
		}
	})
}

// Whatever each process knows of the others, a client that follows them comes to an end.
func TestMovedEnds(t *testing.T) {
	testtier.PinSeed(t, "rapid.seed")
	rapid.Check(t, func(t *rapid.T) {
		processes := make([]Process, rapid.IntRange(2, 6).Draw(t, "processes"))
		for i := range processes {
			processes[i].Cluster, processes[i].Port = true, i
			for _, at := range rapid.SliceOfN(rapid.Byte(), 1, 3).Draw(t, "nodes") {
				processes[i].Nodes = append(processes[i].Nodes, ring.ID{at, byte(i)})
			}
		}
		known := make([]*slots, len(processes))
		for i, self := range processes {
			r := &few{processes: []Process{self}, placement: ring.BySlot}
			for j, other := range processes {
				if j != i && rapid.Bool().Draw(t, "known") {
					r.processes = append(r.processes, other)
				}
			}
			known[i] = newSlots(r)
		}
		slot, at := rapid.IntRange(0, ring.Slots-1).Draw(t, "slot"), 0
		for range processes {
			next := known[at].processes[known[at].owners[slot]].Port
			if next == at {
				return
			}
			at = next
		}
		t.Fatal("a client is sent to and fro")
	})
}

func TestHostWithoutRing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := New(Config{Keys: localKeys(doortest.New(t)), MaxValue: 1 << 20, Host: "db.example"})
		if got := d.talk(t).say("cluster nodes\r\n"); !strings.Contains(got, " db.example:") {
			t.Errorf("got %s, want the configured host", got)
		}
	})
}
