package host

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
	if !enabled(c.RespSentinel) {
		return errors.Join(errs...)
	}
	if c.Gossip == Off {
		bad("resp-sentinel: requires gossip to discover the other servers' Redis addresses; remove --gossip off")
	}
	sentinelHost, _, sentinelErr := SplitAddr(c.RespSentinel) // validateDoors reports invalid addresses
	singleHost, _, _ := SplitAddr(c.RespSingle)
	if !enabled(c.RespSingle) {
		bad("resp-sentinel: requires --resp-single, because Sentinel directs its clients to that port; add --resp-single :6479")
	} else if sentinelErr == nil && !IsLoopback(sentinelHost) && IsLoopback(singleHost) && c.RespAdvertise == "" {
		bad("resp-sentinel: %s is reachable from other machines, but would direct its clients to --resp-single %s, which is not; use the same host for both",
			c.RespSentinel, c.RespSingle)
	}
	return errors.Join(errs...)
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
	if slices.ContainsFunc(d.all, func(at *Door) bool { return at.Setting == frontend.RespSentinel && !at.Taken }) {
		d.sentinel.Run(life)
	}
}
