package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/survey"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/sim/rehearsal"
)

// loadWindow is how long the load of a running ring is measured.
const loadWindow = 2 * time.Second

// liveFlags say how to reach a running ring.
type liveFlags struct {
	servers  []string
	context  string
	insecure bool
	timeout  time.Duration
}

func (f *liveFlags) add(fl *pflag.FlagSet) {
	fl.VarP(cli.NewList(&f.servers, "127.0.0.1:"+connect.DefaultPort), "server", "s", "`host:port` of any server in the ring; may be repeated")
	fl.StringVar(&f.context, "context", "", "credentials for an encrypted ring: the `NAME` of a saved login, or a server's data directory")
	fl.BoolVar(&f.insecure, "insecure", false, "connect without encryption, even to other machines")
	fl.DurationVar(&f.timeout, "timeout", 10*time.Second, "how long to wait for each response")
}

// clientConfig returns the settings for a client of the ring. The argument says whether the user has named the servers.
func (a *app) clientConfig(f liveFlags, named bool) (rpc.ClientConfig, error) {
	if f.timeout <= 0 {
		return rpc.ClientConfig{}, cli.Usagef("--timeout must be positive, but is %v", f.timeout)
	}
	if len(f.servers) == 0 {
		return rpc.ClientConfig{}, cli.Usagef("--server needs at least one address")
	}
	target := connect.Target{Named: named, Context: f.context, Insecure: f.insecure, Config: a.serverConfig}
	for _, typed := range f.servers {
		addr, err := connect.CompleteAddr(typed, connect.DefaultPort)
		if err != nil {
			return rpc.ClientConfig{}, cli.Usagef("--server %q: %v", typed, err)
		}
		target.Addrs = append(target.Addrs, addr)
	}
	choice, err := target.Choose(&a.Console, a.contexts)
	if err != nil {
		return rpc.ClientConfig{}, err
	}
	cfg := rpc.DefaultClientConfig(choice.Addrs...)
	cfg.Timeout, cfg.AttemptTimeout = f.timeout, f.timeout
	if choice.Login != nil {
		cfg.Access = choice.Login.Pass()
	}
	return cfg, nil
}

// observe reads a running ring.
func (a *app) observe(ctx context.Context, f liveFlags, named bool) (*rehearsal.Ring, error) {
	cfg, err := a.clientConfig(f, named)
	if err != nil {
		return nil, err
	}
	client, err := rpc.NewClient(cfg)
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	defer client.Close()
	r, err := readLive(ctx, client, cfg.Servers)
	if err == nil || ctx.Err() != nil {
		return r, errors.Join(err, context.Cause(ctx))
	}
	failure := &cli.Failure{Message: "cannot read the ring: " + err.Error(), Err: err}
	if errors.Is(err, access.ErrLogin) || errors.Is(err, access.ErrDenied) {
		failure.Exit, failure.Code = cli.ExitPermission, "PERMISSION"
		return nil, failure.WithHint(`A rehearsal needs an operator's login. Run "chord login", or choose credentials with --context.`)
	}
	failure.Exit, failure.Code, failure.Retryable = cli.ExitUnavailable, "UNAVAILABLE", true
	return nil, failure.WithHint(`Check the address and your login with "chord status".`)
}

func readLive(ctx context.Context, client survey.Client, entries []string) (*rehearsal.Ring, error) {
	found, err := survey.Discover(ctx, client, entries)
	if err != nil {
		return nil, err
	}
	o := rehearsal.Observation{Silent: slices.Sorted(maps.Keys(found.Silent)), Known: found.Known}
	if o.Earlier, err = found.Usage(ctx, client); err != nil {
		return nil, err
	}
	if pace.Sleep(ctx, loadWindow) != nil {
		return nil, context.Cause(ctx)
	}
	if o.Later, err = found.Details(ctx, client); err != nil {
		return nil, err
	}
	return o.Ring()
}
