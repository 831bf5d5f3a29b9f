package sentinel

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/door"
)

var (
	a   = Server{ID: "1", Addr: "a:7400", Single: "a:6479", Sentinel: "a:26379"}
	b   = Server{ID: "2", Addr: "b:7400", Single: "b:6479", Sentinel: "b:26379"}
	c   = Server{ID: "3", Addr: "[::3]:7400", Single: "[::3]:6479"}
	old = Server{ID: "0", Addr: "old:7400"} // advertises no addresses
)

// view is what a fakeRing reports. All databases have the same owners.
type view struct {
	servers     []Server
	owners      []Server // nil makes lookups fail
	replicas    []string
	unavailable bool
}

type fakeRing struct {
	mu sync.Mutex
	view
	changes uint64
}

func (r *fakeRing) set(v view) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(v.servers, r.servers) {
		r.changes++
	}
	r.view = v
}

func (r *fakeRing) get() (view, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.view, r.changes
}

func (r *fakeRing) Servers() []Server {
	v, _ := r.get()
	return v.servers
}

func (r *fakeRing) Replicas() []string {
	v, _ := r.get()
	return v.replicas
}

func (r *fakeRing) Changes() uint64 {
	_, n := r.get()
	return n
}

func (r *fakeRing) Available(context.Context, int) bool {
	v, _ := r.get()
	return !v.unavailable
}

func (r *fakeRing) Owners(context.Context, int) (addrs []string, err error) {
	v, _ := r.get()
	if v.owners == nil {
		return nil, errors.New("no route")
	}
	for _, s := range v.owners {
		addrs = append(addrs, s.Addr)
	}
	return addrs, nil
}

type client struct {
	net.Conn
	t *testing.T
}

// start runs a Sentinel in a bubble.
func start(t *testing.T, v view, keys *door.Keys) (ring *fakeRing, dial func() client) {
	ring = &fakeRing{view: v}
	names, err := ParseNames([]string{"jobs=2"})
	if err != nil {
		t.Fatal(err)
	}
	s := New(Config{Ring: ring, Names: names[:2], Keys: keys})
	server := door.NewServer(door.Config{Open: s.Session, Timeout: 2 * startupWait})
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	t.Cleanup(func() {
		server.Stop(context.Background())
		running.Wait()
	})
	return ring, func() client {
		ours, theirs := net.Pipe()
		server.ServeConn(theirs)
		t.Cleanup(func() { ours.Close() })
		return client{ours, t}
	}
}

// receive returns what arrives within d, with a space in place of each line ending, and "EOF" if the connection ends.
func (c client) receive(d time.Duration) string {
	c.SetReadDeadline(time.Now().Add(d))
	got, err := io.ReadAll(c)
	if err == nil {
		got = append(got, "EOF"...)
	}
	return strings.TrimSpace(strings.ReplaceAll(string(got), "\r\n", " "))
}

func (c client) want(command, want string) {
	c.t.Helper()
	go io.WriteString(c, command+"\r\n")
	if got := c.receive(time.Millisecond); got != want {
		c.t.Errorf("%.40s:\n got %s\nwant %s", command, got, want)
	}
}

