package host

import (
	"cmp"
	"fmt"
	"math"
	"sync"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/store"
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
