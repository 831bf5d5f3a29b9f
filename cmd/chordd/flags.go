package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/ring"
)

// Names of settings that the program itself refers to.
const (
	flagData       = "data"
	flagSecretFile = "secret-file"
	flagConfig     = "config"
	flagListen     = "listen"
	flagGossip     = "gossip"
	flagResp       = "resp"
	flagAdvertised = "resp-advertise"
	flagCluster    = "resp-cluster"
	flagSingle     = "resp-single"
	flagSentinel   = "resp-sentinel"
	flagReplica    = "resp-replica"
	flagPorts      = "resp-advertise-ports"
	flagMasterName = "resp-sentinel-name"
	flagPassword   = "resp-password-file"
	flagMemcached  = "memcached"
	flagAdmin      = "admin"
	flagStore      = "store"
	flagMaxMemory  = "max-memory"
	flagTombstone  = "tombstone-grace"
	flagGrace      = "grace"
	flagReplicas   = "replicas"
	flagForgetDead = "forget-dead"
	flagLeave      = "leave-on-stop"
	flagPeerToPeer = "peer-to-peer"
	flagOffline    = "work-offline"
	flagMinority   = "minority"
	flagCatchUp    = "catch-up"
	flagLogLevel   = "log-level"
	flagLogFormat  = "log-format"
	flagDevServers = "dev-servers"
	flagDevNodes   = "dev-nodes"
)

// settingOf returns the setting that a flag sets. Two flags may set the same one. "chordd config" reports it under its
// original name, which programs read.
func settingOf(flag string) string {
	if flag == flagDevServers {
		return flagDevNodes
	}
	return flag
}

// obsoleteFlags are still accepted, but have no effect.
var obsoleteFlags = []string{flagMinority, flagCatchUp}