func TestReplies(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		_, dial := start(t, view{servers: []Server{a, b, c, old}, owners: []Server{c}}, new(door.Keys))
		const master = "$4 name $4 jobs $2 ip $3 ::3 $4 port $4 6479 $5 runid $1 3 $5 flags $6 master $13 role-reported $6 master " +
			"$12 config-epoch $1 1 $10 num-slaves $1 2 $19 num-other-sentinels $1 1 $6 quorum $1 2"
		const flagged = " $5 flags $25 s_down,slave,disconnected $11 s-down-time $1 0 $13 role-reported $5 slave $18 master-link-status $3 err " +
			"$11 master-host $3 ::3 $11 master-port $4 6479 $14 slave-priority $3 100 $17 slave-repl-offset $1 0"
		const replicas = "*2 *24 $4 name $6 a:6479 $2 ip $1 a $4 port $4 6479 $5 runid $1 1" + flagged +
			" *24 $4 name $6 b:6479 $2 ip $1 b $4 port $4 6479 $5 runid $1 2" + flagged
		conn := dial()
		for _, step := range [][2]string{
			{"SENTINEL get-master-addr-by-name jobs", "*2 $3 ::3 $4 6479"},
			{"SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", "*-1"},
			{"SENTINEL master jobs", "*20 " + master},
			{"SENTINEL masters", "*2 *20 " + master + " *20 " + strings.Replace(master, "$4 jobs", "$3 db0", 1)},
			{"SENTINEL sentinels jobs", "*1 *10 $4 name $1 2 $2 ip $1 b $4 port $5 26379 $5 runid $1 2 $5 flags $8 sentinel"},
			{"SENTINEL replicas jobs\r\nSENTINEL slaves db0", replicas + " " + replicas},
			{"SENTINEL ckquorum jobs", "+OK 2 usable Sentinels. Quorum and failover authorization can be reached"},
			{"SENTINEL get-primary-addr-by-name jobs", "*2 $3 ::3 $4 6479"},
			{"SENTINEL sentinels other", "-ERR No such master with that name"},
			{"SENTINEL master", "-ERR wrong number of arguments for 'sentinel|master' command"},
			{"SENTINEL failover jobs", "-ERR unknown subcommand 'failover'; failover is automatic; use 'chord drain' before maintenance"},
			{"PUBLISH +sdown x", "-ERR unknown command 'PUBLISH'; this is a Sentinel port, and data is served on the --resp-single port"},
			{"ROLE", "*2 $8 sentinel *2 $4 jobs $3 db0"},
			{"INFO server", "$62 # Server redis_version:" + redisVersion + " redis_mode:sentinel run_id:1"},
			{"INFO Sentinel", "$165 # Sentinel sentinel_masters:2 master0:name=jobs,status=ok,address=::3:6479,slaves=2,sentinels=2 " +
				"master1:name=db0,status=ok,address=::3:6479,slaves=2,sentinels=2"},
			{"CLIENT SETINFO lib-name x\r\nCLIENT SETNAME app\r\nCLIENT GETNAME\r\nPING", "+OK +OK $3 app +PONG"},
			{"CLIENT TRACKING ON OPTIN", "+OK"},
			{"SUBSCRIBE x y\r\nPING", "*3 $9 subscribe $1 x :1 *3 $9 subscribe $1 y :2 *2 $4 pong $0"},
			{"ROLE", "-ERR Can't execute 'role': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed in this context"},
			{"UNSUBSCRIBE\r\nPUNSUBSCRIBE", "*3 $11 unsubscribe $1 x :1 *3 $11 unsubscribe $1 y :0 *3 $12 punsubscribe $-1 :0"},
			{"SUBSCRIBE" + strings.Repeat(" x", maxSubscriptions+1), "-ERR too many subscriptions on one Sentinel connection"},
			{"HELLO 4", "-NOPROTO unsupported protocol version"},
			{"HELLO 3", "%6 $6 server $5 redis $7 version $5 " + redisVersion + " $5 proto :3 $2 id :1 $4 mode $8 sentinel $7 modules *0"},
			{"SENTINEL master jobs", "%10 " + master},
			{"SENTINEL get-master-addr-by-name other", "_"},
			{"SUBSCRIBE x\r\nPING", ">3 $9 subscribe $1 x :1 +PONG"},
			{"QUIT\r\nPING", "+OK EOF"},
		} {
			conn.want(step[0], step[1])
		}
		dial().want("*2\r\n$5000", "-ERR Protocol error: the command is too long for a Sentinel EOF")
	})
}

func TestPasswordIsOptional(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		_, dial := start(t, view{servers: []Server{a}, owners: []Server{a}}, &door.Keys{Password: door.NewPassword("secret")})
		conn := dial()
		time.Sleep(time.Minute) // the data ports would have closed the connection
		conn.want("PING", "+PONG")
		conn.want("AUTH other", "-"+string(errWrongPass))
		conn.want("HELLO 3 AUTH default other", "-"+string(errWrongPass))
		conn.want("AUTH secret\r\nAUTH default secret", "+OK +OK")
	})
}

func TestMasterFollowsTheOwner(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		all := []Server{a, b, c, old}
		ring, dial := start(t, view{servers: all, owners: []Server{b}}, new(door.Keys))
		subscriber, asker := dial(), dial()
		subscriber.want("SUBSCRIBE +switch-master\r\nPSUBSCRIBE +sd*", "*3 $9 subscribe $14 +switch-master :1 *3 $10 psubscribe $4 +sd* :2")
		current := b
		for _, step := range []struct {
			name string
			view
			lasts time.Duration
			want  Server
		}{
			{"gossip wrongly misses the owner", view{servers: []Server{a, c}, owners: []Server{b, a}}, time.Minute, b},
			{"the owner fails", view{servers: []Server{a, c}}, time.Minute, b},
			{"this server is isolated", view{servers: []Server{a}, owners: []Server{a}, unavailable: true}, time.Minute, b},
			{"the failover ends", view{servers: []Server{a, c}, owners: []Server{c}}, 2 * tick, c},
			{"the owner returns", view{servers: all, owners: []Server{b}}, holdDown / 2, c},
			{"the owner stays", view{servers: all, owners: []Server{b}}, holdDown, b},
			{"the owner's store is full", view{servers: all, owners: []Server{a}}, refreshInterval + 2*holdDown, a},
			{"the owner is old", view{servers: all, owners: []Server{old, c, a}}, time.Minute, c},
			{"its successors are old too", view{servers: []Server{b, a, c, old}, owners: []Server{old}}, time.Minute, a},
		} {
			ring.set(step.view)
			events := subscriber.receive(step.lasts)
			down, switched := "master jobs "+spaced(current.Single), "jobs "+spaced(current.Single)+" "+spaced(step.want.Single)
			first, second := strings.Index(events, down), strings.Index(events, switched)
			if step.want == current && events != "" || step.want != current && (first < 0 || second < first || strings.Count(events, "jobs") != 2) {
				t.Errorf("%s: got the events %q", step.name, events)
			}
			go io.WriteString(asker, "SENTINEL get-master-addr-by-name jobs\r\n")
			if host, _ := split(step.want.Single); !strings.HasSuffix(asker.receive(time.Millisecond), " "+host+" $4 6479") {
				t.Errorf("%s: the master is not %s", step.name, host)
			}
			current = step.want
		}
	})
}

