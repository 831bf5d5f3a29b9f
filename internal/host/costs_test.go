package host

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// cost is what an operation takes of all processes of a ring and of its client together.
type cost [4]float64

const (
	allocations = iota // on the heap
	calls              // among processes and by the Go client, and the answers to them
	messages           // which carry those, one or more
	packets            // TCP segments with data, which only Linux counts
)

// within reports whether no count exceeds its limit. A limit of 0 allows any count.
func (c cost) within(limits cost) bool {
	for i, limit := range limits {
		if limit > 0 && c[i] > limit {
			return false
		}
	}
	return true
}

var costNames = [len(cost{})]string{"allocations", "calls and answers", "messages", "TCP segments"}

const (
	costRounds  = 5
	costOps     = 210 // in a round by one client
	manyClients = 64
	opsOfMany   = 20 // in a round by each of them
)

const (
	oneKeyScript = "redis.call('hset', KEYS[1], 'at', 1) return redis.call('hincrby', KEYS[1], 'n', 1)"
	twoKeyScript = "redis.call('incr', KEYS[1]) return redis.call('hincrby', KEYS[2], 'n', 1)"
)

var costValue = strings.Repeat("v", 100)

// An operation costs no more than the table says. The costs are counts, so the same bounds hold on a slow machine.
// This shows what allocates:
//
//	go test ./internal/host -run TestCosts/SET -v -memprofile costs.mem -memprofilerate 1
//	go tool pprof -sample_index alloc_objects -top costs.mem
//
// It runs in real time, because it counts TCP segments and the allocations of the event loop.
func TestCosts(t *testing.T) {
	if raced.Enabled {
		t.Skip("the race detector allocates, too")
	}
	r := startCosts(t)
	c := client(t, r.Ring[0].local.Addr)
	put := func(key string) error {
		_, err := c.Put(t.Context(), []byte(key), []byte(costValue), node.LevelQuorum)
		return err
	}
	get := func(key string) error {
		_, err := c.Get(t.Context(), []byte(key), node.LevelQuorum)
		return err
	}
	redis, memcached := visit(t, r.Ring[0].Doors()[0]), visit(t, r.Ring[0].Doors()[1])
	for _, test := range []struct {
		name  string
		round func(t *testing.T, do func(key string) error) cost
		do    func(key string) error
		most  cost // allocations, calls, messages, segments; 0 for any. Fractions are room for chores of the ring
	}{
		{"put", r.byOne, put, cost{106, 6.1, 6.1, 6.5}},
		{"get", r.byOne, get, cost{70, 4.1, 4.1, 4.5}},
		{"SET of Redis", r.byOne, say(redis, "SET %s "+costValue+"\r\n", "+OK\r\n"), cost{160, 5.4, 5.4, 7.8}},
		{"GET of Redis", r.byOne, say(redis, "GET %s\r\n", "$100\r\n"+costValue+"\r\n"), cost{93, 2.1, 2.1, 4.5}},
		{"set of memcached", r.byOne, say(memcached, "set %s 0 0 100\r\n"+costValue+"\r\n", "STORED\r\n"), cost{160, 5.4, 5.4, 7.8}},
		{"get of memcached", r.byOne, say(memcached, "get %s\r\n", "VALUE key-0000 0 100\r\n"+costValue+"\r\nEND\r\n"), cost{88, 2.1, 2.1, 4.5}},
		{"put by many", r.byMany, put, cost{messages: 1.5}},
		{"get by many", r.byMany, get, cost{messages: 1}},
		// These come last, because they replace the strings that the rows above read. A command on one key takes no more
		// messages than SET. On two keys it takes three rounds: the journal, the keys, and the journal's deletion.
		{"LPUSH of Redis", r.onDeletedKeys, askInteger(redis, "LPUSH %s element\r\n"), cost{270, 5.4, 5.4, 7.8}},
		{"EVAL on one key", r.onDeletedKeys, askInteger(redis, `EVAL "`+oneKeyScript+`" 1 %s`+"\r\n"), cost{315, 5.4, 5.4, 7.8}},
		{"EVAL on two keys", r.byOne, askInteger(redis, `EVAL "`+twoKeyScript+`" 2 {%[1]s}a {%[1]s}b`+"\r\n"), cost{580, 13.6, 13.6, 16.4}},
	} {
		t.Run(test.name, func(t *testing.T) {
			// Whatever else goes on in the program only adds to a round, and the first one warms up.
			least := test.round(t, test.do)
			for range costRounds - 1 {
				if !testtier.Full() && least.within(test.most) {
					break // more rounds could only lower the costs
				}
				for i, n := range test.round(t, test.do) {
					least[i] = min(least[i], n)
				}
			}
			if least[messages] == 0 {
				t.Error("the metrics of the processes count no messages")
			}
			if runtime.GOOS == "linux" && least[packets] == 0 {
				t.Error("the sockets count no segments")
			}
			for i, n := range least {
				t.Logf("%.2f %s", n, costNames[i])
				if most := test.most[i]; most > 0 && n > most {
					t.Errorf("an operation takes %.2f %s, the table in this test allows %.2f: "+
						"look for what the change has added, or raise the bound and say in the commit why it is worth that", n, costNames[i], most)
				}
			}
		})
	}
}

