package doors_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/tools/doors/servers"
)

// jobsKey has the hash tag, and therefore the owner, of database 2 on the stand-alone port.
const jobsKey = "{db18.349}"

func startSentinelRing(t *testing.T) []*servers.Chordd {
	t.Helper()
	return startRing(t, "--resp-single", "127.0.0.1:0", "--resp-sentinel", "127.0.0.1:0", "--resp-sentinel-name", "jobs=2")
}

func runChord(args ...string) ([]byte, error) {
	b, _ := programs() // startRing has checked the error
	out, err := b.Chord(args...).Output()
	if err != nil {
		return nil, fmt.Errorf("chord %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// masterAt returns the address that a server's Sentinel names for "jobs".
func masterAt(t *testing.T, c *servers.Chordd) (string, error) {
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: c.Sentinel})
	defer sentinel.Close()
	addr, err := sentinel.GetMasterAddrByName(t.Context(), "jobs").Result()
	return strings.Join(addr, ":"), err
}

// waitOwnerNamed waits until all servers name the owner of "jobs", and returns the owner and the other servers.
func waitOwnerNamed(t *testing.T, ring []*servers.Chordd) (owner *servers.Chordd, others []*servers.Chordd) {
	t.Helper()
	eventually(t, func() error {
		out, err := runChord("lookup", jobsKey, "--server", ring[0].Listen, "-o", "json")
		var found struct{ Owner struct{ Addr string } }
		if err = errors.Join(err, json.Unmarshal(out, &found)); err != nil {
			return err
		}
		i := slices.IndexFunc(ring, func(c *servers.Chordd) bool { return c.Listen == found.Owner.Addr })
		if i < 0 {
			return fmt.Errorf("the owner is still %s", found.Owner.Addr)
		}
		owner, others = ring[i], slices.Delete(slices.Clone(ring), i, i+1)
		for _, c := range ring {
			if named, err := masterAt(t, c); named != owner.Single {
				return fmt.Errorf("%s names %q (%v), but the owner is at %s", c.Sentinel, named, err, owner.Single)
			}
		}
		return nil
	})
	return owner, others
}

func failoverClient(t *testing.T, ring ...*servers.Chordd) *redis.Client {
	options := &redis.FailoverOptions{MasterName: "jobs", DB: 2, MaxRetries: -1} // a retry could apply a write twice
	for _, c := range ring {
		options.SentinelAddrs = append(options.SentinelAddrs, c.Sentinel)
	}
	client := redis.NewFailoverClient(options)
	t.Cleanup(func() { client.Close() })
	return client
}

// send opens a connection and sends text. It waits for the reply want, if there is one.
func send(t *testing.T, addr, text, want string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	must(t, c.SetDeadline(time.Now().Add(time.Minute)))
	got := make([]byte, len(want))
	_, err = io.WriteString(c, text)
	must(t, err)
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("%q: got %q, %v; want %q", text, got, err, want)
	}
	return c
}

// wantDisconnect checks that the server closes a connection without sending anything more.
func wantDisconnect(t *testing.T, name string, c net.Conn) {
	t.Helper()
	if rest, err := io.ReadAll(c); len(rest) > 0 || err != nil && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("%s: got %q, %v; want a disconnect", name, rest, err)
	}
}

func waitReadyz(t *testing.T, c *servers.Chordd) {
	t.Helper()
	eventually(t, func() error {
		r, err := http.Get(c.Admin + "readyz")
		if err != nil {
			return err
		}
		defer r.Body.Close()
		if body, _ := io.ReadAll(r.Body); r.StatusCode != http.StatusOK {
			return errors.New(string(body))
		}
		return nil
	})
}

// The server that is both the master and the client's first Sentinel is killed.
func TestSentinelFailover(t *testing.T) {
	t.Parallel()
	owner, others := waitOwnerNamed(t, startSentinelRing(t))
	waitReadyz(t, owner)
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: others[0].Sentinel})
	defer sentinel.Close()
	events := sentinel.Subscribe(t.Context(), "+switch-master")
	defer events.Close()
	_, err := events.Receive(t.Context())
	must(t, err)
	client := failoverClient(t, owner, others[0], others[1])
	l, stop := startLoadWith(t, client)
	l.wait(t, 50)

	owner.Kill()
	next, _ := waitOwnerNamed(t, others)
	want := strings.ReplaceAll("jobs "+owner.Single+" ", ":", " ")
	for !strings.HasSuffix(want, strings.ReplaceAll(next.Single, ":", " ")+" ") {
		event, err := events.ReceiveTimeout(t.Context(), time.Minute)
		must(t, err)
		if text := event.(*redis.Message).Payload; strings.HasPrefix(text, want) {
			want = "jobs " + text[len(want):] + " " // a slow machine may name another server in between
		}
	}
	l.wait(t, 50)
	stop()
	l.check(t, client)
}

