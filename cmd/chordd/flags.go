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
	flagMemcached  = "memcached"
	flagAdmin      = "admin"
	flagStore      = "store"
	flagMaxMemory  = "max-memory"
	flagTombstone  = "tombstone-grace"
	flagGrace      = "grace"
	flagMinority   = "minority"
	flagCatchUp    = "catch-up"
	flagLogLevel   = "log-level"
	flagLogFormat  = "log-format"
)

// obsoleteFlags are flags of earlier versions that are still taken.
var obsoleteFlags = []string{flagMinority, flagCatchUp}

// newFlags returns the flags that fill cfg, in the order of --help. Their names are also the keys of a configuration
// file and, in capitals, the environment variables.
func newFlags(cfg *Config, file *string) *pflag.FlagSet {
	d := DefaultConfig()
	*cfg = d
	f := pflag.NewFlagSet("chordd", pflag.ContinueOnError)
	f.SortFlags = false

	f.StringVar(&cfg.Listen, flagListen, d.Listen, "`HOST:PORT` for clients and other processes; port 0 takes a free one. With --join it is, by default, where the others reach this machine")
	f.StringVar(&cfg.Advertise, "advertise", d.Advertise, "`HOST:PORT` under which others reach this process, if that is not --listen")
	f.Var(cli.NewList(&cfg.Join), "join", "`HOST:PORT` of any process of the ring, or where to find some: dns://NAME[:PORT], dnssrv://_SERVICE._PROTO.NAME or file://PATH, which has one a line. Repeat it for several")
	f.IntVar(&cfg.Bootstrap, "bootstrap-expect", d.Bootstrap, "start a new ring when `N` processes have found each other by --join. All have the same N; who is in a ring already ignores it")
	f.Var(newChoice(&cfg.Placement, ring.BySlot.String(), ring.BySHA256.String()), "placement", "how the keys of a new ring get their places, for ever: slot, as Redis Cluster has it, so that keys with one {tag} are together, or sha256, as clients of the first version want it")

	f.StringVar(&cfg.Gossip, flagGossip, d.Gossip, "`HOST:PORT`, UDP and TCP, where processes tell each other who is alive; off: this one does not (default: the port after --listen)")
	f.StringVar(&cfg.GossipAdvertise, "gossip-advertise", d.GossipAdvertise, "`HOST:PORT` under which others reach --gossip, if that is not the host of --advertise")
	f.DurationVar(&cfg.GossipPace, "gossip-pace", d.GossipPace, "time between two probes of another process. A longer one costs less traffic, and dead processes are noticed as much later. The same in the whole ring")
	f.IntVar(&cfg.RoutingPeers, "routing-peers", d.RoutingPeers, "`N` nodes of other processes that are known by gossip, so that one call finds the owner of a key; 0: lookups go by fingers")
	f.IntVar(&cfg.FingerBase, "finger-base", d.FingerBase, "`B`, a power of two from 2 to 256: a node has B-1 fingers for each digit of a distance. With more, lookups take fewer calls")
	f.IntVar(&cfg.FingerCandidates, "finger-candidates", d.FingerCandidates, "`N` nodes, of which each finger is the one that answers soonest")
	f.Var(newChoice(&cfg.Minority, host.MinorityRefuse, host.MinorityServe), flagMinority, "has no effect any more")
	f.DurationVar(&cfg.ForgetDead, "forget-dead", d.ForgetDead, "how long keys stay closed of which most copies are away, before this process goes on with those that are there: writes that only the others have are lost then. 0: never")
	f.DurationVar(&cfg.Grace, flagGrace, d.Grace, "how long to wait for a process that has gone, at most, before its copies are made again. Until then its keys have a copy less. 0, as with --dev: not at all")
	f.IntVar(&cfg.CatchUp, flagCatchUp, d.CatchUp, "has no effect any more")
	for _, name := range obsoleteFlags {
		f.Lookup(name).Hidden = true
	}
	f.DurationVar(&cfg.TombstoneGrace, flagTombstone, d.TombstoneGrace, "how long a delete is remembered at least: longer than any message is under way. 0: for ever. The same in the whole ring")
	f.StringVar(&cfg.Zone, "zone", d.Zone, "`NAME` of what fails as a whole with this process, such as a rack: the copies of a key are spread over zones")

	f.StringVar(&cfg.Data, flagData, d.Data, "`DIR` of the data and the identity of this process; it is made if it is missing")
	f.Var(newChoice(&cfg.Store, host.StorePebble, host.StoreMemory), flagStore, "where values are kept: pebble, on disk in --data, or memory, gone when the process ends")
	f.Var(newChoice(&cfg.Sync, "always", "interval", "never"), "sync", "when a write is forced to disk: always, before it is acknowledged; interval, ten times a second; or never. A power cut, or a crash of this process, loses the rest")
	f.IntVar(&cfg.CacheBytes, "cache-bytes", d.CacheBytes, "`BYTES` of memory for what was read from disk, beside what the operating system keeps, for example 256M")
	f.IntVar(&cfg.MaxMemory, flagMaxMemory, d.MaxMemory, "`BYTES` that values and keys may take with --store memory, for example 2G; with --dev of all processes together. Then writes are refused. 0: two fifths of what there is")

	f.IntVar(&cfg.Replicas, "replicas", d.Replicas, "`N` copies of each key, on as many processes; the same in the whole ring")
	f.IntVar(&cfg.WriteQuorum, "write-quorum", d.WriteQuorum, "`W` copies that a write needs before it is acknowledged; 0: more than half of them")
	f.IntVar(&cfg.ReadQuorum, "read-quorum", d.ReadQuorum, "`R` copies that take part in a read; 0: more than half of them")
	f.IntVar(&cfg.Successors, "successors", d.Successors, "how many of the nodes behind it a node knows: more than may fail at once")
	f.IntVar(&cfg.VNodes, "vnodes", d.VNodes, "how many places on the ring this process has; fixed at its first start")
	f.DurationVar(&cfg.RepairEvery, "repair-interval", d.RepairEvery, "how often copies are compared though nothing has changed")
	f.IntVar(&cfg.RepairRate, "repair-rate", d.RepairRate, "`BYTES` a second that repair may move, for example 20M; 0: as many as leave clients half of the time")
	f.DurationVar(&cfg.ScrubEvery, "scrub-interval", d.ScrubEvery, "how long it may take to read everything on disk once, to find what the disk has spoilt; 0: never")
	f.IntVar(&cfg.MaxKeyBytes, "max-key-bytes", d.MaxKeyBytes, "longest key, in `BYTES`")
	f.IntVar(&cfg.MaxValueBytes, "max-value-bytes", d.MaxValueBytes, "largest value, in `BYTES`")

	f.StringVar(&cfg.Resp, flagResp, d.Resp, "`HOST:PORT` for clients of Redis, usually port 6379; off: there is none, which is the default without --dev")
	f.StringVar(&cfg.RespCluster, flagCluster, d.RespCluster, "`HOST:PORT` for clients of Redis Cluster, which then go to the owner of each key themselves: --resp sends them there. off: as for --resp")
	f.StringVar(&cfg.RespAdvertise, flagAdvertised, d.RespAdvertise, "`HOST[:PORT]` under which those find this process, if that is not the host of --advertise")
	f.StringVar(&cfg.Memcached, flagMemcached, d.Memcached, "`HOST:PORT` for clients of memcached, usually port 11211; off: as for --resp")
	f.BoolVar(&cfg.AllowFlush, "allow-flush", d.AllowFlush, "let clients of Redis and memcached delete all keys at once, by FLUSHALL and flush_all")
	f.StringVar(&cfg.Admin, flagAdmin, d.Admin, "`HOST:PORT` for the page that shows the ring, metrics, health and profiles; off: there is none")
	f.Var(cli.NewList(&cfg.AdminNames), "admin-names", "`NAMES` by which browsers may reach --admin, besides addresses and localhost")
	f.BoolVar(&cfg.Insecure, "insecure", d.Insecure, "speak plaintext, and let everybody in, also where other machines reach this process")
	f.Var(newChoice(&cfg.TLS, host.TLSAuto, host.TLSOn), "tls", "auto: encrypted, with tokens for clients, where other machines reach this process; on: in any case")
	f.StringVar(&cfg.SecretFile, flagSecretFile, d.SecretFile, "`FILE` with the secret of the ring, made for example by: openssl rand -hex 32. Of several, a line each, the first is used, and all are accepted (default: the one in --data)")
	f.BoolVar(&cfg.LeaveOnStop, "leave-on-stop", d.LeaveOnStop, "hand all data over and leave the ring on SIGTERM, instead of staying a member that will be back")
	f.DurationVar(&cfg.StopTimeout, "stop-timeout", d.StopTimeout, "how long a graceful stop may take")

	f.Var(newChoice(&cfg.LogLevel, "debug", "info", "warn", "error"), flagLogLevel, "least important messages to log")
	f.Var(newChoice(&cfg.LogFormat, "auto", "json", "console"), flagLogFormat, "json, console for people, or auto: console on a terminal")

	f.BoolVar(&cfg.Dev, "dev", d.Dev, "start a ring of several processes in this one, in memory, to try things out. They listen 10 ports apart, from --listen on")
	f.IntVar(&cfg.DevNodes, "dev-nodes", d.DevNodes, "how many processes --dev starts")
	f.StringVar(file, flagConfig, "", "YAML `FILE` with settings: the names of the flags as keys, for example write-quorum: 2")
	cli.AsGiven(f)
	groupFlags(f)
	return f
}

