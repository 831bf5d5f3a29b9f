package sim

import (
	"encoding/binary"
	"errors"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// Host is one simulated machine. It has an address, a clock and a disk, and runs at most one server at a time.
type Host struct {
	w       *World
	process *node.Process // nil unless state is running
	tasks   *task         // of the process, linked
	mem     *store.Memory // what the process stored; nil if it never did
	traits  *traits       // what makes the host different from others; nil if nothing does
	routes  *routes       // of the process; nil while all its peers respond
	addr    string
	rand    Rand
	id      [16]byte // of the process

	sendQueues *sendQueues // of the process; a pointer keeps Host comparable, as it was released

	traffic Traffic // while a server runs, the current time must be added to Up

	seat        seat
	number      int32
	incarnation uint32 // how often a process was started, whoever it was
	generation  uint32 // how often Replace gave it another identity
	state       machineState
	paused      bool
	founder     bool // World.Bootstrap has started the process
	positioned  bool // runner.position has seen the present identity
}

type machineState uint8

const (
	exited  machineState = iota // the machine is up and refuses calls
	running                     // a process runs, or is paused
	down                        // nothing answers
)

// traits is what few hosts have, or none unless the options say so.
type traits struct {
	offset time.Duration // of the clock at the time since
	since  time.Duration
	drift  float64

	slow      float64       // what latencies are multiplied with
	slowDisk  float64       // what Options.SyncLatency is multiplied with
	fullDisk  bool          // only deletes, and what others have decided, have room
	bandwidth int           // bytes per second; 0: unlimited, -1: as in the options
	lineFree  time.Duration // when everything sent so far has left the host
	syncWaits []*syncWait   // the tasks that wait for the disk, oldest first

	corruption corruption

	archive  *setaside.Archive  // of a peer; a part of the disk
	replayer *setaside.Replayer // of the latest process
	offline  *setaside.Offline  // of the latest process
	waiting  [2]*store.Memory   // the archive's latest stores for pending records and offline writes, or nil
	departed bool               // the server has left for good
	partners forced.Partners    // a part of the disk

	shown map[string]node.Version // by key, the newest version that the ring has shown to offline

	held    []event   // while the process is paused
	visits  []*visit  // of the harness
	seeds   []string  // addresses given to the last Join
	expect  int       // processes that start a ring together, as the last Found says
	known   []string  // addresses that the disk remembers
	named   []string  // seeds and known, sorted; nil if one of them has changed
	tail    []undo    // what a crash takes back
	wasPart bool      // the disk says that the process belongs to the cluster
	clock   time.Time // up to which it says that versions may have been given
	earlier uint32    // incarnations of those that Replace has ended

	assembly  *node.Assembly // of a process that has waited for others to start a ring
	remembers bool           // the process keeps what the disk knows of others up to date itself
}

// ErrEnded means that a task did not finish because its server stopped: the server was killed, it crashed, or it left
// the ring.
var ErrEnded = errors.New("sim: the server has stopped")

// addrOf returns the address of the host with a number.
func addrOf(number int) string { return "n" + strconv.Itoa(number) }

// numberOf is the inverse of addrOf. A call costs nothing that a map would.
func numberOf(addr string) (number int32, ok bool) {
	if len(addr) < 2 || len(addr) > 10 || addr[0] != 'n' {
		return 0, false
	}
	for i := 1; i < len(addr); i++ {
		digit := addr[i] - '0'
		if digit > 9 {
			return 0, false
		}
		number = 10*number + int32(digit)
	}
	return number, true
}

// init makes a host of zeroed memory.
func (h *Host) init(w *World, number int, addr string) {
	h.w, h.number, h.addr = w, int32(number), addr
	h.rand = stream(w.options.Seed, "node", int64(number))
	h.seat.group = int32(1 + number%max(1, w.options.Zones))
	h.draw()
	h.sendQueues = new(sendQueues)
}

// draw gives the host an identity.
func (h *Host) draw() {
	h.positioned = false
	if given := h.w.options.Servers; int(h.number) < len(given) && h.generation == 0 {
		h.id = given[h.number].ID
		return
	}
	r := stream(h.w.options.Seed, "identity", int64(h.number)|int64(h.generation)<<32)
	binary.BigEndian.PutUint64(h.id[:8], r.Uint64())
	binary.BigEndian.PutUint64(h.id[8:], r.Uint64())
}

func (h *Host) trait() *traits {
	if h.traits == nil {
		h.traits = &traits{slow: 1, slowDisk: 1, bandwidth: -1}
	}
	return h.traits
}

// Number returns the host's index in its world, starting at 0.
func (h *Host) Number() int { return int(h.number) }

// Addr returns the address of the host's server: "n" followed by the host's number.
func (h *Host) Addr() string { return h.addr }

// Identity returns the identity of the host's current or most recent server.
func (h *Host) Identity() node.Identity {
	id := node.Identity{Process: h.id, VNodes: h.w.options.VNodes, Incarnation: uint64(h.incarnation)}
	if h.traits != nil {
		id.Incarnation -= uint64(h.traits.earlier)
	}
	if given := h.w.options.Servers; int(h.number) < len(given) {
		id.VNodes, id.Zone = given[h.number].VNodes, given[h.number].Zone
	} else if h.w.options.Zones > 0 {
		id.Zone = ring.Zone(h.seat.group)
	}
	return id
}

// Process returns the server that runs on the host, or nil. Call the server's blocking methods (Do, Lookup, Join,
// Leave) only from a function that you pass to [Host.Go] or [Host.Call].
func (h *Host) Process() *node.Process { return h.process }

// Running reports whether a server runs on the host. A paused server counts as running.
func (h *Host) Running() bool { return h.state == running }

// Ready reports whether the host's server is running and has joined a ring.
func (h *Host) Ready() bool { return h.process != nil && h.process.Ready() }

// Store returns the host's store for inspection. Only the server should write to it.
func (h *Host) Store() node.Store { return disk{h} }

// Now returns the time on the host's wall clock.
func (h *Host) Now() time.Time {
	now := h.w.now
	if t := h.traits; t != nil {
		now += t.offset + time.Duration(t.drift*float64(h.w.now-t.since))
	}
	return epoch.Add(now)
}

// truly converts a duration on the host's clock to virtual time. A positive duration stays positive. Otherwise, code
// that waits for the last nanosecond before a deadline would wait again and again without time passing.
func (h *Host) truly(d time.Duration) time.Duration {
	if h.traits == nil || h.traits.drift == 0 || d <= 0 {
		return d
	}
	return max(time.Duration(float64(d)/(1+h.traits.drift)), 1)
}

// SetClock sets the host's clock to the true time plus offset. The second argument is the drift, which is the rate at
// which the clock gains time after the call: with a drift of 0.01, the clock gains one second every 100 seconds. The
// drift must be greater than -1. The drift also affects timers that are set after the call.
func (h *Host) SetClock(offset time.Duration, drift float64) {
	t := h.trait()
	t.offset, t.since, t.drift = offset, h.w.now, drift
}

// SetSlow multiplies the latency of every message to or from the host by factor, which must be at least 1.
func (h *Host) SetSlow(factor float64) { h.trait().slow = factor }

func (h *Host) slowness() float64 {
	if h.traits == nil {
		return 1
	}
	return h.traits.slow
}

// SetSlowDisk multiplies the host's sync latency by factor, which must be at least 1.
func (h *Host) SetSlowDisk(factor float64) { h.trait().slowDisk = factor }

// SetFullDisk sets whether the host's disk is full. A full disk rejects new writes. It still accepts deletes, and
// copies of writes that are already committed on other servers.
func (h *Host) SetFullDisk(full bool) { h.trait().fullDisk = full }

// syncLatency returns how long a synced write takes now.
func (h *Host) syncLatency() time.Duration {
	if h.traits == nil || h.traits.slowDisk == 1 {
		return h.w.options.SyncLatency
	}
	return time.Duration(float64(h.w.options.SyncLatency) * h.traits.slowDisk)
}

// SetBandwidth limits the bytes per second that the host can send. Excess messages are queued. 0 disables the limit.
func (h *Host) SetBandwidth(bytesPerSecond int) { h.trait().bandwidth = bytesPerSecond }

// sends returns when a message that is sent now has left the host.
func (h *Host) sends(size int) time.Duration {
	if h.traits == nil && h.w.options.Bandwidth == 0 {
		return h.w.now
	}
	t := h.trait()
	bandwidth := t.bandwidth
	if bandwidth < 0 {
		bandwidth = h.w.options.Bandwidth
	}
	if bandwidth == 0 {
		return h.w.now
	}
	t.lineFree = max(t.lineFree, h.w.now) + time.Duration(float64(size)/float64(bandwidth)*float64(time.Second))
	return t.lineFree
}
