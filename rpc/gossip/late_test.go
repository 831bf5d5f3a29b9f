package gossip

import (
	"io"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

type runsLate struct{ lateness.Unmeasured }

func (runsLate) Grace(string) time.Duration { return 3 * time.Second }

func (runsLate) Widespread() bool { return true }

// memberlist sets a deadline for the ping on a stream that precedes a suspicion.
func TestStreamsGetTheGrace(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		l, err := Listen(memnet.Server(0).Port(7401))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Shutdown()
		l.member.Store(new(membership))
		l.Internal(contract.InModule{}).SetLateness(runsLate{})
		silent, err := network.Listen("tcp", memnet.Server(1).Port(7401))
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		go func() {
			if conn, err := silent.Accept(); err == nil {
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}
		}()
		conn, err := l.DialTimeout(silent.Addr().String(), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for backOff, want := range map[bool]time.Duration{false: 4 * time.Second, true: 6*time.Second + streamTimeout} {
			began := time.Now()
			if backOff {
				l.backOff()
			}
			_ = conn.SetDeadline(began.Add(time.Second))
			if _, err := io.ReadAll(conn.(*dialed).Conn); time.Since(began) != want {
				t.Errorf("got %v after %v, want a timeout after %v", err, time.Since(began), want)
			}
		}
	})
}
