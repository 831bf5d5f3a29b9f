package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/text/unicode/norm"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/gossip"
)

// Config holds the settings of a server. Errors and logs refer to each setting by its chordd flag.
type Config struct {
	Listen    string   // HOST:PORT for nodes and clients; port 0 takes any that is free
	Advertise string   // HOST:PORT under which the others reach it; empty: the listen address
	Join      []string // HOST:PORT of members, or sources of those
	Bootstrap int      // processes that a new ring waits for; 0: does not bootstrap with others
	Placement string   // of the keys of a ring that this process starts: slot or sha256

	ChosenListen bool // the program has chosen Listen, not the user; see address.Settings.Roams

	Gossip           string // HOST:PORT; empty: the listen address with the next port; "off": none
	GossipAdvertise  string // HOST:PORT under which the others reach it; empty: derived from Advertise and Gossip
	GossipPace       time.Duration
	RoutingPeers     int
	FingerBase       int
	FingerCandidates int
	Zone             string
	Minority         string        // serve or refuse, which makes no difference any more
	ForgetDead       time.Duration // after which keys are opened without most of those that keep them; 0: never
	Grace            time.Duration // how long copies are not made again when a process has gone
	CatchUp          int           // records that the process may lack when it joins
	TombstoneGrace   time.Duration // how long a delete is remembered at least

	FixedTombstoneGrace bool // TombstoneGrace was set explicitly; see node.Config
	PeerToPeer          bool // see node.Config; PeerToPeerConfig has the settings that go with it
	WorkOffline         bool // see node.Config

	StabilizeInterval, FixFingersInterval time.Duration // see node.Config

	HoldDataFormat int // the format that the ring keeps until an operator switches it; 0 disables the hold

	Data       string // directory
	Store      string // pebble or memory
	Sync       string // always, interval or never
	CacheBytes int    // of what was read from disk
	MaxMemory  int    // bytes that records take with StoreMemory; 0: a share of what there is

	Replicas      int
	WriteQuorum   int // 0: more than half of Replicas
	ReadQuorum    int // the same
	Successors    int
	RepairEvery   time.Duration // between two comparisons of an arc with its replicas
	RepairRate    int           // bytes per second; 0: as fast as it goes
	ScrubEvery    time.Duration // 0: never
	VNodes        int
	MaxKeyBytes   int
	MaxValueBytes int

	FixedKeyLimit, FixedValueLimit bool // the limit was set explicitly, so it applies in every data format; see Config.limits

	Resp          string // HOST:PORT for clients of Redis; empty or "off": none
	RespCluster   string // HOST:PORT for those of Redis Cluster, which Resp sends there; empty or "off": none
	RespSingle    string // HOST:PORT that offers the single-shard databases as a stand-alone Redis; empty or "off": none
	RespAdvertise string // HOST or HOST:PORT under which these find it; empty: derived from Advertise and RespCluster
	Memcached     string // HOST:PORT for clients of memcached; empty or "off": none
	AllowFlush    bool   // those may delete all keys at once

	RespReplica        string   // HOST:PORT that Sentinels list as a replica; empty or "off": none
	RespAdvertisePorts []string // see frontend.ParsePortMap
	RespSentinel       string   // HOST:PORT for clients of Redis Sentinel; empty or "off": none
	RespSentinelNames  []string // see sentinel.ParseNames

	RespPasswordFile string // holds a password that Redis clients may use without TLS; empty: none

	MemcachedDB int      // the database that memcached clients use
	Evict       []string // the bounded databases; joined with commas, the input of evict.Parse

	RespTimeout, MemcachedTimeout time.Duration // of a command

	Admin       string   // HOST:PORT for operators; empty or "off": none
	AdminNames  []string // by which browsers may reach it, besides addresses and localhost
	Insecure    bool     // in plaintext, also where other machines reach it
	TLS         string   // TLSAuto or TLSOn; empty: the first
	TLSNames    []string // further host names and IP addresses for the certificate
	SecretFile  string   // the secrets of the ring, one a line
	Token       string   // lets the process into an encrypted ring that it is not part of yet
	LeaveOnStop bool
	StayOnStop  bool // --leave-on-stop=false was set explicitly, so not even an in-memory server hands off its data
	StopTimeout time.Duration
}

