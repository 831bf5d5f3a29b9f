package e2e

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/testutil/freeport"
)

// pausedClient is what a client sends to a paused server, in separate segments. Each @ stands for its name. It writes the
// key "@:old" with a reply, and the key "@:silent" without one.
type pausedClient struct {
	name, port string
	parts      []string
}

var pausedClients = []pausedClient{
	{"set", "memcached", []string{"set @:old 0 0 1\r\nv\r\n"}},
	{"noreply", "memcached", []string{"set @:silent 0 0 1 noreply\r\nv\r\n"}},
	{"mixed", "memcached", []string{"set @:old 0 0 1\r\nv\r\n", "set @:silent 0 0 1 noreply\r\nv\r\n", "set @:old 0 0 1\r\nv\r\n"}},
	{"SET", "resp", []string{"SET @:old v\r\n"}},
	{"EXEC", "resp", []string{"MULTI\r\nSET @:old v\r\nEXEC\r\n"}},
	{"OFF", "resp", []string{"CLIENT REPLY OFF\r\nSET @:silent v\r\n"}},
	{"SKIP", "resp", []string{"SET @:old v\r\nCLIENT REPLY SKIP\r\nSET @:silent v\r\nSET @:old v\r\n"}},
	{"ON", "resp", []string{"SET @:old v\r\n", "CLIENT REPLY OFF\r\nSET @:silent v\r\nCLIENT REPLY ON\r\n", "SET @:old v\r\n"}},
	{"single", "single", []string{"SET @:old v\r\nCLIENT REPLY OFF\r\nSET @:silent v\r\n"}}, // it disconnects instead of failing
}

// These pipelines take several runs, so the last release can notice their closed connections and drop the rest.
var longPausedClients = []pausedClient{
	{"sets", "memcached", []string{strings.Repeat("set @:old 0 0 1\r\nv\r\n", 1000) + "set @:silent 0 0 1 noreply\r\nv\r\n"}},
	{"GETs", "resp", []string{strings.Repeat("GET x\r\nSELECT 0\r\nSET @:old v\r\n", 100) + "CLIENT REPLY SKIP\r\nSET @:silent v\r\n"}},
}

// Specification, rule 4: "No write begins later than 1 s after its timeout has expired." A write without a reply still
// runs, as it does in the last release.
func TestWritesThatWaitForPausedServer(t *testing.T) {
	fullTier(t)
	for _, name := range testPausedWrites(t, "", slices.Concat(pausedClients, longPausedClients)) {
		t.Errorf("the write of %s has run after the pause", name)
	}
}

func TestPausedWritesOfLastRelease(t *testing.T) {
	fullTier(t)
	late := testPausedWrites(t, chorddOf(t, lastRelease), pausedClients)
	t.Logf("%d connections have written late", len(late))
}

// testPausedWrites lets each client connect before or during a pause, and then close its connection or keep sending.
// It checks that the writes without a reply run, and returns the connections whose other writes have run too.
func testPausedWrites(t *testing.T, program string, clients []pausedClient) (late []string) {
	const pause = 2500 * time.Millisecond // longer than the timeouts plus 1 s, but too short to close the ports
	single := freeport.Take(t)
	d := newChordd(t, "server", "--resp-timeout", "1s", "--resp-single", single)
	d.program = program
	d.enableFrontends()
	d.start()
	waitReady(t, d)
	addrs := map[string]string{"resp": d.resp, "single": single, "memcached": d.memcached}
	databases := map[string]string{"resp": "0", "single": "16", "memcached": "0"}
	dial := func(client pausedClient) *lineConn {
		c, err := dialLines(addrs[client.port])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() }) // some are closed already
		return c
	}
	send := func(c *lineConn, text string) {
		if _, err := io.WriteString(c, text); err != nil {
			t.Fatal(err)
		}
	}
	type connection struct {
		pausedClient
		*lineConn
		stays bool
	}
	var all []connection
	for _, client := range clients {
		for i := range 4 {
			c := connection{pausedClient: client, stays: i&1 != 0}
			c.name = fmt.Sprintf("%s,stays=%t,queued=%t", client.name, c.stays, i&2 != 0)
			if i&2 == 0 {
				c.lineConn = dial(client)
				if _, err := c.ask("get x"); err != nil {
					t.Fatal(err)
				}
			}
			all = append(all, c)
		}
	}

	d.signal(platform.SIGSTOP)
	for i := range all {
		c := &all[i]
		if c.lineConn == nil {
			c.lineConn = dial(c.pausedClient)
		}
		for _, part := range c.parts {
			send(c.lineConn, strings.ReplaceAll(part, "@", c.name))
		}
		if !c.stays {
			_ = c.Close() // on purpose
		}
	}
	time.Sleep(pause)
	for _, c := range all {
		if c.stays {
			send(c.lineConn, "get x\r\n")
		}
	}
	d.signal(platform.SIGCONT)

	for _, c := range all {
		if strings.Contains(strings.Join(c.parts, ""), ":silent") {
			eventually(t, 5*time.Second, "the write without a reply of "+c.name, func() error {
				_, err := d.redis("SELECT "+databases[c.port], "RENAME "+c.name+":silent done")
				return err
			})
		}
	}
	d.terminate(time.Minute) // which executes the commands that it has read
	d.start()
	waitReady(t, d)
	for _, c := range all {
		reply, err := d.redis("SELECT "+databases[c.port], "EXISTS "+c.name+":old")
		if err != nil {
			t.Fatal(err)
		}
		if reply != ":0" {
			late = append(late, c.name)
		}
	}
	return late
}
