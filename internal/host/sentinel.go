package host

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/host/sentinel"
	"github.com/chordkv/chord/rpc/door"
)

// enabled reports whether a setting names an address.
func enabled(addr string) bool { return addr != "" && addr != Off }

// validateSentinel checks the settings that Sentinel discovery depends on.
func (c Config) validateSentinel() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if _, err := sentinel.ParseNames(c.RespSentinelNames); err != nil {
		bad("resp-sentinel-name: %w", err)
	}
	if _, err := c.portMap(); err != nil {
		errs = append(errs, err)
	}
	if !enabled(c.RespSentinel) {
		if enabled(c.RespReplica) {
			bad("resp-replica: requires --resp-sentinel, through which clients find that port; add --resp-sentinel :26379")
		}
		return errors.Join(errs...)
	}
	if c.Gossip == Off {
		bad("resp-sentinel: requires gossip to discover the other servers' Redis addresses; remove --gossip off")
	}
	if !enabled(c.RespSingle) {
		bad("resp-sentinel: requires --resp-single, because Sentinel directs its clients to that port; add --resp-single :6479")
	}
	sentinelHost, _, err := address.Split(c.RespSentinel) // validateDoors reports invalid addresses
	remoteClients := err == nil && !address.IsLoopback(sentinelHost) && c.RespAdvertise == ""
	for _, a := range []endpoint{{frontend.RespSingle, c.RespSingle}, {frontend.RespReplica, c.RespReplica}} {
		if host, _, _ := address.Split(a.addr); remoteClients && enabled(a.addr) && address.IsLoopback(host) {
			bad("resp-sentinel: %s is reachable from other machines, but would direct its clients to --%s %s, which is not; use the same host for both",
				c.RespSentinel, a.setting, a.addr)
		}
	}
	return errors.Join(errs...)
}

func (c Config) portMap() (frontend.PortMap, error) {
	ports, err := frontend.ParsePortMap(c.RespAdvertisePorts, c.RespSingle, c.RespReplica, c.RespSentinel)
	if err != nil {
		return nil, fmt.Errorf("resp-advertise-ports: %w", err)
	}
	return ports, nil
}

// newSentinel returns the server's Sentinel, or nil if it has none.
func (d *doors) newSentinel(keys *door.Keys) (*sentinel.Sentinel, error) {
	if !enabled(d.cfg.RespSentinel) {
		return nil, nil
	}
	names, err := sentinel.ParseNames(d.cfg.RespSentinelNames)
	if err != nil {
		return nil, fmt.Errorf("resp-sentinel-name: %w", err)
	}
	log := d.log.With().Str("part", frontend.RespSentinel).Logger()
	return sentinel.New(sentinel.Config{Ring: d.directory, Names: names, Keys: keys, Log: log}), nil
}

// runSentinel follows the owners of the databases until life ends, if the Sentinel port is open.
func (d *doors) runSentinel(life context.Context) {
	if slices.ContainsFunc(d.all, func(at *Door) bool { return at.Setting == frontend.RespSentinel && at.Skipped == nil }) {
		d.sentinel.Run(life)
	}
}
