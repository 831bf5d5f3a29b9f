package kv

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/ring"
)

// Config holds the settings of a server. All servers of a ring should use the same Replicas, WriteQuorum and
// ReadQuorum. Start from DefaultConfig.
type Config struct {
	// Successors is the length of each virtual node's successor list. The length must exceed the number of servers that
	// may fail at once. Papers on Chord call this number r.
	Successors int
	// Replicas is the replication factor N: the number of distinct servers that store each key.
	Replicas int
	// WriteQuorum is W, the number of replicas that must store a write before it is acknowledged. 0 means a majority.
	WriteQuorum int
	// ReadQuorum is R, the number of replicas that must respond to a read. 0 means a majority.
	ReadQuorum int

	// FingerCandidates is the number of nodes that a server compares when it fills one entry of the finger table. The
	// server picks the candidate with the lowest latency. It can find at most Successors + 1 candidates for an entry.
	//
	// If FingerCandidates is 0 or 1, latency is ignored. Each entry then points to the first node in the part of the
	// ring that the entry covers.
	//
	// Section V-F of the Chord paper calls this number s.
	FingerCandidates int
	// FingerBase sets the size of the finger table. A larger base gives more entries and fewer hops per lookup. With
	// base b, distances on the ring are written as base-b numbers, and the table has b-1 entries for each digit
	// position. FingerBase must be a power of two from 2 to ring.MaxFingerBase.
	FingerBase int

	// RoutingPeers is the capacity of the routing table, counted in servers. The table holds the virtual nodes of the
	// peers that this server learns about through gossip. The capacity is calculated on the assumption that every peer has
	// as many virtual nodes as this server. 0 disables the table, so lookups use only fingers and successor lists.
	RoutingPeers int

	// ForgetDead is how long a key range stays unavailable after losing its quorum. After that time, the range
	// continues with the surviving replicas, and data can be lost in two ways. Records that exist only on the missing
	// replicas are lost. In addition, the missing replicas may still be running on the other side of a network
	// partition, and any writes that they acknowledge there are lost.
	//
	// A range without any surviving replica starts empty, but only on a server that reaches most of its neighbors.
	//
	// If ForgetDead is 0, the range stays unavailable until a quorum is back or Process.Recover is called.
	ForgetDead time.Duration
	// PeerToPeer marks a ring whose servers come and go without an operator. ForgetDead then takes effect only on a
	// server that still reaches most of its neighbors, so that an isolated server does not give up on the rest of the
	// ring. Unlike "chordd --peer-to-peer", this field changes no other setting.
	PeerToPeer bool
	// WorkOffline marks a peer-to-peer ring whose peers serve their own copies while they have no quorum. The hosting
	// program does that, and not the Process. Because the keys stay usable, peers that have been away then never give up
	// on replicas that may have kept their quorum. It requires PeerToPeer and a positive ForgetDead.
	WorkOffline bool

	// Grace is the longest time to wait before replacing a replica that is down. The wait gives the replica a chance to
	// return with its data. The wait is shorter if there is little data to copy. If Grace is 0, the replica is replaced at
	// once.
	Grace time.Duration
	// FixedGrace makes the server wait for all of Grace, however little data it stores. Experiments use it as a fixed
	// repair delay.
	FixedGrace bool

	// TombstoneGrace is the minimum time that a tombstone is kept. It must exceed the longest time that a message can
	// be in flight or a write can be retried. With 0, tombstones are kept forever.
	//
	// The default is five minutes. With the default, the server also asks its replicas and ring neighbors how long they
	// keep tombstones, and adopts the longest of these periods. If a peer runs a release that cannot report its period,
	// the server assumes one hour (FormerTombstoneGrace) for that peer. If you set TombstoneGrace to anything but five
	// minutes, the server uses exactly the value that you set.
	TombstoneGrace time.Duration
	// FixedTombstoneGrace keeps the server from adopting a longer tombstone grace period from its peers. It matters
	// only if TombstoneGrace has its default value, because other values are always fixed.
	FixedTombstoneGrace bool

	MaxKeyBytes   int // largest key, at most LongestKey
	MaxValueBytes int // largest value, at most LongestValue

	// StabilizeInterval is the time between a virtual node's stabilization rounds.
	StabilizeInterval time.Duration
	// StabilizeQuiet is the longest time between stabilization rounds. As long as the ring does not change, the time
	// between rounds backs off from StabilizeInterval to StabilizeQuiet. A value below StabilizeInterval disables the
	// backoff.
	StabilizeQuiet time.Duration
	// FixFingersInterval is the time between refreshes of a virtual node's finger table. Each refresh is one step of the
	// Chord paper's fix_fingers procedure. After a pass over the whole table, the node waits ten times as long.
	// It skips most passes while the ring is stable and the routing table is complete.
	FixFingersInterval time.Duration
	// RepairInterval is the time between routine repairs, in which the replicas of a key range are compared. If the
	// range's bounds or replica set change, the next repair starts after SettleDelay instead.
	RepairInterval time.Duration
	// SweepInterval is the time between sweeps, in which the server searches its store for records that belong on other
	// servers. If the store is empty, the server waits four times SweepInterval.
	SweepInterval time.Duration
	// RepairArcs is the number of key ranges that a server repairs concurrently. With PeerToPeer, it limits only bulk
	// copies.
	RepairArcs int
	// RepairRate limits the bandwidth of bulk transfers, in bytes per second. It applies when a server repairs replicas,
	// moves records that belong on other servers, or leaves the ring. 0 disables the limit.
	RepairRate int
	// SettleDelay is how long a server waits before it repairs a key range whose bounds or replica set have changed. If
	// the range is under-replicated, the server waits only a tenth as long.
	SettleDelay time.Duration
	// HealInterval is the time between routine checks for a split ring. In a check, a virtual node looks up its own
	// successor, starting the lookup at a peer that the server has seen before. As long as the server's neighbors do
	// not change, the interval grows to at most 16 times HealInterval. A virtual node whose neighbors have changed runs
	// three checks, a tenth of HealInterval apart.
	HealInterval time.Duration
	// RingTimeout is the timeout for RPCs that a peer can answer by itself, without calling a third server. If such an
	// RPC times out, the server suspects that the peer has failed. A timeout of any other kind of RPC does not count as
	// a sign of failure.
	RingTimeout time.Duration
	// MinTimeout is the smallest safety margin in the adaptive RPC timeout. That timeout applies to the same RPCs as
	// RingTimeout.
	//
	// The first attempt of such an RPC times out after the peer's mean round-trip time plus a safety margin. The margin
	// is four times the mean deviation of the round-trip time, but at least MinTimeout. If MinTimeout equals
	// RingTimeout, the first attempt uses up the whole RingTimeout, so the RPC is not retried.
	MinTimeout time.Duration
	// ReplicaTimeout is the deadline of an RPC that reads or writes records on a replica.
	ReplicaTimeout time.Duration
	// HedgeDelay is the smallest safety margin for hedged reads. When a replica is slow to respond, a read is hedged,
	// which means that it is also sent to another replica. This happens after the mean round-trip time plus a safety
	// margin. The margin is three times the mean deviation of the round-trip time, but at least HedgeDelay.
	HedgeDelay time.Duration
	// SuspectTime is how long a server suspects that a peer is down after the peer has failed to respond. During that
	// time, the server tries all other peers before the suspected peer.
	SuspectTime time.Duration
	// MaxHops is the number of RPCs after which a lookup gives up.
	MaxHops int
	// MaxAttempts limits the number of times that a server retries a join, a forwarded operation, or a write that failed
	// with ErrSuperseded. A forwarded operation gets four times as many retries, with shorter pauses between them.
	MaxAttempts int
	// BatchRecords is the maximum number of records in one message of a bulk transfer.
	BatchRecords int
	// BatchBytes is the size limit of one message of a bulk transfer. The limit is soft: a message may exceed it by one
	// record.
	//
	// If the receiver lacks most records and stores them quickly, messages grow beyond BatchRecords and BatchBytes.
	BatchBytes int
	// MaxClockAhead is the tolerated clock skew. A server rejects a version if the version's timestamp is further in
	// the future than this duration.
	MaxClockAhead time.Duration

	// PlainMaintenance restricts ring maintenance to the periodic procedures of the Chord paper. It is meant for
	// simulations. A node does not stabilize early when it notices a failure, does not tell its predecessor about
	// changes, does not pause between passes over its fingers, and does not search for other parts of a split ring.
	// StabilizeQuiet still applies.
	PlainMaintenance bool
	// PlainLookups makes lookups work as in the Chord paper. It is meant for simulations. A lookup travels to the node
	// just before the identifier and returns that node's successor without contacting it, so the result can be a failed
	// node, and its view has no successor list. FingerCandidates must not exceed 1.
	PlainLookups bool

	PinTime       time.Duration // Deprecated: ignored
	ServeMinority bool          // Deprecated: ignored, because a majority of a key's replicas decides who may write
	CatchUp       int           // Deprecated: ignored, because the previous owners keep serving while a joining server copies its data
}

