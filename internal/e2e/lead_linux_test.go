package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	api "github.com/chordkv/chord"
)

// contenderVariable makes the test binary run as a contender, for the ring at the address in the variable.
const contenderVariable = "CHORD_TEST_CONTENDER"

func init() {
	if addr := os.Getenv(contenderVariable); addr != "" {
		fmt.Println("failed:", contend(addr))
		os.Exit(1)
	}
}

// contend runs for leader again and again. As the leader it ignores its context, and stops only when a write is
// refused.
func contend(addr string) error {
	ctx := context.Background()
	client, err := api.Dial(addr)
	for err == nil || errors.Is(err, api.ErrDeposed) {
		err = client.Lead(ctx, "{e}leader", func(_ context.Context, fence api.Version) error {
			for writeFenced(ctx, client, fence) {
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		}, api.ExpireIn(2*time.Second))
	}
	return err
}

// writeFenced replaces the token in a register by its own, and reports whether it may try again. The writes form a
// chain, so a write that replaces a newer token shows that tokens went backward or that fencing failed.
func writeFenced(ctx context.Context, client *api.Client, fence api.Version) bool {
	var version api.Version
	token := fmt.Sprintf("%016x%016x", fence.Time, fence.Origin)
	last, err := client.Get(ctx, "{e}register", api.ReadVersion(&version))
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return true
	}
	err = client.Txn(ctx, api.Fenced("{e}leader", fence), api.Put("{e}register", []byte(token), api.IfVersion(version)))
	switch stale := string(last) > token; {
	case stale && err == nil:
		fmt.Println("failed: token", token, "was accepted after", string(last))
	case stale && errors.Is(err, api.ErrConflict):
		fmt.Println("refused")
		return false
	case err == nil:
		fmt.Println("wrote", token)
	case errors.Is(err, api.ErrConflict): // by the register, or by a successor that has not written yet
		var current api.Version
		_, err := client.Get(ctx, "{e}leader", api.ReadVersion(&current))
		return !errors.Is(err, api.ErrNotFound) && (err != nil || current == fence || string(last) == token)
	}
	return true
}

// election is five contenders, one on the host of each server, and what they have reported.
type election struct {
	t          *testing.T
	net        *network
	contenders [5]*exec.Cmd
	readers    sync.WaitGroup

	mu       sync.Mutex
	newest   string // the newest token that has been written
	leader   int    // the contender that holds that token
	writes   int    // the number of writes with that token
	refusals [5]int
}

func (e *election) start(i int) {
	cmd := exec.Command(ipProgram(), "netns", "exec", e.net.namespaces()[i], os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), contenderVariable+"="+e.net.addr(i)), os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		e.t.Fatal(err)
	}
	e.contenders[i] = cmd
	e.readers.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			e.hear(i, lines.Text())
		}
		_ = cmd.Wait() // it was killed
	})
}

func (e *election) hear(i int, line string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch token, wrote := strings.CutPrefix(line, "wrote "); {
	case line == "refused":
		e.refusals[i]++
	case !wrote:
		e.t.Errorf("contender %d: %s", i, line)
	case token > e.newest:
		e.newest, e.leader, e.writes = token, i, 1
	case token == e.newest && i != e.leader:
		e.t.Errorf("contenders %d and %d have the same token", e.leader, i)
	case token == e.newest:
		e.writes++
	}
}

// await waits until a leader other than not has written, and returns that leader.
func (e *election) await(not int) (leader int) {
	e.t.Helper()
	e.mu.Lock()
	e.writes = 0
	e.mu.Unlock()
	eventually(e.t, 2*time.Minute, "a leader writes", func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if leader = e.leader; leader == not || e.writes < 3 {
			return fmt.Errorf("contender %d wrote last", leader)
		}
		return nil
	})
	return leader
}

// The leader is stalled, cut off or killed, alone and together with a server. Each time another contender takes over
// with a newer token, and the deposed leader's writes are refused.
func TestLeadUnderFaults(t *testing.T) {
	fullTier(t)
	t.Parallel()
	seed := testSeed(t)
	t.Logf("seed %d", seed)
	n, ring := &network{newHosts(t, 5)}, make([]*chordd, 5)
	for i := range ring {
		ring[i] = n.newChordd(i, "--vnodes", "2")
	}
	startAll(t, ring)
	waitSettled(t, ring...)
	faults, e := &engagement{T: t, rng: rand.New(rand.NewPCG(seed, 0)), ring: ring}, &election{t: t, net: n}
	signal := func(i int, s syscall.Signal) {
		if cmd := e.contenders[i]; cmd != nil {
			_ = cmd.Process.Signal(s) // await notices a contender that is gone
		}
	}
	defer e.readers.Wait()
	for i := range e.contenders {
		defer signal(i, syscall.SIGKILL)
		e.start(i)
	}
	for round := range 2 {
		leader := e.await(-1)
		server := faults.any()
		if signal(leader, syscall.SIGSTOP); round > 0 {
			server.signal(syscall.SIGSTOP)
		}
		e.await(leader)
		signal(leader, syscall.SIGCONT)
		server.signal(syscall.SIGCONT)

		leader = e.await(-1)
		n.cut(faults, n.between([]int{leader}, []int{0, 1, 2, 3, 4}), true)
		e.await(leader)
		n.cut(faults, n.all(), false)
		waitSettled(t, ring...)

		leader, server = e.await(-1), faults.any()
		signal(leader, syscall.SIGKILL)
		server.kill()
		e.await(leader)
		faults.back(server)
		e.start(leader)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if t.Logf("refused writes of deposed leaders: %v", e.refusals); e.refusals == [5]int{} {
		t.Error("no deposed leader has tried to write")
	}
}