// newFlags returns the flags that fill cfg, in the order of --help. Their names are also the keys of a configuration
// file and, in capitals, the environment variables.
func newFlags(cfg *Config, file *string) *pflag.FlagSet {
	d, peer := DefaultConfig(), host.PeerToPeerConfig()
	*cfg = d
	f := pflag.NewFlagSet("chordd", pflag.ContinueOnError)
	f.SortFlags = false

	f.StringVar(&cfg.Listen, flagListen, d.Listen, "`HOST:PORT` to listen on for clients and other servers; port 0 picks a free port. If you omit this flag when a new server joins with a token from \"chordd token\", the server listens on the local IP address that has a route to the --join address. With --peer-to-peer, a value without a host, such as :7400, listens on all addresses and advertises the machine's current one")
	f.StringVar(&cfg.Advertise, "advertise", d.Advertise, "`HOST:PORT` that clients and other servers use to reach this server, if it differs from --listen")
	f.Var(cli.NewList(&cfg.Join), "join", "`HOST:PORT` of any server in the ring, or a discovery source: dns://NAME[:PORT], dnssrv://_SERVICE._PROTO.NAME, or file://PATH with one address per line. Can be repeated")
	f.IntVar(&cfg.Bootstrap, "bootstrap-expect", d.Bootstrap, "create a new ring once `N` servers have found each other through --join. Use the same N on all of these servers. A server that is already in a ring ignores this flag")
	f.Var(newChoice(&cfg.Placement, ring.BySlot.String(), ring.BySHA256.String()), "placement", "how a new ring maps keys to positions; cannot be changed later. With \"slot\", the ring uses Redis Cluster's hash slots, so keys with the same {tag} are stored together. With \"sha256\", the ring hashes the whole key. Choose \"sha256\" if Chord clients that are older than this flag need to look up, scan, export or watch keys")

	f.StringVar(&cfg.Gossip, flagGossip, d.Gossip, "`HOST:PORT` (UDP and TCP) for the gossip protocol, which detects failed servers; \"off\" disables gossip (default: the --listen port plus 1)")
	f.StringVar(&cfg.GossipAdvertise, "gossip-advertise", d.GossipAdvertise, "gossip `HOST:PORT` to advertise to other servers; needed only if gossip must use a different host than --advertise")
	f.DurationVar(&cfg.GossipPace, "gossip-pace", d.GossipPace, "interval between gossip probes. With a longer interval, there is less traffic, but failures take proportionally longer to detect. Use the same value on every server")
	f.IntVar(&cfg.RoutingPeers, "routing-peers", d.RoutingPeers, "number `N` of other servers whose ring positions this server remembers from gossip, so that it can find a key's owner in one hop. With 0, lookups use only Chord's multi-hop routing (finger tables and successor lists)")
	f.IntVar(&cfg.FingerBase, "finger-base", d.FingerBase, "base `B` of the finger table, which holds a virtual node's routing shortcuts. B must be a power of two from 2 to 256. With a larger base, lookups take fewer hops, but the table is larger")
	f.IntVar(&cfg.FingerCandidates, "finger-candidates", d.FingerCandidates, "for each entry of the finger table (a virtual node's routing shortcuts), consider `N` virtual nodes and choose the one with the lowest latency")
	f.DurationVar(&cfg.StabilizeInterval, "stabilize-interval", d.StabilizeInterval, "how often a virtual node checks its neighbors on the ring after a change. While nothing changes, a shorter interval grows to 30s")
	f.DurationVar(&cfg.FixFingersInterval, "fix-fingers-interval", d.FixFingersInterval, "how often a virtual node refreshes one entry of its finger table. After a pass over the table, it waits ten times as long")
	f.BoolVar(&cfg.PeerToPeer, flagPeerToPeer, d.PeerToPeer, fmt.Sprintf("run a ring whose servers come and go without an operator. Changes the defaults to --replicas %d --grace %v --forget-dead %v --leave-on-stop, so acknowledged writes can be lost if most replicas of a key fail together. A new server adopts this setting from its ring, unless you pass --peer-to-peer=false. It also adopts the ring's --replicas, --forget-dead and --work-offline, unless you set them", peer.Replicas, peer.Grace, peer.ForgetDead))
	f.BoolVar(&cfg.WorkOffline, flagOffline, d.WorkOffline, "with --peer-to-peer, keep serving gets, puts and deletes after --forget-dead without a quorum. Gets may then be stale, and writes stay on this peer until it reaches the others")
	f.Var(newChoice(&cfg.Minority, host.MinorityRefuse, host.MinorityServe), flagMinority, "no longer has any effect")
	f.DurationVar(&cfg.ForgetDead, flagForgetDead, d.ForgetDead, "how long to wait after losing quorum before continuing with the surviving replicas; 0 waits forever. Continuing loses any writes that reached only the missing replicas")
	f.DurationVar(&cfg.Grace, flagGrace, d.Grace, "maximum time to wait for a failed server to return before re-replicating its keys. The wait is shorter if there is little data to copy. With 0 (the default with --dev), re-replication starts at once")
	f.IntVar(&cfg.CatchUp, flagCatchUp, d.CatchUp, "no longer has any effect")
	for _, name := range obsoleteFlags {
		f.Lookup(name).Hidden = true
	}
	f.DurationVar(&cfg.TombstoneGrace, flagTombstone, d.TombstoneGrace, "how long to keep a tombstone, the marker that a deleted key leaves; 0 keeps tombstones forever. This period must exceed the longest delay of any request, including client retries. Set this flag on all servers or on none. Without this flag, a server uses the default period, or a longer one if a neighbor on the ring keeps tombstones longer")
	f.StringVar(&cfg.Zone, "zone", d.Zone, "`NAME` of this server's failure domain, such as a rack. The replicas of a key are spread across zones")

	f.IntVar(&cfg.HoldDataFormat, "hold-data-format", d.HoldDataFormat, "keep the ring at this data `FORMAT` during an upgrade, so that the older build can return, until \"chord data-format\" ends the hold; 0 disables it")
	f.StringVar(&cfg.Data, flagData, d.Data, "`DIR` that holds this server's data and identity; created if missing")
	f.Var(newChoice(&cfg.Store, host.StorePebble, host.StoreMemory), flagStore, "storage engine: \"pebble\" stores data on disk in --data; \"memory\" keeps data in memory and loses it when the server exits")
	f.Var(newChoice(&cfg.Sync, "always", "interval", "never"), "sync", "when to sync writes to disk: always (before acknowledging them), interval (every 100 ms) or never. A power failure or a server crash loses unsynced writes")
	f.IntVar(&cfg.CacheBytes, "cache-bytes", d.CacheBytes, "size of the server's read cache in `BYTES`, for example 256M. This cache is separate from the operating system's page cache")
	f.IntVar(&cfg.MaxMemory, flagMaxMemory, d.MaxMemory, "with --store memory, reject writes once keys and values take this many `BYTES`, for example 2G. With --dev, all servers share the limit. 0 means 40% of the available memory")
	f.Var(cli.NewList(&cfg.Evict), "evict", "bound a Redis database by evicting keys: `DB=SIZE[,POLICY]`, for example 1=4GiB,allkeys-lfu. SIZE is for the whole ring, without replicas. POLICY is one of Redis's maxmemory policies, and defaults to allkeys-lru. Can be repeated. Use the same value on every server")

	f.IntVar(&cfg.Replicas, flagReplicas, d.Replicas, "store each key on `N` servers. Use the same value on every server")
	f.IntVar(&cfg.WriteQuorum, "write-quorum", d.WriteQuorum, "acknowledge a write once `W` replicas have stored it; 0 means a majority")
	f.IntVar(&cfg.ReadQuorum, "read-quorum", d.ReadQuorum, "read from `R` replicas; 0 means a majority")
	f.IntVar(&cfg.Successors, "successors", d.Successors, "length of each virtual node's successor list, which tracks the next virtual nodes on the ring. The length must exceed the number of consecutive virtual nodes that may fail at once")
	f.IntVar(&cfg.VNodes, "vnodes", d.VNodes, "number of virtual nodes (positions on the ring) that this server has; cannot be changed after the server's first start")
	f.DurationVar(&cfg.RepairEvery, "repair-interval", d.RepairEvery, "how often to compare replicas and repair differences while the ring is stable")
	f.IntVar(&cfg.RepairRate, "repair-rate", d.RepairRate, "limit repair traffic to this many `BYTES` per second, for example 20M; 0 means no fixed limit, but client requests still have priority")
	f.DurationVar(&cfg.ScrubEvery, "scrub-interval", d.ScrubEvery, "how often to scrub the disk, that is, read all stored data to detect corruption; 0 disables scrubbing")
	f.IntVar(&cfg.MaxKeyBytes, "max-key-bytes", d.MaxKeyBytes, "maximum key size in `BYTES`; the default needs data format 9")
	f.IntVar(&cfg.MaxValueBytes, "max-value-bytes", d.MaxValueBytes, "maximum value size in `BYTES`; the default needs data format 9 and 1 GiB of memory")

	f.StringVar(&cfg.Resp, flagResp, d.Resp, "`HOST:PORT` for Redis clients, usually port 6379, or off (default: off, except with --dev)")
	f.StringVar(&cfg.RespCluster, flagCluster, d.RespCluster, "`HOST:PORT` for Redis Cluster clients, which connect directly to each key's owner. A Cluster client that connects to the --resp address is directed here (default: off, except with --dev)")
	f.StringVar(&cfg.RespSingle, flagSingle, d.RespSingle, "`HOST:PORT` for applications that expect one stand-alone Redis, such as Celery, Sidekiq or BullMQ. Its databases 0 to 15 are the single-shard databases 16 to 31 of --resp, in which scripts and transactions can use any keys (default: off, except with --dev)")
	f.StringVar(&cfg.RespSentinel, flagSentinel, d.RespSentinel, "`HOST:PORT` for Redis Sentinel clients, usually port 26379. They are directed to the --resp-single port of a working server, so they need no load balancer (default: off, except with --dev)")
	f.Var(cli.NewList(&cfg.RespSentinelNames), flagMasterName, "master `NAMES` that --resp-sentinel offers instead of mymaster, each with its database, as in argocd=0,harbor=2. The names db0 to db15 always exist. Use the same value on every server")
	f.StringVar(&cfg.RespReplica, flagReplica, d.RespReplica, "`HOST:PORT` for Sentinel clients that read from replicas. It works like --resp-single, but reports the role of a replica (default: off)")
	f.Var(cli.NewList(&cfg.RespAdvertisePorts), flagPorts, "mapped `PORTS` to advertise to Sentinel clients, as in 6479=30479,26379=32379; needed only behind Docker's port mapping or a NodePort")
	f.StringVar(&cfg.RespAdvertise, flagAdvertised, d.RespAdvertise, "`HOST[:PORT]` to advertise to Redis Cluster and Sentinel clients; needed only if they cannot use the host in --advertise. PORT applies only to Cluster clients")
	f.StringVar(&cfg.RespPasswordFile, flagPassword, d.RespPasswordFile, "`FILE` that contains a password for Redis clients, which gives access to all keys without TLS or a token. The password and the data travel unencrypted, so use this flag only on a private network")
	f.StringVar(&cfg.Memcached, flagMemcached, d.Memcached, "`HOST:PORT` for memcached clients, usually port 11211, or off (default: off, except with --dev)")
	f.IntVar(&cfg.MemcachedDB, "memcached-db", d.MemcachedDB, "Redis database `N` (0 to 15) that holds the keys of memcached clients. Choose one that --evict bounds. Use the same value on every server")
	f.DurationVar(&cfg.RespTimeout, "resp-timeout", d.RespTimeout, "how long a Redis command may wait, for example during a failover, before it fails. Keep this value below your clients' read timeout, because a client that times out first may send a write twice")
	f.DurationVar(&cfg.MemcachedTimeout, "memcached-timeout", d.MemcachedTimeout, "how long a memcached command may wait before it fails. To let commands wait for a failover to finish, set this flag to 4.5s, but only if your clients' own timeout is longer than that")
	f.BoolVar(&cfg.AllowFlush, "allow-flush", d.AllowFlush, "allow Redis and memcached clients to delete all keys with FLUSHALL, FLUSHDB or flush_all (FLUSHDB is always allowed in a database with an allkeys --evict policy)")
	f.StringVar(&cfg.Admin, flagAdmin, d.Admin, "`HOST:PORT` for the dashboard, metrics, health checks and profiles; \"off\" disables this listener")
	f.Var(cli.NewList(&cfg.AdminNames), "admin-names", "host `NAMES` that browsers may use to reach --admin, in addition to IP addresses and localhost")
	f.BoolVar(&cfg.Insecure, "insecure", d.Insecure, "disable encryption and authentication, even if other machines can reach this server")
	f.Var(newChoice(&cfg.TLS, host.TLSAuto, host.TLSOn), "tls", "when to require TLS and client tokens: auto (if other machines can reach this server) or on (always)")
	f.Var(cli.NewList(&cfg.TLSNames), "tls-names", "further host `NAMES` or IP addresses for this server's TLS certificate, such as those of a load balancer or a Kubernetes Service. The certificate always contains the machine's name and the hosts in --listen and --advertise")
	f.StringVar(&cfg.SecretFile, flagSecretFile, d.SecretFile, "`FILE` that contains the ring's secret, such as the output of \"openssl rand -hex 32\" (default: the secret stored in the data directory). The file may list several secrets, one per line. The server then creates its own TLS certificate from the first secret, and accepts certificates and tokens that were created from any listed secret")
	f.BoolVar(&cfg.LeaveOnStop, flagLeave, d.LeaveOnStop, "on SIGTERM, hand off all data and leave the ring instead of remaining a member. Unless this flag is set to false, an in-memory server does so if at least --replicas other servers remain and have room")
	f.DurationVar(&cfg.StopTimeout, "stop-timeout", d.StopTimeout, "maximum duration of a graceful shutdown")

	f.Var(newChoice(&cfg.LogLevel, "debug", "info", "warn", "error"), flagLogLevel, "minimum level of messages to log")
	f.Var(newChoice(&cfg.LogFormat, "auto", "json", "console"), flagLogFormat, "log format; \"auto\" selects \"console\" on a terminal and \"json\" otherwise")

	f.VarPF(&cfg.Dev, "dev", "", "run a local in-memory ring for experiments. The first server listens on the --listen port, and each further server listens 10 ports higher. With --dev=chord, the ring has 32 servers that route as in the Chord paper").NoOptDefVal = "true"
	f.IntVar(&cfg.DevNodes, flagDevServers, d.DevNodes, "number of servers that --dev starts")
	f.IntVar(&cfg.DevNodes, flagDevNodes, d.DevNodes, "same as --dev-servers")
	f.StringVar(file, flagConfig, "", "YAML configuration `FILE` whose keys are flag names, for example write-quorum: 2")
	cli.AsGiven(f)
	groupFlags(f)
	return f
}