// A server that has just started must not name itself only because it has not heard of the owner yet.
func TestFirstAnswerWaitsForGossip(t *testing.T) {
	for want, servers := range map[string][]Server{"a": {a}, "b": {a, b}} {
		raced.Bubble(t, func(t *testing.T) {
			ring, dial := start(t, view{servers: []Server{a}, owners: []Server{b}}, new(door.Keys))
			conn := dial()
			go io.WriteString(conn, "SENTINEL get-master-addr-by-name jobs\r\n")
			time.Sleep(startupWait / 2)
			ring.set(view{servers: servers, owners: []Server{b}})
			if got := conn.receive(startupWait); got != "*2 $1 "+want+" $4 6479" {
				t.Errorf("got %q, want the host %s", got, want)
			}
		})
	}
}

// Clients that ask for the replicas only once must not get the list of a server that has not met the others yet.
func TestFirstReplicasWaitForGossip(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		ring, dial := start(t, view{servers: []Server{a}, owners: []Server{a, b}}, new(door.Keys))
		conn := dial()
		go io.WriteString(conn, "SENTINEL replicas jobs\r\n")
		time.Sleep(startupWait / 2)
		ring.set(view{servers: []Server{a, b}, owners: []Server{a, b}})
		if got := conn.receive(startupWait); !strings.Contains(got, b.Single) {
			t.Errorf("got %q", got)
		}
	})
}

func TestReplicaEventsAndQuorum(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		ring, dial := start(t, view{servers: []Server{a}, owners: []Server{a}}, new(door.Keys))
		subscriber, asker, withPort := dial(), dial(), b
		withPort.Replica = "b:6480"
		subscriber.want("PSUBSCRIBE *", "*3 $10 psubscribe $1 * :1")
		const ok = "+OK 2 usable Sentinels. Quorum and failover authorization can be reached"
		for _, step := range []struct {
			servers       []Server
			event, quorum string
		}{
			{[]Server{a, withPort}, "+slave", ok},
			{[]Server{a}, "+sdown", "-NOQUORUM 1 usable Sentinels. That is not a majority of the 2 known Sentinels"},
			{[]Server{a, withPort}, "-sdown", ok},
		} {
			ring.set(view{servers: step.servers, owners: []Server{a}})
			got := subscriber.receive(time.Minute)
			if !strings.Contains(got, step.event+" $33 slave b:6480 b 6480 @ jobs a 6479") || strings.Count(got, "jobs") != 1 {
				t.Errorf("got %q, want %s", got, step.event)
			}
			asker.want("SENTINEL ckquorum jobs", step.quorum)
		}
	})
}

// Of the events about other names, a client that lists replicas gets only the changes of masters.
func TestReplicaReadersAreSparedOtherEvents(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		withPort := b
		withPort.Replica = "b:6480"
		ring, dial := start(t, view{servers: []Server{a, withPort}, owners: []Server{withPort}}, new(door.Keys))
		reader, other := dial(), dial()
		go io.WriteString(reader, "HELLO 3\r\nPSUBSCRIBE *\r\nSENTINEL REPLICAS jobs\r\n")
		reader.receive(time.Minute)
		other.want("PSUBSCRIBE *", "*3 $10 psubscribe $1 * :1")

		ring.set(view{servers: []Server{a}, owners: []Server{a}})
		got := reader.receive(2 * time.Second)
		if strings.Count(got, "jobs") != 3 || strings.Count(got, "db0") != 1 || strings.Count(got, switchMaster) != 2 {
			t.Errorf("got %q, want three events about jobs, and the new master of db0", got)
		}
		if got := other.receive(time.Second); strings.Count(got, "jobs") != 3 || strings.Count(got, "db0") != 3 {
			t.Errorf("got %q, want three events about each name", got)
		}
	})
}

func TestParseNames(t *testing.T) {
	names, err := ParseNames([]string{"argocd", "harbor = 2"})
	if want := []Name{{"argocd", 0}, {"harbor", 2}, {"db0", 0}}; err != nil || len(names) != 18 || !slices.Equal(names[:3], want) {
		t.Errorf("got %v, %v", names, err)
	}
	if names, _ := ParseNames(nil); names[0] != (Name{"mymaster", 0}) || names[16] != (Name{"db15", 15}) {
		t.Errorf("got %v", names)
	}
	for entries, want := range map[string]string{
		"=1": "NAME=DATABASE", "my master": "no spaces", "a=16": "from 0 to 15", "a=-1": "from 0 to 15", "a=": "from 0 to 15",
		"a=1,a=2": "twice", "db3=1": "stands for database 3",
	} {
		if _, err := ParseNames(strings.Split(entries, ",")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", entries, err, want)
		}
	}
}