const (
	StorePebble = "pebble"
	StoreMemory = "memory"

	MinorityRefuse = "refuse"
	MinorityServe  = "serve"

	maxVNodes = 1024
	// minMaxMemory is less than anybody means: who gives less counts in mebibytes.
	minMaxMemory = 1 << 20
	// Off in place of an address means none.
	Off = "off"

	// gossipPortOffset is from a process's listen port to its gossip port.
	gossipPortOffset = 1
	// minGossipPace and maxGossipPace bound Config.GossipPace: more often costs more than the rest of an idle process, and
	// a dead one that is known after minutes is no news.
	minGossipPace = 100 * time.Millisecond
	maxGossipPace = time.Minute
)

// DefaultConfig returns the settings of a process that is told nothing.
func DefaultConfig() Config { return configFor(defaults.Node()) }

// PeerToPeerConfig returns the default settings of a server with --peer-to-peer.
func PeerToPeerConfig() Config {
	c := configFor(defaults.PeerToPeer(defaults.Node()))
	c.LeaveOnStop = true
	return c
}

// configFor returns the default settings with the protocol parameters of n.
func configFor(n node.Config) Config {
	p := store.DefaultPebbleOptions()
	return Config{
		Listen: fmt.Sprintf("127.0.0.1:%d", address.DefaultPort), Data: "./chord-data", Store: StorePebble, Sync: "always", Placement: defaults.Placement.String(),
		Replicas: n.Replicas, WriteQuorum: n.WriteQuorum, ReadQuorum: n.ReadQuorum, Successors: n.Successors, VNodes: defaults.VNodes, GossipPace: defaults.GossipPace, RoutingPeers: n.RoutingPeers,
		FingerBase: n.FingerBase, FingerCandidates: n.FingerCandidates, PeerToPeer: n.PeerToPeer,
		StabilizeInterval: n.StabilizeInterval, FixFingersInterval: n.FixFingersInterval,
		Minority: MinorityRefuse, ForgetDead: n.ForgetDead, Grace: n.Grace, CatchUp: n.CatchUp, TombstoneGrace: n.TombstoneGrace,
		MaxKeyBytes: dataformat.KeyBytes9, MaxValueBytes: dataformat.ValueBytes9,
		RepairEvery: n.RepairInterval, RepairRate: n.RepairRate, ScrubEvery: p.ScrubInterval, CacheBytes: newBudget(Memory(), 0).cache,
		RespTimeout: frontend.DefaultRespTimeout, MemcachedTimeout: frontend.DefaultMemcachedTimeout,
		Admin: "127.0.0.1:7402", TLS: TLSAuto, StopTimeout: defaults.StopTimeout,
	}
}

// nodeConfig returns what the protocol wants to know.
func (c Config) nodeConfig() node.Config {
	n := defaults.Node()
	n.Replicas, n.WriteQuorum, n.ReadQuorum, n.Successors = c.Replicas, c.WriteQuorum, c.ReadQuorum, c.Successors
	n.MaxKeyBytes, n.MaxValueBytes, n.RoutingPeers = c.MaxKeyBytes, c.MaxValueBytes, c.RoutingPeers
	n.RepairInterval, n.RepairRate = c.RepairEvery, c.RepairRate
	n.FingerBase, n.FingerCandidates = c.FingerBase, c.FingerCandidates
	n.ForgetDead, n.Grace, n.TombstoneGrace, n.CatchUp = c.ForgetDead, c.Grace, c.TombstoneGrace, c.CatchUp
	n.FixedTombstoneGrace, n.PeerToPeer, n.WorkOffline = c.FixedTombstoneGrace, c.PeerToPeer, c.WorkOffline
	n.StabilizeInterval, n.FixFingersInterval = c.StabilizeInterval, c.FixFingersInterval
	return n
}

// addresses returns the settings for package address.
func (c Config) addresses() address.Settings {
	s := address.Settings{
		Listen: c.Listen, Advertise: c.Advertise, ChosenListen: c.ChosenListen, Join: c.Join, Data: c.Data,
		PeerToPeer: c.PeerToPeer, InMemory: c.Store == StoreMemory, StartOffline: c.WorkOffline, NeverGuest: c.Insecure,
		NeedsGossip: enabled(c.RespCluster) || enabled(c.RespSentinel), OtherListeners: []string{c.Admin, c.Gossip},
	}
	for _, a := range c.doors() {
		s.OtherListeners = append(s.OtherListeners, a.addr)
	}
	return s
}

