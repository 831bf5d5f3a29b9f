package e2e

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
)

// pausedClient is what a client sends to a paused server, in separate segments. Each @ stands for its name. It writes the
// key "@:old" with a reply, and the key "@:silent" without one.
type pausedClient struct {
	name      string
	memcached bool
	parts     []string
}

var pausedClients = []pausedClient{
	{"set", true, []string{"set @:old 0 0 1\r\nv\r\n"}},
	{"noreply", true, []string{"set @:silent 0 0 1 noreply\r\nv\r\n"}},
	{"mixed", true, []string{"set @:old 0 0 1\r\nv\r\n", "set @:silent 0 0 1 noreply\r\nv\r\n", "set @:old 0 0 1\r\nv\r\n"}},
	{"long", true, []string{strings.Repeat("set @:old 0 0 1\r\nv\r\n", 1000) + "set @:silent 0 0 1 noreply\r\nv\r\n"}},
	{"SET", false, []string{"SET @:old v\r\n"}},
	{"EXEC", false, []string{"MULTI\r\nSET @:old v\r\nEXEC\r\n"}},
	{"OFF", false, []string{"CLIENT REPLY OFF\r\nSET @:silent v\r\n"}},
	{"SKIP", false, []string{"SET @:old v\r\nCLIENT REPLY SKIP\r\nSET @:silent v\r\nSET @:old v\r\n"}},
	{"ON", false, []string{"SET @:old v\r\n", "CLIENT REPLY OFF\r\nSET @:silent v\r\nCLIENT REPLY ON\r\n", "SET @:old v\r\n"}},
}

// Specification, rule 4: "No write begins later than 1 s after its timeout has expired." A write without a reply still
// runs, as it does in the last release.
func TestWritesThatWaitForPausedServer(t *testing.T) {
	fullTier(t)
	testPausedWrites(t, "", false)
}

func TestPausedWritesOfLastRelease(t *testing.T) {
	fullTier(t)
	testPausedWrites(t, chorddOf(t, lastRelease), true)
}

// testPausedWrites lets each client connect before or during a pause, and then close its connection or keep sending.
func testPausedWrites(t *testing.T, program string, onlySilent bool) {
	const pause = 2500 * time.Millisecond // longer than the timeouts plus 1 s, but too short to close the ports
	d := newChordd(t, "server", "--resp-timeout", "1s")
	d.program = program
	d.enableFrontends()
	d.start()
	waitReady(t, d)
	dial := func(client pausedClient) *lineConn {
		addr := d.resp
		if client.memcached {
			addr = d.memcached
		}
		c, err := dialLines(addr)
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
	for _, client := range pausedClients {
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

	exists := func(key string) bool {
		reply, err := d.redis("EXISTS " + key)
		if err != nil {
			t.Fatal(err)
		}
		return reply == ":1"
	}
	for _, c := range all {
		if strings.Contains(strings.Join(c.parts, ""), ":silent") {
			eventually(t, 20*time.Second, "the write without a reply of "+c.name, func() error {
				_, err := d.redis("RENAME " + c.name + ":silent done")
				return err
			})
		}
	}
	d.terminate(time.Minute) // which executes the commands that it has read
	d.start()
	waitReady(t, d)
	for _, c := range all {
		if !onlySilent && exists(c.name+":old") {
			t.Errorf("the write of %s has run after the pause", c.name)
		}
	}
}
