package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/input/plaintext"
	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/internal/input/yamlfile"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

const (
	envPrefix     = "CHORDD_"
	tokenVariable = envPrefix + "TOKEN"
	originDefault = "default"
	originDev     = "default of --dev"
	originPeer    = "default of --peer-to-peer"
	originRing    = "adopted from the ring"
)

// settings collects a Config from its sources: a flag beats the environment, which beats the file, which beats the
// default.
type settings struct {
	cfg      Config
	file     string
	flags    *pflag.FlagSet    // fills cfg and file
	origins  map[string]string // by flag name, of what is not a default
	warnings []string
}

func newSettings() *settings {
	s := &settings{origins: map[string]string{}}
	s.flags = newFlags(&s.cfg, &s.file)
	return s
}

// load adds environment and file to the flags that were parsed already, and checks the whole. It reports every problem
// at once.
func (s *settings) load(environ []string) error {
	s.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			s.origins[settingOf(f.Name)] = "flag --" + f.Name
		}
	})
	problems := s.loadEnvironment(environ)
	if s.file != "" {
		problems = append(problems, s.loadFile()...)
	}
	s.cfg.Tidy()
	_, s.cfg.FixedTombstoneGrace = s.origins[flagTombstone]
	_, s.cfg.FixedKeyLimit = s.origins["max-key-bytes"]
	_, s.cfg.FixedValueLimit = s.origins["max-value-bytes"]
	s.cfg.StayOnStop = !s.cfg.LeaveOnStop && s.origin(flagLeave) != originDefault
	s.adjustForPeerToPeer()
	s.adjustForDev()
	s.listenAsBefore()
	for _, name := range obsoleteFlags {
		if _, given := s.origins[name]; given {
			s.warnings = append(s.warnings, "--"+name+" no longer has any effect and can be removed")
		}
	}
	if len(problems) == 0 { // else the values are not the ones that were meant
		problems = append(s.contradictions(), s.located(s.cfg.Validate())...)
	}
	if len(problems) > 0 {
		return &configError{problems}
	}
	return nil
}

// origin says where a setting comes from.
func (s *settings) origin(name string) string {
	if o, ok := s.origins[name]; ok {
		return o
	}
	return originDefault
}

// names returns the names of all settings, which are the keys that a file may have, in the order of --help.
func (s *settings) names() []string {
	var names []string
	s.flags.VisitAll(func(f *pflag.Flag) {
		if f.Name != flagConfig {
			names = append(names, f.Name)
		}
	})
	return names
}

// shown returns the settings that "chordd config" lists. It omits aliases, and obsolete settings that were not given.
func (s *settings) shown() []string {
	return slices.DeleteFunc(s.names(), func(name string) bool {
		return name != settingOf(name) || s.flags.Lookup(name).Hidden && s.origin(name) == originDefault
	})
}

// envVariable returns the environment variable of a setting.
func envVariable(name string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// loadEnvironment takes CHORDD_UPPER_SNAKE for every flag; an empty variable counts as unset. Unknown ones are only
// warned about: container platforms make up variables from the names of services.
func (s *settings) loadEnvironment(environ []string) (problems []error) {
	variables := map[string]string{}
	for _, name := range append(s.names(), flagConfig) {
		variables[envVariable(name)] = name
	}
	for _, entry := range environ {
		variable, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(variable, envPrefix) || value == "" {
			continue
		}
		if variable == tokenVariable { // no flag: others would see it in the list of processes
			s.cfg.Token = strings.TrimSpace(value)
			continue
		}
		name, known := variables[variable]
		if !known {
			s.warnings = append(s.warnings, fmt.Sprintf("unknown environment variable %s is ignored%s",
				variable, didYouMeanVariable(variable, slices.Sorted(maps.Keys(variables)))))
			continue
		}
		err := typed.Value(value)
		if err != nil {
			err = fmt.Errorf("%q: %w", value, err)
		} else {
			err = s.set(name, "environment "+variable, []string{value})
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("environment %s: %w", variable, err))
		}
	}
	return problems
}