const (
	// LongestKey is the highest value to which Config.MaxKeyBytes can be set. If a message from a peer contains a longer
	// key, the server rejects the message.
	LongestKey = 64 << 10
	// LongestValue is the highest value to which Config.MaxValueBytes can be set. To store larger values, use package
	// rpc/chunk, which splits them into blocks. A client accepts messages of up to twice LongestValue bytes.
	LongestValue = 32 << 20
)

const (
	defaultTombstoneGrace = 5 * time.Minute
	// FormerTombstoneGrace is how long older releases keep tombstones by default. Those releases do not report their
	// setting to other servers, so a server assumes this value for a peer that runs an older release. See
	// Config.TombstoneGrace.
	FormerTombstoneGrace = time.Hour
)

// DefaultConfig returns the settings for a production server.
func DefaultConfig() Config {
	return Config{
		Successors: 16, Replicas: 3, FingerCandidates: 16, FingerBase: 2, RoutingPeers: 4096, TombstoneGrace: defaultTombstoneGrace,
		MaxKeyBytes: 1 << 10, MaxValueBytes: 1 << 20,
		StabilizeInterval: time.Second, StabilizeQuiet: 30 * time.Second, FixFingersInterval: time.Second,
		RepairInterval: time.Minute, RepairArcs: 2, SweepInterval: 4 * time.Second, SettleDelay: 500 * time.Millisecond, HealInterval: 10 * time.Second,
		RingTimeout: time.Second, MinTimeout: 100 * time.Millisecond, ReplicaTimeout: 2 * time.Second,
		HedgeDelay: 10 * time.Millisecond, SuspectTime: 2 * time.Second,
		MaxHops: 64, MaxAttempts: 8, BatchRecords: 512, BatchBytes: 256 << 10,
		MaxClockAhead: 500 * time.Millisecond, Grace: 2 * time.Minute,
	}
}