// at returns the settings of a start in the given place.
func (c Config) at(place address.Placement) Config {
	c.Listen, c.Advertise = cmp.Or(place.Listen, c.Listen), cmp.Or(place.Advertise, c.Advertise)
	if place.Disconnected != nil || place.Role.IsGuest() { // memberlist needs an IP address
		c.Gossip = Off
	}
	if slices.Contains(place.Unavailable, c.Admin) {
		c.Admin = Off
	}
	for _, a := range c.doors() {
		if slices.Contains(place.Unavailable, a.addr) {
			*c.door(a.setting) = Off
		}
	}
	return c
}

// withAddressesOf undoes Config.at, and restores the gossip address that a guest does without.
func (c Config) withAddressesOf(given Config) Config {
	c.Listen, c.Advertise, c.Gossip = given.Listen, given.Advertise, given.Gossip
	return c
}

// isCache reports whether the operator has accepted in advance that the ring loses keys.
func (c Config) isCache() bool { return c.Store == StoreMemory || c.ForgetDead > 0 && !c.PeerToPeer }

// GossipAddr returns where to gossip, by default at the port after that for nodes; empty if nowhere.
func (c Config) GossipAddr() string {
	switch c.Gossip {
	case Off:
		return ""
	case "":
		return address.ShiftPort(c.Listen, gossipPortOffset) // any free one if that is
	}
	return c.Gossip
}

// HasAdmin reports whether there is to be an admin listener.
func (c Config) HasAdmin() bool { return enabled(c.Admin) }

// Tidy removes the spaces that people type around addresses and names, adds the usual port to those of other processes,
// and makes one name of one that can be written in two ways: ü is a letter, or u with two dots (NFC, NFD).
func (c *Config) Tidy() {
	for _, text := range []*string{&c.Listen, &c.Advertise, &c.Gossip, &c.GossipAdvertise, &c.Resp, &c.RespCluster, &c.RespSingle, &c.RespSentinel, &c.RespReplica, &c.RespAdvertise, &c.Memcached, &c.Admin, &c.Zone} {
		*text = strings.TrimSpace(*text)
	}
	c.Zone = norm.NFC.String(c.Zone)
	c.Join = slices.Clone(c.Join)
	for i, seed := range c.Join {
		c.Join[i] = address.WithPort(seed)
	}
}

// report notes a problem of the settings. Its arguments are those of fmt.Errorf.
type report = func(format string, args ...any)

// Validate reports every problem at once, each beginning with the name of the setting.
func (c Config) Validate() error {
	errs := []error{c.nodeConfig().Validate()}
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if _, err := ring.ParsePlacement(c.Placement); err != nil {
		bad("placement: %w", err)
	}
	if c.VNodes < 1 || c.VNodes > maxVNodes {
		bad("vnodes must be between 1 and %d, but is %d", maxVNodes, c.VNodes)
	}
	if c.StopTimeout <= 0 {
		bad("stop-timeout must be a positive duration such as 30s, but is %v", c.StopTimeout)
	}
	if previous := dataformat.Current - 1; c.HoldDataFormat != 0 && c.HoldDataFormat != previous {
		bad("hold-data-format must be %d, or 0 to disable it, but is %d", previous, c.HoldDataFormat)
	}
	if c.ScrubEvery < 0 {
		bad("scrub-interval must not be negative, but is %v", c.ScrubEvery)
	}
	if size := int64(c.CacheBytes); size < 0 || size > store.MaxCacheBytes {
		bad("cache-bytes must be between 0 and %d, but is %d", store.MaxCacheBytes, size)
	}
	if strconv.IntSize == 32 { // other servers only warn, because their machine may have swap space
		if most := platform.MaxMemory() / 4; int64(c.CacheBytes) > most {
			bad("cache-bytes must be at most %d in a 32-bit program, but is %d", most, c.CacheBytes)
		}
		if most := platform.MaxMemory() / 2; int64(c.MaxMemory) > most {
			bad("max-memory must be at most %d in a 32-bit program, but is %d", most, c.MaxMemory)
		}
	}
	if c.MaxMemory != 0 && c.MaxMemory < minMaxMemory {
		bad("max-memory must be at least %d bytes, but is %d; use 0 for 40%% of the available memory", minMaxMemory, c.MaxMemory)
	}
	if c.WorkOffline && c.Store == StoreMemory {
		bad("work-offline needs a data directory, because an offline write has no other copy; omit it or --store memory")
	}
	if c.Store == StorePebble && c.Data == "" {
		bad("data must name a directory with --store pebble, but is empty")
	}
	if err := typed.Path(c.Data); err != nil {
		bad("data: %q: %w", c.Data, err)
	}
	for _, validate := range []func(report){c.validateAddresses, c.validateTLSNames, c.validateGossip, c.validateDoors, c.validateSentinel, c.validateStart, c.validateEviction} {
		validate(bad)
	}
	return errors.Join(errs...)
}