// loadFile takes the settings of the file.
func (s *settings) loadFile() []error {
	text, err := plaintext.ReadFile(s.file, yamlfile.MaxBytes)
	if unreadable := (*plaintext.Error)(nil); errors.As(err, &unreadable) {
		return []error{fmt.Errorf("%s: %w", s.file, err)}
	} else if err != nil {
		return []error{fmt.Errorf("configuration file (%s): %w", s.origin(flagConfig), err)}
	}
	entries, wrong := parseFile(text, s.names())
	for _, e := range entries {
		if s.isUnset(e) {
			continue
		}
		if err := s.set(e.name, fmt.Sprintf("%s:%d", s.file, e.line), e.values); err != nil {
			wrong = append(wrong, fileProblem{e.line, e.column, fmt.Sprintf("%s: %v", e.name, err)})
		}
	}
	slices.SortStableFunc(wrong, func(a, b fileProblem) int { return a.line - b.line })
	return fileErrors(s.file, text, wrong)
}

// isUnset reports whether a file has an empty text where that is the default, as "chordd config -o yaml" writes it.
func (s *settings) isUnset(e fileEntry) bool {
	f := s.flags.Lookup(e.name)
	return f.Value.Type() == "string" && f.DefValue == "" && slices.Equal(e.values, []string{""})
}

// set gives a setting its value unless a stronger source has; the value is checked in either case. Several values, or
// values with commas, are for settings that are lists.
func (s *settings) set(name, origin string, values []string) error {
	var scratch Config
	var file string
	if err := setFlag(newFlags(&scratch, &file), name, values); err != nil {
		return err
	}
	if _, stronger := s.origins[settingOf(name)]; stronger {
		return nil
	}
	s.origins[settingOf(name)] = origin
	return setFlag(s.flags, name, values)
}

func setFlag(flags *pflag.FlagSet, name string, values []string) error {
	f := flags.Lookup(name)
	if _, list := f.Value.(pflag.SliceValue); !list && len(values) != 1 {
		return fmt.Errorf("the setting takes one value, but was given a list of %d values", len(values))
	}
	for _, v := range values {
		if err := f.Value.Set(v); err != nil {
			return fmt.Errorf("%q: %w", v, err)
		}
	}
	return nil
}

// adjustForPeerToPeer applies what the server has adopted from its ring, and the defaults of --peer-to-peer.
func (s *settings) adjustForPeerToPeer() {
	var adopted *node.PeerSettings
	if !s.cfg.Dev.on() && s.cfg.Store != host.StoreMemory {
		if datadir.AdoptedPeerToPeer(s.cfg.Data) {
			replaceDefault(s, flagPeerToPeer, originRing, &s.cfg.PeerToPeer, true)
		}
		adopted, _ = datadir.AdoptedSettings(s.cfg.Data) // the server refuses to start with a file that it cannot read
	}
	if s.cfg.PeerToPeer {
		s.replacePeerDefaults(adopted)
	}
}

// replacePeerDefaults replaces the defaults that are different for a peer. The adopted settings may be nil.
func (s *settings) replacePeerDefaults(adopted *node.PeerSettings) {
	if adopted != nil {
		if adopted.Replicas > 0 {
			replaceDefault(s, flagReplicas, originRing, &s.cfg.Replicas, adopted.Replicas)
		}
		replaceDefault(s, flagForgetDead, originRing, &s.cfg.ForgetDead, adopted.ForgetDead)
		if adopted.WorkOffline && s.cfg.Store != host.StoreMemory && s.cfg.ForgetDead > 0 { // otherwise the peer cannot work offline
			replaceDefault(s, flagOffline, originRing, &s.cfg.WorkOffline, true)
		}
	}
	peer := host.PeerToPeerConfig()
	replaceDefault(s, flagReplicas, originPeer, &s.cfg.Replicas, peer.Replicas)
	replaceDefault(s, flagGrace, originPeer, &s.cfg.Grace, peer.Grace)
	replaceDefault(s, flagForgetDead, originPeer, &s.cfg.ForgetDead, peer.ForgetDead)
	if !s.cfg.Dev.on() { // the servers of --dev all stop together
		replaceDefault(s, flagLeave, originPeer, &s.cfg.LeaveOnStop, peer.LeaveOnStop)
	}
}

