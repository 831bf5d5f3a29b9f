package host

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/bits"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/procfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/gossip"
)

// budget divides a server's memory and open files. Everything that grows with clients or records has a share, so the
// total fits however many clients there are and whatever they do. Each share is capped where more would not help.
type budget struct {
	// In bytes. What an operation stores takes some five times its length for a moment: it is received, decoded, and
	// copied for the log and the memtable, and the garbage is collected later.

	cache     int // what was read from disk: --cache-bytes, unless that is set
	memTable  int // what is not in a table yet, up to five times
	load      int // operations of Chord's clients under way
	unread    int // unread replies to those, and again to servers; a quarter more each for large programs and their replies
	frontends int // limit for each of: Redis and memcached commands in flight, and their backlog of unread replies
	reads     int // values, pages, scripts and large replies of Redis and memcached clients; see also door.Memory
	value     int // the largest new value, before rounding; see Config.limits

	// Open files. Other processes, operators and gossip have a quarter, which nobody else can take.

	tables int // of the store
	conns  int // of the clients of all ports together
}

const (
	// ownFiles are the listeners, logs, and tables that are being written.
	ownFiles = 64
	// ownMemory is the part of a small server's memory that is not available for connections and large values.
	ownMemory = 128 << 20
	// minConns is how many clients may come in however few files there are.
	minConns = 24
	// memoryPerConn is about three times the memory of an idle connection.
	memoryPerConn = 32 << 10
	// maxRPCClients limits the clients of the ring's own port, whose connections need much more memory.
	maxRPCClients = 10_000
)

// newBudget divides so many bytes and files. 0 bytes stand for as many as anybody needs.
func newBudget(memory int64, files int) budget {
	maxCache := min(store.MaxCacheBytes, math.MaxInt/8) // a 32-bit program lacks the addresses for more
	if memory == 0 {
		maxCache = 96 << 20
	}
	memory = cmp.Or(memory, math.MaxInt64)
	share := func(part, least, most int64) int { return int(min(max(memory/part, least), most)) }
	b := budget{
		cache:     share(16, 1<<20, maxCache),
		memTable:  share(64, 1<<20, 32<<20),
		load:      share(32, 4<<20, 1<<30),
		unread:    share(20, 8<<20, 256<<20),
		frontends: share(64, 4<<20, 256<<20),
		reads:     share(4, 16<<20, 2<<30-1),
		value:     int(min(max((memory-ownMemory)/56, 1<<20), 16<<20)), // a busy server holds about 45 copies
		tables:    min(max(files/4, 64), 1000),
	}
	clients := files - ownFiles - files/4 - b.tables
	affordable := int(min(max((memory-ownMemory)/memoryPerConn, 2048), 100_000))
	b.conns = min(max(clients, minConns), affordable)
	return b
}

// shared is the budget of a process that is one of so many in this program.
func shared(processes int) budget {
	processes = max(processes, 1)
	return newBudget(Memory()/int64(processes), platform.MaxOpenFiles()/processes)
}

// fewFiles is how many open files are less than usual.
const fewFiles = 1024

// beyondBudget returns what somebody has set that may be more than there is, and limits that are low.
func (c Config) beyondBudget() (problems []string) {
	const mib = 1 << 20
	if files := platform.MaxOpenFiles(); files < fewFiles {
		problems = append(problems, fmt.Sprintf("the open file limit is %d, which allows few clients; raise it to at least %d (ulimit -n)", files, fewFiles))
	}
	memory := Memory()
	if memory == 0 {
		return problems
	}
	if set, there := userLimit(), machineMemory(); set != math.MaxInt64 && set > there {
		problems = append(problems, fmt.Sprintf("GOMEMLIMIT is %d MiB, but only %d MiB are available; the server may be killed for running out of memory", set/mib, there/mib))
	}
	if size := int64(c.CacheBytes); c.Store == StorePebble && size > memory/4 {
		problems = append(problems, fmt.Sprintf("--cache-bytes is %d MiB, more than a quarter of the available %d MiB; the server may be killed for running out of memory", size/mib, memory/mib))
	}
	if size := int64(c.MaxMemory); c.Store == StoreMemory && size > memory/2 {
		problems = append(problems, fmt.Sprintf("--max-memory is %d MiB, more than half of the available %d MiB; the server may be killed for running out of memory", size/mib, memory/mib))
	}
	return problems
}

