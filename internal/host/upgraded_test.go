package host

import (
	"errors"
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// upgraded returns an error unless the server at addr knows that its ring is upgraded.
func upgraded(t *testing.T, addr string) error {
	t.Helper()
	c := client(t, addr)
	defer c.Close()
	h, err := c.Hello(t.Context())
	if err == nil && (!h.RingUpgraded || dataformat.Step(h.FormatStep).Format() != dataformat.Current) {
		err = errors.New(addr + " does not know that the ring is upgraded")
	}
	return err
}

func TestRingInOneProgramIsUpgraded(t *testing.T) { memnet.Bubble(t, testRingInOneProgramIsUpgraded) }

func testRingInOneProgramIsUpgraded(t *testing.T) {
	for _, p := range runRing(t, []Config{inMemory(), inMemory()}, Options{}) {
		if !p.upgrade.Complete() || p.upgrade.Format() != dataformat.Current {
			t.Errorf("%s does not know that the ring is upgraded, or writes data format %d", p.Addr(), p.upgrade.Format())
		}
	}
}

// A ring without gossip finds out that it is upgraded, and a server remembers that while it cannot ask anyone.
func TestUpgradeIsRemembered(t *testing.T) { memnet.Bubble(t, testUpgradeIsRemembered) }

func testUpgradeIsRemembered(t *testing.T) {
	one, two := onDisk(t), onDisk(t)
	one.Gossip, two.Gossip, two.Join = Off, Off, []string{one.Listen}
	servers := []running{mustStart(t, one), mustStart(t, two)}
	for _, s := range servers {
		eventually(t, func() error { return upgraded(t, s.addr) })
	}
	for _, s := range servers {
		if err := s.end(); err != nil {
			t.Fatal(err)
		}
	}
	p, err := startProcess(t.Context(), two, Options{}, false)
	if err != nil {
		t.Fatal(err)
	}
	if !p.upgrade.Complete() || p.upgrade.Format() != dataformat.Current {
		t.Error("the restarted server has forgotten that the ring is upgraded")
	}
	if err := p.release(); err != nil {
		t.Error(err)
	}
}

// A server without a Redis port runs the commands on its keys, from the ring's first command on.
func TestEveryServerRunsPrograms(t *testing.T) { memnet.Bubble(t, testEveryServerRunsPrograms) }

func testEveryServerRunsPrograms(t *testing.T) {
	front := inMemory()
	front.Resp = "127.0.0.1:0"
	r := runRing(t, []Config{front, inMemory()}, Options{})
	push := say(visit(t, r[0].Doors()[0]), "RPUSH %s element\r\n", ":1\r\n")
	for _, owner := range r {
		key := keyOwnedBy(owner)
		if err := push(key); err != nil {
			t.Fatal(err)
		}
		record, _, err := owner.data.Records.GetAt(owner.core.Placement().Of([]byte(key)), []byte(key))
		if err != nil || record.Receipts == "" {
			t.Errorf("the command did not run at %s: got %+v, %v", owner.Addr(), record, err)
		}
	}
}

func keyOwnedBy(p *process) string {
	nodes := p.core.Status().Nodes
	for i := 0; ; i++ {
		key := fmt.Sprint("key-", i)
		for _, n := range nodes {
			if n.View.Arc().Contains(p.core.Placement().Of([]byte(key))) {
				return key
			}
		}
	}
}
