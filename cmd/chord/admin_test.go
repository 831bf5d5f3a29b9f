package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// operations are the commands that change something at one process, and what that then has done.
var operations = map[string]string{
	"backup /mnt/monday": "backup /mnt/monday",
	"repair -o json":     "",
	"drain --yes":        "",
	"drain --undo":       "",
	"leave --yes":        "leave",
}

// TestOperateThere: what is asked of the process at --server is done by that one, though the admin address that it
// tells is another process's here, as loopback addresses of other machines are.
func TestOperateNamedServer(t *testing.T) {
	here := startRing(t, 2)
	for command, want := range operations {
		there := startRingWith(t, 2, variant{ring: 1, tells: here[0].admin})
		out, _ := runReal(t, cli.ExitOK, there[1:], strings.Fields(command)...)
		if got := there[1].did(); got != want {
			t.Errorf("%s: the process has done %q, want %q", command, got, want)
		}
		if strings.HasPrefix(command, "repair") {
			wantContains(t, out, there[1].addr)
		}
		out, _ = runReal(t, cli.ExitOK, there[:1], "status")
		wantContains(t, out, "at "+there[0].addr)
		if got := here[0].did() + there[0].did(); got != "" {
			t.Errorf("%s: another process has done %q", command, got)
		}
	}
	waitHealthy(t, here, "--admin", here[0].admin) // is not drained
}

// A server that accepts such commands only on its admin port is refused, unless the user names that port.
func TestOperateOlder(t *testing.T) {
	older := startRingWith(t, 2, variant{older: true})
	for command := range operations {
		_, errs := runReal(t, cli.ExitPrecondition, older[:1], strings.Fields(command)...)
		wantContains(t, errs, older[0].addr, "older version", "nothing was done", "--admin")
	}
	runReal(t, cli.ExitOK, older[:1], "backup", "/mnt/monday", "--admin", older[1].admin)
	if got, want := []string{older[0].did(), older[1].did()}, []string{"", "backup /mnt/monday"}; !slices.Equal(got, want) {
		t.Errorf("the servers have done %q, want %q", got, want)
	}
}

// TestBackupAll: every process makes its own copy, whatever admin address it tells.
func TestBackupAll(t *testing.T) {
	here := startRing(t, 1)
	there := startRingWith(t, 3, variant{ring: 1, tells: here[0].admin})
	runReal(t, cli.ExitOK, there[:1], "backup", "/mnt/all", "--all")
	for _, p := range there {
		if got, want := p.did(), "backup /mnt/all/"+strings.ReplaceAll(p.addr, ":", "_"); got != want {
			t.Errorf("%s has done %q, want %q", p.addr, got, want)
		}
	}
	if got := here[0].did(); got != "" {
		t.Errorf("a process of another ring has done %q", got)
	}
}

// TestBackupAllButOne: a process that does not answer where the ring has it, or another in its place, has no backup,
// and is named.
func TestBackupAllButOne(t *testing.T) {
	w := newWorld()
	w.ring.members = testMembers()
	gone := fmt.Errorf("127.0.0.1:7410: %w", node.ErrNoNode)
	w.ring.members[1].Err, w.ring.members[4].Err = gone, gone // both of one process
	if code := w.chord(t, "backup", "/mnt/all", "--all"); code != cli.ExitOther {
		t.Errorf("exit code %d, want %d", code, cli.ExitOther)
	}
	wantContains(t, w.err.String(), gone.Error(), "1 of 3 servers were not backed up")
	if got, want := strings.Join(w.admin.asked, " "), "backup /mnt/all/127.0.0.1_7400 backup /mnt/all/127.0.0.1_7420"; got != want {
		t.Errorf("asked for %q, want %q", got, want)
	}
}

// hungClient is a client whose server accepts connections and never responds.
type hungClient struct{ client }

func (hungClient) Hello(ctx context.Context) (rpc.Hello, error) {
	<-ctx.Done()
	return rpc.Hello{}, ctx.Err()
}

// A long timeout must not keep a command at a hung server while its context lists others.
func TestAdminCommandSkipsAHungServer(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		const hung, healthy = "10.0.0.1:7400", "10.0.0.2:7400"
		w := newWorld()
		w.contexts = access.NewContexts(filepath.Join(t.TempDir(), "contexts"))
		token, err := access.ParseToken(tokenOf(t, ringSecret, aliceGrant, time.Now(), 0))
		if err != nil {
			t.Fatal(err)
		}
		prod := &access.Context{Name: "prod", Ring: "prod", Servers: []string{hung, healthy}, Token: token, Learned: time.Now()}
		if err := w.contexts.Save(prod); err != nil {
			t.Fatal(err)
		}
		w.dial = func(cfg rpc.ClientConfig) (client, error) {
			if slices.Equal(cfg.Servers, []string{hung}) {
				return hungClient{w.ring}, nil
			}
			return w.ring, nil
		}
		var asked string
		w.dialAdmin = func(addr string, _ *access.Pass) (operatorClient, io.Closer, error) {
			asked = addr
			return nil, nil, errors.New("the test ends here")
		}
		began := time.Now()
		w.chord(t, "status", "--context", "prod", "--timeout", "1m")
		if took := time.Since(began); asked != healthy || took > 5*time.Second {
			t.Errorf("asked %q after %v, want %s within 5s: %s", asked, took, healthy, &w.err)
		}
	})
}
