package host

import (
	"bufio"
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc"
)

const (
	localPort = "127.0.0.1:7400"
	localResp = "127.0.0.1:6379"
)

// offlinePair starts two peers with WorkOffline that hold the key k. Only the second one has the loopback ports, and change
// may alter its settings.
func offlinePair(t *testing.T, change func(*Config)) (first, second *laptop) {
	first = newLaptop(t, "10.0.0.1")
	first.cfg.WorkOffline, first.cfg.Listen = true, "10.0.0.1:7500"
	put(t, first.start().cfg.Listen, "k", "v")
	second = newLaptop(t, "10.0.0.2", first.cfg.Listen)
	second.cfg.WorkOffline, second.cfg.Resp = true, localResp
	if change != nil {
		change(&second.cfg)
	}
	second.start().awaitStarts("10.0.0.2")
	time.Sleep(10 * time.Second) // until it is a replica
	return first, second
}

// crash stops a peer so that the others keep waiting for it.
func (l *laptop) crash() {
	l.mu.Lock()
	kill := l.kill
	l.mu.Unlock()
	kill()
	l.stop()
}

// awaitOffline waits until the peer's latest start has worked offline.
func (l *laptop) awaitOffline() (here *rpc.Here) {
	l.t.Helper()
	eventually(l.t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if here = l.offline; here == nil {
			return fmt.Errorf("the peer does not work offline:\n%s", &l.lines)
		}
		return nil
	})
	return here
}

func (l *laptop) awaitLog(want string) {
	l.t.Helper()
	eventually(l.t, func() error {
		if log := l.log(); !strings.Contains(log, want) {
			return fmt.Errorf("the log lacks %q:\n%s", want, log)
		}
		return nil
	})
}

// firstReplyLine sends an inline command to the local Redis port.
func firstReplyLine(command string) (string, error) {
	conn, err := network.Dial(context.Background(), "tcp", localResp)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	fmt.Fprintf(conn, "%s\r\n", command)
	line, err := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(line), err
}

func TestRestartWithNobodyInReach(t *testing.T) {
	for name, test := range map[string]struct {
		quick   bool
		change  func(*Config)
		network []string // at the restart
		back    string   // the address with which the machine returns
	}{
		"no network":           {true, nil, nil, "10.0.0.44"},
		"the seed is silent":   {false, nil, []string{"10.0.0.2"}, "10.0.0.2"},
		"another network":      {false, nil, []string{"10.0.0.44"}, "10.0.0.44"},
		"unknown name":         {false, func(c *Config) { c.Join = append(c.Join, "gone.example:7400") }, []string{"10.0.0.2"}, "10.0.0.2"},
		"its fixed address":    {false, func(c *Config) { c.ChosenListen = false }, []string{"10.0.0.44"}, "10.0.0.2"},
		"a port on the subnet": {false, func(c *Config) { c.Memcached = "10.0.0.2:11211" }, nil, "10.0.0.2"},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			if !test.quick {
				testtier.FullOnly(t)
			}
			first, l := offlinePair(t, test.change)
			l.crash()
			first.crash()
			l.connect(test.network...)
			l.start()
			time.Sleep(l.cfg.ForgetDead - time.Second)
			if _, err := firstReplyLine("PING"); err == nil {
				t.Error("the Redis port is open before --forget-dead")
			}
			time.Sleep(2 * time.Second)
			if reply, err := firstReplyLine("PING"); reply != "+PONG" {
				t.Errorf("after --forget-dead: got %q and %v, want PONG\n%s", reply, err, l.log())
			}
			time.Sleep(10 * time.Second) // an unready server would have closed the port again
			if reply, err := firstReplyLine("PING"); reply != "+PONG" {
				t.Errorf("later: got %q and %v, want PONG", reply, err)
			}
			if h, err := client(t, localPort).Hello(t.Context()); err != nil || h.Member || netip.MustParseAddrPort(h.Addr).Addr().IsLoopback() {
				t.Errorf("on the loopback address: got %+v and %v, want a server outside the ring that has a network address", h, err)
			}
			l.awaitOffline()
			l.awaitLog("working offline")

			first.start()
			l.connect(test.back)
			l.awaitStarts("10.0.0.2", test.back)
			wantValue(t, localPort, "k", "v")
			l.awaitLog("no longer working offline")
			if log := first.log(); strings.Contains(log, "127.0.0.1:7400") {
				t.Errorf("the ring has learned the loopback address:\n%s", log)
			}
		})
	}
}

func TestGuestRestartsWithoutRelay(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := newNATRing(t)
		relay := w.add("127.0.0.2", "")
		guest := w.add("127.0.0.3", "home", relay)
		relay.cfg.WorkOffline, guest.cfg.WorkOffline = true, true
		relay.launch().await(false)
		share("1", guest.launch().await(true), relay)
		time.Sleep(10 * time.Second) // until it is a replica
		guest.crash()
		relay.crash()
		began := time.Now()
		guest.launch().awaitOffline()
		if took := time.Since(began); took > guest.cfg.ForgetDead+time.Second {
			t.Errorf("the guest works offline after %v", took)
		}
		relay.launch()
		guest.await(true).wantAll("1")
		guest.awaitLog("no longer working offline")
	})
}

func TestOnlyOfflinePeersListenLocally(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		l := newLaptop(t, "10.0.0.1").start()
		l.awaitStarts("10.0.0.1")
		if _, err := network.Dial(t.Context(), "tcp", localPort); err == nil {
			t.Error("a peer without the setting listens on the loopback address")
		}
		l.stop()
		l.connect()
		l.start().awaitLog("waiting for this machine to get a network address")
	})
}