// asPeer implements host.Options.AsPeer.
func (s *settings) asPeer(cfg host.Config, adopted *node.PeerSettings) host.Config {
	cfg.PeerToPeer = true
	peer := settings{cfg: Config{Config: cfg}, origins: maps.Clone(s.origins)}
	maps.DeleteFunc(peer.origins, func(_, origin string) bool { return origin == originPeer || origin == originRing })
	peer.replacePeerDefaults(adopted)
	return peer.cfg.Config
}

// replaceDefault gives a setting a value, unless the setting already has one from another origin.
func replaceDefault[T any](s *settings, name, origin string, field *T, value T) {
	if _, given := s.origins[name]; !given {
		*field, s.origins[name] = value, origin
	}
}

// adjustForDev replaces the defaults that are different for --dev.
func (s *settings) adjustForDev() {
	if !s.cfg.Dev.on() {
		return
	}
	adjust := func(name string, field *string, value string) { replaceDefault(s, name, originDev, field, value) }
	adjust(flagStore, &s.cfg.Store, host.StoreMemory)
	adjust(flagLogLevel, &s.cfg.LogLevel, "warn")
	adjust(flagLogFormat, &s.cfg.LogFormat, "console")
	if _, given := s.origins[flagListen]; given {
		adjust(flagAdmin, &s.cfg.Admin, address.ShiftPort(s.cfg.Listen, devAdminOffset))
	}
	replaceDefault(s, flagGrace, originDev, &s.cfg.Grace, 0) // a killed server never returns
	if s.cfg.Dev == devClassroom {
		s.adjustForClassroom()
		return // dozens of servers would take a hundred ports for Redis and memcached
	}
	adjust(flagResp, &s.cfg.Resp, s.cfg.devDoor(6379))
	if s.cfg.Gossip != host.Off {
		adjust(flagCluster, &s.cfg.RespCluster, s.cfg.devDoor(7000))
	}
	if s.cfg.Placement != ring.BySHA256.String() {
		adjust(flagSingle, &s.cfg.RespSingle, s.cfg.devDoor(6479))
	}
	if s.cfg.Gossip != host.Off && s.cfg.RespSingle != "" && s.cfg.RespSingle != host.Off {
		single, _, _ := net.SplitHostPort(s.cfg.RespSingle)
		if _, port, err := net.SplitHostPort(s.cfg.devDoor(26379)); err == nil {
			adjust(flagSentinel, &s.cfg.RespSentinel, net.JoinHostPort(single, port))
		}
	}
	adjust(flagMemcached, &s.cfg.Memcached, s.cfg.devDoor(11211))
}

// listenAsBefore replaces the default address of a process of an encrypted ring: it comes back where it was, and for
// the first time it is where it reaches the others from.
func (s *settings) listenAsBefore() {
	if _, given := s.origins[flagListen]; given || s.cfg.Dev.on() || s.cfg.Store == host.StoreMemory {
		return
	}
	s.cfg.ChosenListen = true
	if last, err := access.ReadFile(s.cfg.Data); err == nil && last.Listen != "" { // whoever starts it reports what is wrong with the file
		s.cfg.Listen, s.origins[flagListen] = last.Listen, "saved at the last start"
	} else if s.cfg.Token != "" {
		if own, err := address.OwnHost(context.Background(), s.cfg.Join); err == nil { // it sends nothing
			s.cfg.Listen, s.origins[flagListen] = net.JoinHostPort(own, "7400"), "local address on the route to --join"
		}
	}
}

