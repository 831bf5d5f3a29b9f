package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/rpc/access"
)

// runServe implements chordd without --dev. It runs one server until it receives a signal.
func runServe(ctx context.Context, s *settings, env environment) error {
	storeInMemory.Store(s.cfg.Store == host.StoreMemory)
	boundHeap(s.cfg.Store != host.StoreMemory)
	log := s.logger(env)
	var isPeer atomic.Bool
	isPeer.Store(s.cfg.PeerToPeer)
	stop, now, lastChance, release := stopContexts(ctx, env.signals(), env.killDelay, &isPeer, log)
	defer release()
	if err := reuseVolume(s.cfg.Config, env, log); err != nil {
		return err
	}
	options := hostOptions(log)
	options.Launch = launched(s.withData(os.Args), env.environ)
	options.MayBegin = warnIfNewData(s.cfg.Config, log)
	options.LastChance, options.AsksForToken = lastChance, env.readHidden != nil
	if s.cfg.PeerToPeer || s.origin(flagPeerToPeer) == originDefault {
		options.AsPeer, options.BecamePeer = s.asPeer, func() { isPeer.Store(true) }
	}
	options.Founded = func(secrets []access.Secret, joins access.Token, addr string) {
		if _, terminal := terminalOf(env.stdout); terminal {
			showToken(env.stdout, shell.Local(), joins, addr)
			return
		}
		cfg := s.cfg.Config
		if cfg.Store == host.StoreMemory {
			file, err := writeTempSecrets(secrets)
			if err != nil {
				log.Warn().Err(err).Msg("created an encrypted ring, but could not save the ring's secret to a temporary file, so you cannot create join tokens for other servers; restart with --secret-file, and give every server the same secret")
				return
			}
			context.AfterFunc(stop, func() { _ = os.RemoveAll(filepath.Dir(file)) }) // what stays is for this user alone
			cfg.SecretFile = file
		}
		log.Info().Msgf(`created an encrypted ring; run "%s" on this machine to get a join token`, tokenCommand(cfg))
	}
	options.Listening = func() {
		if err := notifySystemd(env.environ); err != nil {
			log.Error().Err(err).Msg("cannot notify systemd, which will consider the start failed")
		}
	}
	serve := func() error { return host.Run(stop, now, s.cfg.Config, options) }
	err := runInterruptibly(now, serve)
	// Only the ring can tell that a token is missing, because a ring on this machine may need none.
	if !options.AsksForToken || !errors.Is(err, host.ErrNoToken) {
		return err
	}
	if err := s.askForToken(stop, env); err != nil {
		return err
	}
	return runInterruptibly(now, serve)
}

// warnIfNewData returns a hook that logs a warning if the server creates a ring and its data directory did not exist,
// because the operator may have meant another directory.
func warnIfNewData(cfg host.Config, log zerolog.Logger) func() error {
	if _, err := os.Stat(cfg.Data); cfg.Store == host.StoreMemory || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return sync.OnceValue(func() error {
		path, err := filepath.Abs(cfg.Data)
		log.Warn().Msgf("starting a new, empty ring because the data directory %s did not exist", path)
		return err
	})
}

// writeTempSecrets writes the secrets of an in-memory ring to a private temporary file, where "chordd token" can read
// them.
func writeTempSecrets(secrets []access.Secret) (file string, err error) {
	dir, err := os.MkdirTemp("", "chordd-")
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for _, s := range secrets {
		fmt.Fprintln(&text, s.Hex())
	}
	file = filepath.Join(dir, "secret")
	f, err := platform.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(text.String())
	return file, errors.Join(err, f.Close())
}

// runInterruptibly runs serve until it returns or a second signal arrives. In the latter case the operating system
// cleans up.
func runInterruptibly(now context.Context, serve func() error) error {
	done := make(chan error, 1)
	go func() { done <- serve() }()
	select {
	case err := <-done:
		return err
	case <-now.Done():
		if cause := context.Cause(now); errors.Is(cause, errInterrupted) {
			return cause
		}
		return <-done
	}
}

// hostOptions returns what all processes in this program share, with the metrics that every Go service shows.
func hostOptions(log zerolog.Logger) host.Options {
	b := version()
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "chord_build_info", Help: "Always 1. The labels identify the build.",
		ConstLabels: prometheus.Labels{"version": b.Version, "commit": b.Commit, "go": b.Go},
	})
	info.Set(1)
	return host.Options{Log: log, Version: b.Version, Profiles: profiles(), Collectors: []prometheus.Collector{
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), info, linesDropped,
	}}
}

// adviseListen says what to do if an address cannot be bound.
func adviseListen(e *host.ListenError) string {
	variable := envVariable(e.Setting)
	switch {
	case errors.Is(e, platform.EADDRINUSE):
		advice := fmt.Sprintf("choose another address with --%s or %s", e.Setting, variable)
		if e.Setting != flagListen {
			advice += ` ("off" disables it)`
		}
		return fmt.Sprintf("%s: %s is already in use, possibly by another chordd; stop that program, or %s", e.Setting, e.Addr, advice)
	case errors.Is(e, platform.EADDRNOTAVAIL):
		return fmt.Sprintf("%s: %s is not an address of this machine: choose one with --%s or %s", e.Setting, e.Addr, e.Setting, variable)
	case errors.Is(e, platform.EACCES):
		return fmt.Sprintf("%s: this user may not listen on %s; choose %s with --%s or %s", e.Setting, e.Addr, platform.PermittedPort, e.Setting, variable)
	}
	return e.Error()
}