// A drained server keeps its databases but closes its ports, so the Sentinels must name another server.
func TestSentinelAvoidsADrainedOwner(t *testing.T) {
	t.Parallel()
	ring := startSentinelRing(t)
	owner, others := waitOwnerNamed(t, ring)
	idle := send(t, owner.Single, "PING\r\n", "+PONG\r\n")
	_, err := runChord("drain", "--yes", "--server", owner.Listen)
	must(t, err)
	wantDisconnect(t, "idle", idle)
	eventually(t, func() error { return failoverClient(t, ring...).Set(t.Context(), "k", "v", 0).Err() })
	_, err = runChord("drain", "--undo", "--server", owner.Listen)
	must(t, err)
	waitOwnerNamed(t, append(others, owner))
}

// Two of three servers are paused. The third disconnects every kind of client, and the paused servers discard the
// commands that they find in their sockets afterward.
func TestServersThatCannotServeDisconnect(t *testing.T) {
	t.Parallel()
	ring := startSentinelRing(t)
	survivor, paused := waitOwnerNamed(t, ring)
	eventually(t, func() error {
		_, err := runChord("status", "--check", "--server", survivor.Listen)
		return err
	})
	eventually(t, func() error { return goRedis(t, endpoint{"tcp", survivor.Single}).Set(t.Context(), "k", "v", 0).Err() })
	clients := map[string]net.Conn{
		"idle":       send(t, survivor.Resp, "PING\r\n", "+PONG\r\n"),
		"blocked":    send(t, survivor.Single, "PING\r\nBLPOP queue 0\r\nSET late 1\r\n", "+PONG\r\n"),
		"subscribed": send(t, survivor.Single, "SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"),
		"in MULTI":   send(t, survivor.Single, "MULTI\r\nINCR n\r\n", "+OK\r\n+QUEUED\r\n"),
		"Sentinel":   send(t, survivor.Sentinel, "PING\r\n", "+PONG\r\n"),
		"memcached":  send(t, survivor.Memcached, "mn\r\n", "MN\r\n"),
	}
	stale := send(t, paused[0].Single, "PING\r\n", "+PONG\r\n")

	for _, c := range paused {
		must(t, c.Signal(syscall.SIGSTOP))
		_, err := syscall.Wait4(c.Pid(), nil, syscall.WUNTRACED, nil)
		must(t, err)
	}
	longPause := time.After(5500 * time.Millisecond) // longer than --resp-timeout
	clients["writing"] = send(t, survivor.Single, "SET other 1\r\n", "")
	clients["popping"] = send(t, survivor.Single, "BLPOP another 0\r\n", "")
	_, err := io.WriteString(clients["in MULTI"], "EXEC\r\n")
	must(t, err)
	_, err = io.WriteString(stale, "SET late 1\r\n")
	must(t, err)
	unaccepted := send(t, paused[1].Single, "SET late 1\r\n", "")
	for name, c := range clients {
		wantDisconnect(t, name, c)
	}
	for _, addr := range []string{survivor.Resp, survivor.Single, survivor.Sentinel, survivor.Memcached} {
		if c, err := net.Dial("tcp", addr); err == nil {
			c.Close()
			t.Errorf("%s accepts connections", addr)
		}
	}
	<-longPause

	for _, c := range paused {
		must(t, c.Signal(syscall.SIGCONT))
	}
	wantDisconnect(t, "sent during the pause", stale)
	wantDisconnect(t, "connected during the pause", unaccepted)
	for _, c := range ring {
		waitReadyz(t, c)
		send(t, c.Single, "PING\r\n", "+PONG\r\n")
	}
	eventually(t, func() error {
		n, err := goRedis(t, endpoint{"tcp", survivor.Single}).Exists(t.Context(), "late").Result()
		if n > 0 {
			t.Fatal("a command of a disconnected client has run")
		}
		return err
	})
}