// groupFlags sorts the flags for --help, by what one wants to set.
func groupFlags(f *pflag.FlagSet) {
	group := func(title, names string) { cli.GroupFlags(f, title, strings.Fields(names)...) }
	// --help has what the first server or peer needs, and fits on two screens.
	cli.Rare(f, strings.Fields("dev-servers bootstrap-expect replicas zone grace forget-dead gossip store sync cache-bytes max-memory "+
		"evict max-value-bytes secret-file tls-names insecure resp-single resp-sentinel resp-cluster resp-advertise resp-password-file "+
		"resp-timeout memcached-db memcached-timeout allow-flush admin-names leave-on-stop stop-timeout log-level log-format")...)
	group("Startup:", "dev dev-servers data join bootstrap-expect listen advertise config")
	group("Ring:", "peer-to-peer work-offline replicas zone grace forget-dead gossip")
	group("Storage:", "store sync cache-bytes max-memory evict max-value-bytes")
	group("Clients:", "secret-file tls-names insecure resp resp-single resp-sentinel resp-cluster resp-advertise resp-password-file resp-timeout memcached memcached-db memcached-timeout allow-flush")
	group("Operations:", "admin admin-names leave-on-stop stop-timeout log-level log-format")
	cli.Rare(f, strings.Fields("dev-nodes placement tls gossip-advertise gossip-pace successors routing-peers finger-base finger-candidates "+
		"write-quorum read-quorum tombstone-grace vnodes max-key-bytes resp-sentinel-name resp-replica resp-advertise-ports "+
		"stabilize-interval fix-fingers-interval repair-interval repair-rate scrub-interval hold-data-format")...)
}

