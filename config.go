package chord

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/rpc/access"
)

// settings translates c to the configuration of package host.
func (c Config) settings(ctx context.Context) (host.Config, host.Options, error) {
	h := host.DefaultConfig()
	if c.PeerToPeer {
		h = host.PeerToPeerConfig()
	}
	h.Data, h.Join, h.Bootstrap, h.Zone = c.Data, c.Join, c.Expect, c.Zone
	h.WorkOffline = c.WorkOffline
	h.LeaveOnStop = h.LeaveOnStop || c.Leave
	h.Listen, h.Advertise, h.Admin = c.Listen, c.Advertise, cmp.Or(c.Admin, host.Off)
	h.Token, h.SecretFile, h.Insecure = c.Token, c.SecretFile, !c.encrypted()
	h.Resp, h.RespSingle, h.RespPasswordFile = c.Resp, c.RespSingle, c.RespPasswordFile
	h.RespSentinel, h.RespSentinelNames = c.RespSentinel, slices.Clone(c.RespSentinelNames)
	h.Memcached, h.MemcachedDB, h.Evict = c.Memcached, c.MemcachedDB, slices.Clone(c.Evict)
	if c.Data == "" {
		h.Store = host.StoreMemory
	}
	h.MaxMemory = c.MaxMemory
	h.Replicas = cmp.Or(c.Replicas, h.Replicas)
	h.WriteQuorum, h.ReadQuorum = c.WriteQuorum, c.ReadQuorum
	o := host.Options{Log: c.Log, Version: version(), Listener: c.Listener, Registerer: c.Metrics, AnyGossip: true}

	o.MayBegin = func() error {
		if !o.Exposed {
			return nil
		}
		return fmt.Errorf("%w: %s is reachable from other machines; set Config.SecretFile to encrypt the ring, or Config.Token to join an encrypted one "+
			"(in both cases, clients must connect with DialAs); if the network is trusted, set Config.Insecure", errPlaintext, h.Listen)
	}

	var err error
	if h.Tidy(); o.Listener == nil && c.Listen == "" {
		o.Listener, err = listenByDefault(ctx, h.Join)
		switch {
		case err == nil:
		case c.WorkOffline && datadir.FormerAddr(c.Data) != "": // no route leads to Join, so the server finds its address later
			h.Listen, h.ChosenListen, o.NeverGuest, err = datadir.FormerAddr(c.Data), true, true, nil
		default:
			h.Listen = "127.0.0.1:0" // so that only err complains of it
		}
	}
	if o.Listener != nil {
		h.Listen = o.Listener.Addr().String()
	}
	h.Tidy()
	own, _, _ := address.Split(h.Listen)
	o.Exposed = h.Insecure && !c.Insecure && !address.IsLoopback(own)
	if next := address.ShiftPort(h.Listen, 1); next == h.Admin || strings.HasSuffix(next, ":65536") {
		h.Gossip = net.JoinHostPort(own, "0") // the usual port is not to be had
	}
	if err = errors.Join(err, h.Validate()); err != nil {
		if o.Listener != nil {
			_ = o.Listener.Close() // it was never used
		}
		return h, o, inGo(err)
	}
	return h, o, nil
}

// errPlaintext prevents exposing a new ring to the network by accident.
var errPlaintext = errors.New("refusing to create a ring without encryption or authentication")

// encrypted reports whether the server belongs to an encrypted ring, or is about to.
func (c Config) encrypted() bool {
	if c.Token != "" || c.SecretFile != "" {
		return true
	}
	known, err := access.ReadFile(c.Data)
	return c.Data != "" && (err != nil || len(known.Names) > 0)
}

// listenByDefault opens the listener for an empty Config.Listen.
func listenByDefault(ctx context.Context, join []string) (net.Listener, error) {
	own, err := address.OwnHost(ctx, join)
	if err != nil {
		return nil, err
	}
	usual := net.JoinHostPort(own, "7400")
	if len(join) == 0 || slices.ContainsFunc(join, func(addr string) bool { return addr != usual }) { // else another is to have it
		if l, err := network.Listen("tcp", usual); !platform.IsPortUnavailable(err) {
			return l, err
		}
	}
	return network.Listen("tcp", net.JoinHostPort(own, "0"))
}

// version returns the version of this module in the running program.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range append(info.Deps, &info.Main) {
			if m.Path == "github.com/chordkv/chord" {
				return cmp.Or(m.Version, "devel")
			}
		}
	}
	return "devel"
}

// setting matches a setting in the errors of package host, which name it as a chordd flag or as a prefix without
// dashes.
var setting = regexp.MustCompile(`--tls on|--[a-z]+(-[a-z]+)*|` +
	`(?m:^(data|max-memory|join|token|secret-file|bootstrap-expect|listen|advertise|admin|resp|resp-single|resp-password-file|` +
	`resp-sentinel|resp-sentinel-name|memcached|memcached-db|evict|replicas|write-quorum|read-quorum|zone|metrics)(:| must))`)

// spelling corrects the field names that do not follow from the names of their flags.
var spelling = strings.NewReplacer("MemcachedDb", "MemcachedDB", "RespSentinelName", "RespSentinelNames", "Tls on", "SecretFile")

// inGo rewrites an error to name Config fields instead of flags.
func inGo(err error) error {
	if err == nil {
		return nil
	}
	return clienterr.Reword(err, setting.ReplaceAllStringFunc(err.Error(), func(name string) string {
		var field strings.Builder
		for word := range strings.SplitSeq(strings.TrimPrefix(strings.TrimPrefix(name, "--"), "bootstrap-"), "-") {
			field.WriteString(strings.ToUpper(word[:1]) + word[1:])
		}
		return "Config." + spelling.Replace(field.String())
	}))
}

// Slog adapts a slog.Logger for use as Config.Log. The returned logger writes to l.
func Slog(l *slog.Logger) zerolog.Logger { return zerolog.New(slogWriter{l}) }

// slogWriter takes the lines of a zerolog.Logger, each a JSON object.
type slogWriter struct{ to *slog.Logger }

var _ zerolog.LevelWriter = slogWriter{}

// Write implements io.Writer.
func (w slogWriter) Write(line []byte) (int, error) { return w.WriteLevel(zerolog.InfoLevel, line) }

// WriteLevel implements zerolog.LevelWriter.
func (w slogWriter) WriteLevel(level zerolog.Level, line []byte) (int, error) {
	to := slog.Level(4 * (int(level) - int(zerolog.InfoLevel))) // both have four, in this order
	if !w.to.Enabled(context.Background(), to) {
		return len(line), nil
	}
	var fields map[string]any
	if err := json.Unmarshal(line, &fields); err != nil {
		return 0, err
	}
	message, _ := fields[zerolog.MessageFieldName].(string)
	delete(fields, zerolog.MessageFieldName)
	delete(fields, zerolog.LevelFieldName)
	attrs := make([]slog.Attr, 0, len(fields))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		attrs = append(attrs, slog.Any(name, fields[name]))
	}
	w.to.LogAttrs(context.Background(), to, message, attrs...)
	return len(line), nil
}