// Quorums returns the write and read quorums that are in effect. These are WriteQuorum and ReadQuorum, with 0 replaced
// by a majority of Replicas.
func (c *Config) Quorums() (write, read int) {
	most := c.Replicas/2 + 1
	return cmp.Or(c.WriteQuorum, most), cmp.Or(c.ReadQuorum, most)
}

// AdaptsTombstoneGrace reports whether the server adopts a longer tombstone grace period from its peers. It does so if
// TombstoneGrace has its default value and FixedTombstoneGrace is false.
func (c *Config) AdaptsTombstoneGrace() bool {
	return c.TombstoneGrace == defaultTombstoneGrace && !c.FixedTombstoneGrace
}

// Validate returns an error that lists every invalid setting, or nil if all are valid.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Successors < 1 {
		bad("successors must be at least 1, but is %d", c.Successors)
	}
	if c.Replicas < 1 {
		bad("replicas must be at least 1, but is %d", c.Replicas)
	}
	if c.Successors < c.Replicas-1 {
		bad("successors must be at least %d (one less than the number of replicas, which are chosen from the successor list), but is %d", c.Replicas-1, c.Successors)
	}
	if c.WriteQuorum < 0 || c.WriteQuorum > c.Replicas {
		bad("write-quorum must be between 1 and the number of replicas (%d), but is %d", c.Replicas, c.WriteQuorum)
	}
	if c.ReadQuorum < 0 || c.ReadQuorum > c.Replicas {
		bad("read-quorum must be between 1 and the number of replicas (%d), but is %d", c.Replicas, c.ReadQuorum)
	}
	if c.FingerCandidates < 0 {
		bad("finger-candidates must not be negative, but is %d", c.FingerCandidates)
	}
	if b := c.FingerBase; b < 2 || b > ring.MaxFingerBase || b&(b-1) != 0 {
		bad("finger-base must be a power of two from 2 to %d, but is %d", ring.MaxFingerBase, b)
	}
	if c.PlainLookups && c.FingerCandidates > 1 {
		bad("finger-candidates must be at most 1 if plain-lookups is set, but is %d", c.FingerCandidates)
	}
	if c.RoutingPeers < 0 {
		bad("routing-peers must not be negative, but is %d", c.RoutingPeers)
	}
	if c.Grace < 0 {
		bad("grace must not be negative, but is %v", c.Grace)
	}
	if c.WorkOffline && (!c.PeerToPeer || c.ForgetDead == 0) {
		bad("work-offline requires peer-to-peer, and a forget-dead other than 0")
	}
	if c.ForgetDead < 0 {
		bad("forget-dead must not be negative, but is %v", c.ForgetDead)
	}
	if c.TombstoneGrace < 0 {
		bad("tombstone-grace must not be negative, but is %v", c.TombstoneGrace)
	}
	if c.StabilizeQuiet < 0 {
		bad("stabilize quiet must not be negative, but is %v", c.StabilizeQuiet)
	}
	if c.RepairRate < 0 {
		bad("repair-rate must not be negative, but is %d", c.RepairRate)
	}
	if c.MaxKeyBytes < 1 || c.MaxKeyBytes > LongestKey {
		bad("max-key-bytes must be between 1 and %d, but is %d", LongestKey, c.MaxKeyBytes)
	}
	if c.MaxValueBytes < 0 || c.MaxValueBytes > LongestValue {
		bad("max-value-bytes must be between 0 and %d, but is %d", LongestValue, c.MaxValueBytes)
	}
	for _, d := range []struct {
		name string
		d    time.Duration
	}{
		{"stabilize-interval", c.StabilizeInterval},
		{"fix-fingers-interval", c.FixFingersInterval},
		{"repair interval", c.RepairInterval},
		{"sweep interval", c.SweepInterval},
		{"settle delay", c.SettleDelay},
		{"heal interval", c.HealInterval},
		{"ring timeout", c.RingTimeout},
		{"min timeout", c.MinTimeout},
		{"replica timeout", c.ReplicaTimeout},
		{"hedge delay", c.HedgeDelay},
		{"suspect time", c.SuspectTime},
		{"max clock ahead", c.MaxClockAhead},
	} {
		if d.d <= 0 {
			bad("%s must be positive, but is %v", d.name, d.d)
		}
	}
	for _, n := range []struct {
		name string
		n    int
	}{
		{"repair arcs", c.RepairArcs},
		{"max hops", c.MaxHops},
		{"max attempts", c.MaxAttempts},
		{"batch records", c.BatchRecords},
		{"batch bytes", c.BatchBytes},
	} {
		if n.n < 1 {
			bad("%s must be at least 1, but is %d", n.name, n.n)
		}
	}
	return errors.Join(errs...)
}
