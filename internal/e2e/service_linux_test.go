package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	api "github.com/chordkv/chord"
)

const (
	// memberVariable makes the test binary run as a member of a service. Its value is the address of a server, followed
	// by " unfenced" if the fence is switched off.
	memberVariable = "CHORD_TEST_MEMBER"
	serviceShards  = 10
	serviceLease   = 3 * time.Second
)

func init() {
	if value := os.Getenv(memberVariable); value != "" {
		if err := runMember(strings.CutSuffix(value, " unfenced")); err != nil {
			fmt.Println("failed:", err)
		}
		os.Exit(0)
	}
}

// runMember has two writers for each shard. The careful writer stops when it is told to. The reckless writer ignores
// every local check, and continues until it has tried several times to overwrite a later owner's write.
func runMember(addr string, unfenced bool) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := api.Dial(addr)
	if err != nil {
		return err
	}
	service, err := client.Service(ctx, "s", serviceShards)
	for errors.Is(err, api.ErrUnavailable) {
		service, err = client.Service(ctx, "s", serviceShards)
	}
	if err != nil {
		return err
	}
	return service.Serve(ctx, addr, func(ctx context.Context, shard *api.Shard) {
		// Shard.Txn has one local check, after an unknown outcome. This function bypasses even that.
		direct := func(ops ...api.Op) error {
			return client.Txn(context.Background(), append(ops, api.Fenced(strings.TrimSuffix(shard.Key(""), "/"), shard.Fence))...)
		}
		txns := []func(...api.Op) error{shard.Txn, direct}
		if unfenced {
			plain := func(ops ...api.Op) error { return client.Txn(context.Background(), ops...) }
			txns = []func(...api.Op) error{plain, plain}
		}
		go func() {
			for i, attempts := 0, 0; attempts < 6; i++ {
				attempts += b2i(writeToken(client, shard, txns[i%2]))
			}
		}()
		for ctx.Err() == nil {
			writeToken(client, shard, txns[0])
		}
	}, api.ExpireIn(serviceLease))
}

// writeToken replaces the token in the shard's register by the shard's own token, and reports whether the register held
// a newer one. The write is conditional on the version that it has read, so its success proves the order of the tokens
// without any clock.
func writeToken(client *api.Client, shard *api.Shard, txn func(...api.Op) error) (stale bool) {
	defer time.Sleep(50*time.Millisecond + rand.N(100*time.Millisecond))
	var version api.Version
	key, token := shard.Key("register"), fmt.Sprintf("%016x%016x", shard.Fence.Time, shard.Fence.Origin)
	last, err := client.Get(context.Background(), key, api.ReadVersion(&version))
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return false
	}
	stale, err = string(last) > token, txn(api.Put(key, []byte(token), api.IfVersion(version)))
	switch {
	case stale && err == nil:
		fmt.Println("stale", shard.Index, token)
	case stale && (errors.Is(err, api.ErrDeposed) || errors.Is(err, api.ErrConflict)):
		fmt.Println("refused", shard.Index, token)
	case err == nil:
		fmt.Println("wrote", shard.Index, token)
	}
	return stale
}

// shardedService is a ring of five servers, a member on the host of each server, and what the members have reported.
type shardedService struct {
	*engagement
	net     *network
	suffix  string // of memberVariable
	members [5]*exec.Cmd
	readers sync.WaitGroup

	mu     sync.Mutex
	counts map[string]int // by kind of report
	shards [serviceShards]struct {
		token  string // the newest one that was written
		member int    // the holder of the token
		writes int    // with the token, since the latest call of await
	}
}

func startShardedService(t *testing.T, suffix string) *shardedService {
	program, err := faulty()
	if err != nil {
		t.Fatal(err)
	}
	seed := testSeed(t)
	t.Logf("seed %d", seed)
	n, ring := &network{newHosts(t, 5)}, make([]*chordd, 5)
	for i := range ring {
		ring[i] = n.newChordd(i, "--vnodes", "2")
		ring[i].program, ring[i].faults = program, filepath.Join(t.TempDir(), "faults")
	}
	startAll(t, ring)
	waitSettled(t, ring...)
	s := &shardedService{
		engagement: &engagement{T: t, rng: rand.New(rand.NewPCG(seed, 0)), ring: ring},
		net:        n, suffix: suffix, counts: map[string]int{},
	}
	t.Cleanup(s.stop)
	for i := range s.members {
		s.start(i)
	}
	s.await(-1)
	return s
}

func (s *shardedService) start(i int) {
	cmd := exec.Command(ipProgram(), "netns", "exec", s.net.namespaces()[i], os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), memberVariable+"="+s.net.addr(i)+s.suffix), os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.Fatal(err)
	}
	s.members[i] = cmd
	s.readers.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			s.record(i, lines.Text())
		}
		_ = cmd.Wait() // a member reports its errors as output
	})
}