// defaultCapacity is shared by all in-memory servers in this program that have no explicit limit. It is 40% of the
// available memory, because the garbage collector needs as much again and replicated writes may exceed the limit.
var defaultCapacity = sync.OnceValue(func() *store.Capacity {
	return store.NewCapacity(cmp.Or(Memory(), math.MaxInt64) / 5 * 2)
})

// capacity returns the memory limit for the records of a server, or of several servers that share it.
func (c Config) capacity() *store.Capacity {
	if c.MaxMemory > 0 {
		return store.NewCapacity(int64(c.MaxMemory))
	}
	return defaultCapacity()
}

// Memory returns the bytes of memory available to this program: the smallest of physical memory, the cgroup limits,
// GOMEMLIMIT and the limit of a 32-bit program. It returns 0 if none of them is known.
func Memory() int64 {
	if set := userLimit(); set != math.MaxInt64 {
		return min(set, cmp.Or(machineMemory(), math.MaxInt64))
	}
	return machineMemory()
}

// userLimit is GOMEMLIMIT, or what the program has set before its first process.
var userLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

var machineMemory = sync.OnceValue(func() int64 {
	least := uint64(platform.MaxMemory())
	for _, limit := range []memlimit.Provider{memlimit.FromSystem, memlimit.FromCgroup, cgroupMemoryHigh} {
		if bytes, err := limit(); err == nil {
			least = min(least, bytes)
		}
	}
	if least == math.MaxInt64 {
		return 0
	}
	return int64(least)
})

// cgroupMemoryHigh returns the lowest memory.high that applies to this process, or math.MaxInt64 if there is none.
// systemd's MemoryHigh= sets this cgroup v2 limit, above which the kernel throttles the process. Package memlimit only
// reads memory.max.
func cgroupMemoryHigh() (uint64, error) {
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return 0, err
	}
	mounts, err := procfs.GetMounts()
	if err != nil {
		return 0, err
	}
	return memoryHigh(string(cgroups), mounts), nil
}

// memoryHigh returns the lowest memory.high of a process's cgroup and its visible ancestors. cgroups is the content of
// /proc/PID/cgroup.
func memoryHigh(cgroups string, mounts []*procfs.MountInfo) uint64 {
	lowest := uint64(math.MaxInt64)
	for line := range strings.Lines(cgroups) {
		group, v2 := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !v2 {
			continue
		}
		for _, m := range mounts {
			dir, err := filepath.Rel(m.Root, group) // a container may mount only its own subtree
			if m.FSType != "cgroup2" || err != nil || !filepath.IsLocal(dir) {
				continue
			}
			for ; ; dir = filepath.Dir(dir) {
				text, _ := os.ReadFile(filepath.Join(m.MountPoint, dir, "memory.high")) // missing or "max": no limit
				if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
					lowest = min(lowest, limit)
				}
				if dir == "." {
					break
				}
			}
		}
	}
	return lowest
}

const (
	memoryInterval = 500 * time.Millisecond
	// ampleInterval applies while a quarter of the memory, and at least ampleKiB, is available.
	ampleInterval, ampleKiB = 2 * time.Second, 4 << 20
	// memoryReserve is the part of the machine's memory below which there is hardly any left.
	memoryReserve = 16
	// freeMemoryInterval is the time between attempts to return free heap memory to a machine that is short of it.
	freeMemoryInterval = 10 * time.Second
)

// watchMemory has writes refused while the machine is short of memory, until ctx ends: other programs take some too,
// and several processes that each have their share may have more than there is. Where nothing tells, nothing is
// refused.
func watchMemory(ctx context.Context, capacity *store.Capacity, log zerolog.Logger) {
	machine, err := procfs.NewDefaultFS()
	if err != nil || capacity == nil {
		return
	}
	var lastFreed time.Time
	for pause := memoryInterval; pace.Sleep(ctx, pause) == nil; {
		info, err := machine.Meminfo()
		if err != nil {
			return
		}
		pause = memoryInterval
		if info.MemTotal != nil && info.MemAvailable != nil && *info.MemAvailable > max(*info.MemTotal/4, ampleKiB) {
			pause = ampleInterval
		}
		short := isShort(info)
		if capacity.SetShort(short) {
			message := "the machine has enough available memory again; accepting writes"
			if short {
				message = "the machine is nearly out of memory; rejecting writes"
			}
			log.Warn().Bool("short", short).Msg(message)
		}
		if short && time.Since(lastFreed) > freeMemoryInterval {
			debug.FreeOSMemory()
			lastFreed = time.Now()
		}
	}
}

func isShort(info procfs.Meminfo) bool {
	return info.MemTotal != nil && info.MemAvailable != nil && *info.MemAvailable < *info.MemTotal/memoryReserve
}