// registerCompletions offers values, files and directories for the flags, if a shell asks for them. Cobra keeps each
// registered flag in a global table forever, which slows down a test that runs thousands of command lines.
func (s environment) registerCompletions(cmd *cobra.Command, flags *pflag.FlagSet) {
	if !slices.Contains(s.args, cobra.ShellCompRequestCmd) && !slices.Contains(s.args, cobra.ShellCompNoDescRequestCmd) {
		return
	}
	flags.VisitAll(func(f *pflag.Flag) {
		var complete cobra.CompletionFunc = cobra.NoFileCompletions
		words := strings.Split(f.Value.Type(), "|")
		switch {
		case len(words) > 1:
			complete = cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
		case f.Name == flagConfig:
			complete = cobra.FixedCompletions([]string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt)
		case f.Name == flagPassword:
			complete = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
		case f.Name == flagData:
			complete = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
		}
		if err := cmd.RegisterFlagCompletionFunc(f.Name, complete); err != nil {
			panic(err) // the flag was registered above
		}
	})
}

// choice is a flag that takes one of a few words, so that a wrong one is refused where it was written.
type choice struct {
	value *string
	of    []string
}

var _ pflag.Value = (*choice)(nil)

func newChoice(value *string, of ...string) *choice { return &choice{value: value, of: of} }

// String implements pflag.Value.
func (c *choice) String() string { return *c.value }

// Set implements pflag.Value.
func (c *choice) Set(s string) error {
	if !slices.Contains(c.of, s) {
		return fmt.Errorf("the value must be %s or %s", strings.Join(c.of[:len(c.of)-1], ", "), c.of[len(c.of)-1])
	}
	*c.value = s
	return nil
}

// Type implements pflag.Value: what --help shows for the value.
func (c *choice) Type() string { return strings.Join(c.of, "|") }