// costRing is a ring whose operations are counted.
type costRing struct {
	Ring
	metrics *prometheus.Registry
	keys    []string
	owned   []string // of the keys, one for each process, which owns it
	ignored []string // RPCs that are not counted, because timers send them
}

// startCosts starts a ring that has nothing to do but what the test asks for.
func startCosts(t *testing.T) *costRing {
	r := &costRing{metrics: prometheus.NewRegistry()}
	r.ignored = []string{"RingService/Neighbors", "RingService/Hello", "ReplicaService/Grant", "CheckService/Tell"}
	cfgs := make([]Config, 3)
	for i := range cfgs {
		cfgs[i] = inMemory()
		cfgs[i].Resp, cfgs[i].Memcached, cfgs[i].GossipPace = "127.0.0.1:0", "127.0.0.1:0", time.Minute
		cfgs[i].RespTimeout = time.Minute
	}
	r.Ring = runRing(t, cfgs, Options{Registerer: r.metrics})
	eventually(t, func() error {
		for _, p := range r.Ring {
			others := (len(cfgs) - 1) * p.cfg.VNodes
			if s := p.core.Status(); s.Heard != others || s.Repair != (node.RepairStatus{}) {
				return fmt.Errorf("%s has heard of %d nodes of %d, and repairs %+v", s.Addr, s.Heard, others, s.Repair)
			}
		}
		return nil
	})
	var owners []string
	for len(r.keys) < manyClients || len(owners) < len(cfgs) {
		key := fmt.Sprintf("key-%04d", len(r.keys))
		stored, err := r.Ring[0].core.Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(costValue)})
		if err != nil {
			t.Fatal(err)
		}
		if r.keys = append(r.keys, key); !slices.Contains(owners, stored.Owner.Addr) {
			owners, r.owned = append(owners, stored.Owner.Addr), append(r.owned, key)
		}
	}
	return r
}

// say returns what sends a command about a key, and reads the reply.
func say(c net.Conn, command, reply string) func(key string) error {
	got := make([]byte, len(reply))
	return func(key string) error {
		if _, err := fmt.Fprintf(c, command, key); err != nil {
			return err
		}
		_, err := io.ReadFull(c, got)
		return err
	}
}

// askInteger is like say, for a Redis command that may return any integer.
func askInteger(c net.Conn, command string) func(key string) error {
	replies := bufio.NewReader(c)
	return func(key string) error {
		if _, err := fmt.Fprintf(c, command, key); err != nil {
			return err
		}
		reply, err := replies.ReadSlice('\n')
		if err == nil && reply[0] != ':' {
			err = fmt.Errorf("got %q, want an integer", reply)
		}
		return err
	}
}

// onDeletedKeys is byOne after deleting the keys, so that every round works on collections of the same size.
func (r *costRing) onDeletedKeys(t *testing.T, do func(key string) error) cost {
	for _, key := range r.owned {
		if _, err := r.Ring[0].core.Do(t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(key)}); err != nil {
			t.Fatal(err)
		}
	}
	return r.byOne(t, do)
}

// byOne has one client make operations one after the other. Each process owns as many of the keys.
func (r *costRing) byOne(t *testing.T, do func(key string) error) cost {
	return r.count(t, costOps, func() {
		for i := range costOps {
			if err := do(r.owned[i%len(r.owned)]); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// byMany has many clients make operations at the same time, each on a key of its own. Their calls share messages.
func (r *costRing) byMany(t *testing.T, do func(key string) error) cost {
	return r.count(t, manyClients*opsOfMany, func() {
		var clients sync.WaitGroup
		for _, key := range r.keys[:manyClients] {
			clients.Go(func() {
				for range opsOfMany {
					if err := do(key); err != nil {
						t.Error(err)
					}
				}
			})
		}
		clients.Wait()
	})
}

// count returns what each of n operations costs.
func (r *costRing) count(t *testing.T, n float64, operate func()) (c cost) {
	r.addNetwork(t, &c, -1) // which allocates, so it comes first and last
	sent, allocated := sentSegments(t), mallocs()
	operate()
	c[allocations] = float64(mallocs() - allocated)
	for socket, n := range sentSegments(t) {
		c[packets] += float64(n - sent[socket])
	}
	r.addNetwork(t, &c, 1)
	for i := range c {
		c[i] /= n
	}
	return c
}

// mallocs returns the number of heap allocations so far.
func mallocs() uint64 {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return memory.Mallocs
}

// addNetwork adds what the processes have received and answered so far, times sign.
func (r *costRing) addNetwork(t *testing.T, c *cost, sign float64) {
	families, err := r.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			is := func(label string) bool {
				return slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetValue() == label })
			}
			switch f.GetName() {
			case "chord_rpc_batch_calls":
				if !is("sent") { // else the process that has received it counts it
					c[calls] += sign * m.GetHistogram().GetSampleSum()
					c[messages] += sign * float64(m.GetHistogram().GetSampleCount())
				}
			case "chord_rpc_requests_total": // each is a message, and so is its answer
				if !slices.ContainsFunc(r.ignored, is) {
					c[calls] += sign * 2 * m.GetCounter().GetValue()
					c[messages] += sign * 2 * m.GetCounter().GetValue()
				}
			}
		}
	}
}