// groupFlags sorts the flags for --help, by what one wants to set.
func groupFlags(f *pflag.FlagSet) {
	group := func(title, names string) { cli.GroupFlags(f, title, strings.Fields(names)...) }
	group("Start:", "dev data join bootstrap-expect listen advertise config")
	group("The ring:", "replicas zone grace forget-dead write-quorum read-quorum tombstone-grace gossip vnodes")
	group("Data:", "store sync max-memory max-key-bytes max-value-bytes")
	group("Clients:", "secret-file insecure resp resp-cluster resp-advertise memcached allow-flush")
	group("Operators:", "admin admin-names leave-on-stop stop-timeout log-level log-format")
	cli.Rare(f, strings.Fields("dev-nodes placement tls gossip-advertise gossip-pace successors routing-peers finger-base finger-candidates "+
		"cache-bytes repair-interval repair-rate scrub-interval")...)
}

// registerCompletions offers values, files and directories for the flags.
func registerCompletions(cmd *cobra.Command, flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		var complete cobra.CompletionFunc = cobra.NoFileCompletions
		words := strings.Split(f.Value.Type(), "|")
		switch {
		case len(words) > 1:
			complete = cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
		case f.Name == flagConfig:
			complete = cobra.FixedCompletions([]string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt)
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
		return fmt.Errorf("want %s or %s", strings.Join(c.of[:len(c.of)-1], ", "), c.of[len(c.of)-1])
	}
	*c.value = s
	return nil
}

// Type implements pflag.Value: what --help shows for the value.
func (c *choice) Type() string { return strings.Join(c.of, "|") }