// limits returns the size limits of a server. A default applies only once the ring uses data format 9, and only as far
// as the server's memory allows. Any other setting always applies.
func (c Config) limits(b budget) dataformat.Limits {
	set := dataformat.Sizes{Key: c.MaxKeyBytes, Value: c.MaxValueBytes}
	l := dataformat.Limits{Format8: set, Format9: set, Affordable: set.Value}
	if !c.FixedKeyLimit && set.Key == dataformat.KeyBytes9 {
		l.Format8.Key = dataformat.KeyBytes8
	}
	if !c.FixedValueLimit && set.Value == dataformat.ValueBytes9 {
		// A power of two gives servers with about the same memory the same limit.
		l.Format8.Value, l.Affordable = dataformat.ValueBytes8, 1<<(bits.Len(uint(b.value))-1)
	}
	return l
}

// doorMemory returns the budgets of the Redis and memcached clients. They count actual bytes, and exceed their shares of
// the memory only as far as a single value of the largest size needs.
func (p *process) doorMemory() *door.Memory {
	const (
		slack        = 1 << 20 // for the rest of the value's command or message
		bufferCopies = 2       // a subscriber may fill half of the budget for unread replies
		readCopies   = 6       // one client may use 5/8 of the budget, and a command needs up to three copies
	)
	reads := p.budget.reads
	if p.cfg.Store == StoreMemory { // the records take 40% of the memory
		reads /= 2
	}
	value := p.upgrade.Limits().Affordable
	return door.NewMemoryWithReads(int64(max(p.budget.frontends, bufferCopies*value+slack)), int64(max(reads, 16<<20, readCopies*value)))
}

// refusalAge is how long a server reports that it has refused a client.
const refusalAge = time.Minute

// connectionLimit limits the connections of the clients of all ports together.
type connectionLimit struct {
	*connlimit.Budget
	refused  atomic.Uint64 // clients, because of any limit on connections
	log      zerolog.Logger
	throttle telemetry.Throttle
}

func newConnectionLimit(conns int, log zerolog.Logger) *connectionLimit {
	c := &connectionLimit{log: log}
	c.Budget = connlimit.New(conns, c.reportRefusal)
	return c
}

func (c *connectionLimit) reportRefusal() {
	c.refused.Add(1)
	c.throttle.Do("connections", func() {
		open, _ := c.Usage()
		c.log.Warn().Int("connections", open).Int("limit", c.Limit()).
			Msg("refusing clients because there are too many connections; run chord doctor")
	})
}

func (c *connectionLimit) status() *chordv1.ConnectionStatus {
	open, lastRefusal := c.Usage()
	return &chordv1.ConnectionStatus{
		Open: uint32(open), Limit: uint32(c.Limit()), Refusing: time.Since(lastRefusal) < refusalAge,
	}
}

func (c *connectionLimit) metric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "chord_refused_clients_total",
		Help: "Clients refused on any port because the server, or the name of their token, had too many connections.",
	}, func() float64 { return float64(c.refused.Load()) })
}

// longestRoundTrip returns the round-trip time to the farthest server.
func (p *process) longestRoundTrip() (longest time.Duration) {
	var successors []ring.Ref
	for _, n := range p.core.Nodes() {
		view, _ := p.core.Neighbors(n.ID) // empty until the node has joined
		successors = append(successors, view.Succs...)
	}
	for _, addr := range probablyUp(p.gossiper.alive(), successors, p.core.Known()) {
		longest = max(longest, p.core.RoundTrip(addr))
	}
	return longest
}

// probablyUp prefers gossip's list to the known addresses, because the round-trip time of a server that is down consists
// of timeouts. Guests take no part in gossip, but a guest that is down leaves the successor lists.
func probablyUp(alive []gossip.Member, successors []ring.Ref, known []string) (addrs []string) {
	if len(alive) == 0 {
		return known
	}
	for _, m := range alive {
		addrs = append(addrs, m.Addr)
	}
	for _, s := range successors {
		if network.IsGuest(s.Addr) {
			addrs = append(addrs, s.Addr)
		}
	}
	return addrs
}

func overloadMetrics(admission *load.Admission) []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_overloaded_seconds_total",
			Help: "Seconds in which requests had to wait because the server was overloaded.",
		}, func() float64 { return float64(admission.Stats().Seconds) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_overload_refusals_total",
			Help: "Requests refused because the server was overloaded.",
		}, func() float64 { return float64(admission.Stats().Refused) }),
	}
}