// validateAddresses checks what is listened on and told to others.
func (c Config) validateAddresses(bad report) {
	listenHost, _, err := address.Split(c.Listen)
	if err != nil {
		bad("listen: %w", err)
	}
	if !slices.Contains([]string{"", TLSAuto, TLSOn}, c.TLS) {
		bad("tls must be %s or %s, but is %q", TLSAuto, TLSOn, c.TLS)
	}
	if c.Advertise == "" {
		if err == nil && address.IsUnspecified(listenHost) && !c.addresses().ChoosesAdvertise() {
			bad("listen: %s is a wildcard address, which other servers cannot dial; add --advertise HOST:PORT", c.Listen)
		}
	} else if host, port, err := address.Split(c.Advertise); err != nil {
		bad("advertise: %w", err)
	} else if address.IsUnspecified(host) || port == 0 {
		bad("advertise: other servers cannot connect to %s; give a specific host and port", c.Advertise)
	}
	if c.HasAdmin() {
		if host, _, err := address.Split(c.Admin); err != nil {
			bad("admin: %w; \"off\" disables it", err)
		} else if !address.IsLoopback(host) && !c.Insecure && !c.encrypts() {
			bad("admin: %s is reachable from other machines and this server is not encrypted, "+
				"so anyone could remove it from the ring; use 127.0.0.1, off or --tls on, or add --insecure if the network is trusted", c.Admin)
		}
		for _, name := range c.AdminNames {
			if strings.ContainsAny(name, ":/*") || strings.ContainsFunc(name, unicode.IsSpace) {
				bad("admin-names must list host names without ports, such as ring.example.com, but contains %q", name)
			}
		}
		if _, port, err := address.Split(c.Admin); err == nil && port != 0 && c.Admin == c.Listen {
			bad("admin: %s is also the listen address; choose another port", c.Admin)
		}
	}
}

// validateGossip checks where the process gossips, and what it says there.
func (c Config) validateGossip(bad report) {
	if !utf8.ValidString(c.Zone) || strings.ContainsFunc(c.Zone, func(r rune) bool { return !unicode.IsPrint(r) }) {
		bad("zone: %q contains an unprintable character or invalid UTF-8", c.Zone)
	}
	if err := typed.Value(c.Zone); err != nil {
		bad("zone: %q: %w", c.Zone, err)
	}
	if len(c.Zone) > gossip.MaxZoneBytes {
		bad("zone must have at most %d bytes, but has %d", gossip.MaxZoneBytes, len(c.Zone))
	}
	if c.GossipPace < minGossipPace || c.GossipPace > maxGossipPace {
		bad("gossip-pace must be between %v and %v, but is %v", minGossipPace, maxGossipPace, c.GossipPace)
	}
	if c.Gossip == Off {
		return
	}
	addr := c.GossipAddr()
	host, port, err := address.Split(addr)
	switch {
	case err != nil && c.Gossip != "":
		bad("gossip: %w; \"off\" disables it", err)
	case err != nil:
		if _, _, err := address.Split(c.Listen); err == nil { // else that is what is wrong
			bad("gossip: the default is the --listen port plus 1, but %s already has the highest port; choose an address with --gossip", c.Listen)
		}
	case c.Gossip != "" && !address.IsLoopback(host) && !c.Insecure && !c.encrypts():
		bad("gossip: %s is reachable from other machines and this server is not encrypted; "+
			"use 127.0.0.1, off or --tls on, or add --insecure if the network is trusted", addr)
	case port != 0 && (addr == c.Listen || addr == c.Admin):
		bad("gossip: %s is also the listen or admin address; choose another with --gossip", addr)
	case c.Gossip != "" && address.IsUnspecified(host) && c.Advertise == "" && c.GossipAdvertise == "" && !c.addresses().ChoosesAdvertise():
		bad("gossip: %s is a wildcard address, which other servers cannot dial; add --gossip-advertise HOST:PORT", addr)
	}
	if c.GossipAdvertise != "" {
		if host, port, err := address.Split(c.GossipAdvertise); err != nil {
			bad("gossip-advertise: %w", err)
		} else if address.IsUnspecified(host) || port == 0 {
			bad("gossip-advertise: other servers cannot connect to %s; give a specific host and port", c.GossipAdvertise)
		}
	}
}