func (s *shardedService) signal(i int, sig syscall.Signal) {
	if cmd := s.members[i]; cmd != nil {
		_ = cmd.Process.Signal(sig) // await notices a member that is gone
	}
}

func (s *shardedService) stop() {
	for i := range s.members {
		s.signal(i, syscall.SIGKILL)
	}
	s.readers.Wait()
}

func (s *shardedService) record(member int, line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kind, token string
	var index int
	if _, err := fmt.Sscan(line, &kind, &index, &token); err != nil {
		s.Errorf("member %d: %s", member, line)
		return
	}
	s.counts[kind]++
	switch shard := &s.shards[index]; {
	case kind != "wrote":
	case token > shard.token:
		shard.token, shard.member, shard.writes = token, member, 1
		s.counts["ownerships"]++
	case token == shard.token && member != shard.member:
		s.Errorf("members %d and %d have the same token for shard %d", shard.member, member, index)
	case token == shard.token:
		shard.writes++
	}
}

func (s *shardedService) count(kind string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts[kind]
}

// await waits until all shards are being written, and the writers are exactly the members other than absent.
func (s *shardedService) await(absent int) {
	s.Helper()
	s.mu.Lock()
	for i := range s.shards {
		s.shards[i].writes = 0
	}
	s.mu.Unlock()
	want := slices.DeleteFunc([]int{0, 1, 2, 3, 4}, func(i int) bool { return i == absent })
	eventually(s.T, time.Minute, "every shard has an owner", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		var owners []int
		for i, shard := range s.shards {
			if owners = append(owners, shard.member); shard.writes < 2 {
				return fmt.Errorf("shard %d is not being written", i)
			}
		}
		if slices.Sort(owners); !slices.Equal(slices.Compact(owners), want) {
			return fmt.Errorf("the owners are not the members %v: %+v", want, s.shards)
		}
		return nil
	})
}

// serviceFaults are applied in order, each to a random member or its host.
var serviceFaults = []struct {
	name   string
	strike func(s *shardedService, i int)
}{
	{"a paused member", func(s *shardedService, i int) {
		s.signal(i, syscall.SIGSTOP)
		s.await(i)
		s.signal(i, syscall.SIGCONT)
	}},
	{"a paused host", func(s *shardedService, i int) {
		s.signal(i, syscall.SIGSTOP)
		s.ring[i].signal(syscall.SIGSTOP)
		s.await(i)
		s.ring[i].signal(syscall.SIGCONT)
		s.signal(i, syscall.SIGCONT)
	}},
	{"a partition", func(s *shardedService, i int) {
		s.net.cut(s.engagement, s.net.between([]int{i}, []int{0, 1, 2, 3, 4}), true)
		s.await(i)
		s.net.cut(s.engagement, s.net.all(), false)
	}},
	{"a killed host", func(s *shardedService, i int) {
		s.signal(i, syscall.SIGKILL)
		s.ring[i].kill()
		s.await(i)
		s.back(s.ring[i])
		s.start(i)
	}},
	{"a wrong clock during handovers", func(s *shardedService, i int) {
		server := s.any()
		server.suffer("clock 1h")
		s.signal(i, syscall.SIGTERM)
		s.await(i)
		server.suffer("clock -1h")
		s.start(i)
		s.await(-1)
		server.suffer()
	}},
	{"a rolling restart", func(s *shardedService, _ int) {
		for _, d := range s.ring {
			d.terminate(20 * time.Second)
			s.back(d)
		}
	}},
}

// staleWrites applies the faults until a write of a former owner is accepted, and returns the number of such writes
// since the first fault.
func (s *shardedService) staleWrites() int {
	time.Sleep(time.Second) // for the former owners from the start to give up
	before := s.count("stale")
	for _, fault := range serviceFaults {
		began := time.Now()
		fault.strike(s, s.rng.IntN(5))
		waitSettled(s.T, s.ring...)
		s.await(-1)
		if s.Logf("%s: %v", fault.name, time.Since(began).Round(time.Millisecond)); s.count("stale") > before {
			break
		}
	}
	s.stop()
	s.Logf("reports: %v", s.counts)
	return s.count("stale") - before
}

// The ring accepts no write of a shard's former owner, although half of the writers ignore every local check.
func TestServiceUnderFaults(t *testing.T) {
	fullTier(t)
	t.Parallel()
	s := startShardedService(t, "")
	if s.staleWrites(); s.count("stale") > 0 || s.count("refused") == 0 {
		t.Errorf("%d writes of former owners were accepted, and %d refused", s.count("stale"), s.count("refused"))
	}
}

// TestServiceUnderFaults would notice if the fence did not work.
func TestServiceUnderFaultsWithoutFence(t *testing.T) {
	fullTier(t)
	t.Parallel()
	if startShardedService(t, " unfenced").staleWrites() == 0 {
		t.Error("no stale write was detected")
	}
}