// contradictions reports settings that would have no effect: who gives them expects something else to happen.
func (s *settings) contradictions() (problems []error) {
	refuse := func(name, why string) {
		if f := s.flags.Lookup(name); f.Value.String() != f.DefValue {
			problems = append(problems, fmt.Errorf("%s %s (from %s)", name, why, s.origin(settingOf(name))))
		}
	}
	if s.cfg.Gossip == host.Off {
		refuse("gossip-advertise", "has no effect with --gossip off")
	}
	if s.cfg.Insecure {
		refuse("tls-names", "has no effect with --insecure")
	}
	if s.cfg.Store != host.StoreMemory {
		refuse(flagMaxMemory, "has no effect without --store memory")
	}
	if s.cfg.Resp == "" && s.cfg.RespCluster == "" {
		if _, _, err := net.SplitHostPort(s.cfg.RespAdvertise); err == nil {
			refuse(flagAdvertised, "has a port, which has no effect without --resp or --resp-cluster")
		} else if s.cfg.RespSingle == "" {
			refuse(flagAdvertised, "has no effect without --resp, --resp-cluster or --resp-single")
		}
	}
	if s.cfg.RespSentinel == "" {
		refuse(flagMasterName, "has no effect without --resp-sentinel")
	}
	if s.cfg.Resp == "" && s.cfg.RespCluster == "" && s.cfg.RespSingle == "" {
		refuse(flagPassword, "has no effect without --resp, --resp-cluster or --resp-single")
	}
	if s.cfg.Memcached == "" {
		refuse("memcached-db", "has no effect without --memcached")
	}
	if !s.cfg.HasDoors() {
		refuse("allow-flush", "has no effect without --resp or --memcached")
	}
	if !s.cfg.Dev.on() {
		refuse(flagDevServers, "has no effect without --dev")
		return problems
	}
	if s.cfg.Token != "" {
		problems = append(problems, fmt.Errorf("%s has no effect with --dev, which runs a standalone in-memory ring", tokenVariable))
	}
	for _, name := range []string{"tls", "tls-names", flagSecretFile, "join", "bootstrap-expect", "advertise", "gossip-advertise", flagAdvertised, flagPorts, flagData, "sync", flagLeave} {
		refuse(name, "has no effect with --dev, which runs a standalone in-memory ring")
	}
	if s.cfg.Store != host.StoreMemory {
		problems = append(problems, fmt.Errorf(`store (from %s) must be "memory", because --dev runs an in-memory ring`, s.origin(flagStore)))
	}
	return problems
}

// located splits a joined error into its problems and adds to each where the setting that it begins with comes from.
func (s *settings) located(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var problems []error
		for _, e := range joined.Unwrap() {
			problems = append(problems, s.located(e)...)
		}
		return problems
	}
	if err == nil {
		return nil
	}
	name, _, _ := strings.Cut(err.Error(), " ")
	if o, ok := s.origins[settingOf(strings.TrimSuffix(name, ":"))]; ok {
		return []error{fmt.Errorf("%w (from %s)", err, o)}
	}
	return []error{err}
}

// configError is everything that is wrong with the configuration.
type configError struct{ problems []error }

func (e *configError) Error() string {
	if len(e.problems) == 1 {
		return "configuration: " + e.problems[0].Error()
	}
	if n := yamlfile.MostProblems; len(e.problems) > n {
		return fmt.Sprintf("%d problems in the configuration, starting with:\n%v", len(e.problems), errors.Join(e.problems[:n]...))
	}
	return fmt.Sprintf("%d problems in the configuration:\n%v", len(e.problems), errors.Join(e.problems...))
}

// Unwrap gives errors.Is and errors.As the single problems.
func (e *configError) Unwrap() []error { return e.problems }
