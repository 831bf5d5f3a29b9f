package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/rpc/access"
)

// runServe is chordd without --dev: one process, until it is told to stop.
func runServe(ctx context.Context, s *settings, env environment) error {
	log := s.logger(env)
	stop, now, release := stopContexts(ctx, env.signals(), log)
	defer release()
	options := hostOptions(log)
	options.Launch = launched(s.withData(os.Args), env.environ)
	options.MayBegin = warnIfNewData(s.cfg.Config, log)
	options.Founded = func(secrets []access.Secret, joins access.Token, addr string) {
		if _, terminal := terminalOf(env.stdout); terminal {
			showToken(env.stdout, joins, addr)
			return
		}
		cfg := s.cfg.Config
		if cfg.Store == host.StoreMemory {
			file, err := writeTempSecrets(secrets)
			if err != nil {
				log.Warn().Err(err).Msg("a new ring, encrypted, that nobody can join, because its secret is in memory only: start all processes with the same --secret-file")
				return
			}
			context.AfterFunc(stop, func() { _ = os.RemoveAll(filepath.Dir(file)) }) // what stays is for this user alone
			cfg.SecretFile = file
		}
		log.Info().Msgf("a new ring, encrypted: %q on this machine lets others in", tokenCommand(cfg))
	}
	options.Listening = func() {
		if err := notifySystemd(env.environ); err != nil {
			log.Error().Err(err).Msg("systemd will take this process for one that does not start")
		}
	}
	return runInterruptibly(now, func() error { return host.Run(stop, now, s.cfg.Config, options) })
}

// warnIfNewData has the log name a data directory that is not there yet when the process begins a new ring: perhaps
// another one was meant.
func warnIfNewData(cfg host.Config, log zerolog.Logger) func() error {
	if _, err := os.Stat(cfg.Data); cfg.Store == host.StoreMemory || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return sync.OnceValue(func() error {
		path, err := filepath.Abs(cfg.Data)
		log.Warn().Msgf("starting a new, empty ring: there was no data directory %s", path)
		return err
	})
}

// showToken tells a person at a terminal how other machines join a new encrypted ring. The token must not be in a log.
func showToken(terminal io.Writer, joins access.Token, addr string) {
	fmt.Fprintf(terminal, `A new ring, encrypted. To add a machine, run this there within an hour (who reads this line until then can take over the ring):

  %s=%s chordd --data /var/lib/chord --join %s

`, tokenVariable, joins.Text(), addr)
}

// writeTempSecrets writes those of a ring in memory to a file in a directory of its own, which only this user may read: who
// is to let others in needs them.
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
	return file, os.WriteFile(file, []byte(text.String()), 0o600)
}

// runInterruptibly runs what serves until it has ended, or a second signal has come: then the operating system cleans up.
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
		Name: "chord_build_info", Help: "1, labeled with the version of the program.",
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
	case errors.Is(e, syscall.EADDRINUSE):
		advice := fmt.Sprintf("choose another one with --%s or %s", e.Setting, variable)
		if e.Setting != flagListen {
			advice += `, or "off"`
		}
		return fmt.Sprintf("%s: %s is in use, perhaps by another chordd: stop that, or %s", e.Setting, e.Addr, advice)
	case errors.Is(e, syscall.EADDRNOTAVAIL):
		return fmt.Sprintf("%s: %s is not an address of this machine: choose one with --%s or %s", e.Setting, e.Addr, e.Setting, variable)
	case errors.Is(e, syscall.EACCES):
		return fmt.Sprintf("%s: %s: permission denied: choose a port over 1023 with --%s or %s", e.Setting, e.Addr, e.Setting, variable)
	}
	return e.Error()
}