// validateStart checks how the process is to become a member.
func (c Config) validateStart(bad report) {
	own := cmp.Or(c.Advertise, c.Listen)
	for _, seed := range c.Join {
		if err := address.CheckSource(seed); err != nil {
			bad("join: %w", err)
		}
	}
	others := slices.ContainsFunc(c.Join, func(seed string) bool { return seed != own })
	switch {
	case c.Bootstrap < 0:
		bad("bootstrap-expect must not be negative, but is %d", c.Bootstrap)
	case c.Bootstrap > 1 && !others:
		bad("bootstrap-expect: this server is set to wait for %d servers, but --join lists no other server", c.Bootstrap)
	case c.Bootstrap == 0 && len(c.Join) > 0 && !others && !c.addresses().Roams(): // a peer can inherit the address of its seed
		bad("join: %s is this server's own address; give another server's address, or omit --join to create a ring", own)
	}
}

// Options holds what a server receives from the program that hosts it.
type Options struct {
	Log        zerolog.Logger
	Version    string                 // reported to other servers
	Collectors []prometheus.Collector // added to /metrics
	Launch     gossip.Launch          // how to restart the program; empty if unknown
	Profiles   http.Handler           // served at /debug/pprof/ on the admin port; may be nil

	Listener   net.Listener          // replaces Config.Listen, and is closed with the server
	SpareDoors bool                  // skip a door whose port is in use or forbidden
	AnyGossip  bool                  // use a free gossip port if the default one is in use or forbidden
	RandomIDs  bool                  // in a Ring or Lab, keep random server IDs instead of choosing even ones
	Registerer prometheus.Registerer // also receives the metrics, labeled with the server's address; may be nil
	Outside    func(err error)       // called after each failed attempt to join; may be nil
	Listening  func()                // called once the server accepts connections; may be nil
	Exposed    bool                  // warn that other machines can reach the server without encryption
	MayBegin   func() error          // can forbid creating a ring, but not joining one; may be nil
	Ready      func(here *rpc.Here)  // called when the server has joined, and again if it restarts with an empty store
	Offline    func(here *rpc.Here)  // called when a start of the server first works offline, even before Ready; may be nil
	NeverGuest bool                  // the server keeps an address of its own, although Config.ChosenListen is set

	// Founded is called when the server has created an encrypted ring, with its secrets and a join token that is valid
	// for an hour.
	Founded func(secrets []access.Secret, joins access.Token, addr string)

	// AsPeer turns on PeerToPeer, changes the defaults that depend on it, and replaces those with the ring's settings
	// unless they are nil. A Replicas of 0 replaces nothing. A new server applies AsPeer if it joins a peer-to-peer ring.
	// If AsPeer is nil, it adopts nothing.
	AsPeer func(Config, *node.PeerSettings) Config

	// BecamePeer is called when the server has adopted PeerToPeer. It may be nil.
	BecamePeer func()

	// AsksForToken means that the program responds to ErrNoToken by asking the user, so that error is not logged.
	AsksForToken bool

	// LastChance ends ExitTime before the operating system will kill the program. A stopping peer then abandons its handoff,
	// and announces its exit. It may be nil.
	LastChance context.Context

	RenewCertificates time.Duration // interval in an encrypted ring; 0 means daily

	// For tests that inject faults; both may be nil. TuneStore changes the options of a store on disk. Running receives a
	// function that stops the server without notifying its peers, and the store if it is on disk. It is called again if
	// the server changes its ID or starts over.
	TuneStore func(*store.PebbleOptions)
	Running   func(kill func(), records *store.Pebble)

	Machine address.Machine // for tests; Run replaces nil with the operating system

	Lab       *Lab              // the Lab that contains the server, if any
	capacity  *store.Capacity   // shared by all in-memory servers of a Ring
	processes int               // servers that share this program's memory and open files
	ringStop  context.Context   // ends when the whole Ring stops; nil outside a Ring
	id        ring.ServerID     // for a server that has no ID yet; zero means a random one
	place     address.Placement // set by Run
	walkTime  time.Duration     // replaces maxWalkTime if it is not zero

	clock func(*node.Live) node.Steadier // replaces the machine's clocks if it is not nil
}

// WithID returns the options with the final ID of a new server. Founders that share one program can thus choose their IDs
// once for all.
func (o Options) WithID(id ring.ServerID) Options {
	o.id = id
	return o
}
