package main

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/dash"
)

const (
	minTopInterval = 100 * time.Millisecond
	// topDiscovery is how often a running chord top looks for servers that have joined or left.
	topDiscovery = 10 * time.Second
)

type topOptions struct {
	once     bool
	interval time.Duration
	limit    int
}

func newTop(a *app) *cobra.Command {
	var o topOptions
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show the busiest servers, the hottest keys and the slowest commands",
		Long: `Show each server's operations per second and latency, the hottest keys and hash tags, and the
slowest commands. Rates cover the last 5 seconds, and the slowest commands cover the last minute.

Redis, memcached and gRPC operations are counted once, on the server that received them from the
client. Under heavy load, the rates of keys and tags are estimated from a sample.

In a terminal, the display refreshes until you press Ctrl-C. In a pipe, or with --once or -o json,
chord top prints one report. In an encrypted ring, it requires an operator token.`,
		Example: `  chord top --server 10.0.0.1:7400
  chord top -o json | jq -r '.keys[0].name'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.top(cmd.Context(), o) },
	}
	f := cmd.Flags()
	f.BoolVar(&o.once, "once", false, "print one report, even in a terminal")
	f.DurationVar(&o.interval, "interval", time.Second, "time between refreshes")
	f.IntVar(&o.limit, "limit", 10, "maximum number of keys, of tags and of commands to list")
	return cmd
}

func (a *app) top(ctx context.Context, o topOptions) error {
	if o.interval < minTopInterval {
		return cli.Usagef("--interval must be at least %v, but is %v", minTopInterval, o.interval)
	}
	if o.limit < 1 || o.limit > dash.MaxTopRows {
		return cli.Usagef("--limit must be between 1 and %d, but is %d", dash.MaxTopRows, o.limit)
	}
	enter := func(ctx context.Context, c client) error { _, err := c.Hello(ctx); return err }
	if err := a.withClient(ctx, enter); err != nil { // its error explains best why no server responds
		return err
	}
	c, err := a.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	view, err := dash.Collect(ctx, a.globals.servers, c)
	if err != nil {
		return err
	}
	addrs := dash.TopAddrs(view)
	if a.StdoutTTY && !o.once && !a.JSON() && !a.Quiet {
		return a.followTop(ctx, c, addrs, o)
	}
	top := dash.CollectTop(ctx, addrs, c.Observe)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case a.JSON():
		return a.PrintJSON(topToJSON(top, o.limit))
	}
	a.Printf("%s\n", strings.Join(topLines(top, o.limit, 0, a.StyleFor(a.StdoutTTY)), "\n"))
	return nil
}

// Terminal control sequences. Line wrap is off while a frame is drawn, so the terminal cuts off lines that are too
// wide, however wide their characters are.
const (
	clearScreen = "\x1b[2J"
	beginFrame  = "\x1b[H\x1b[?7l"
	clearLine   = "\x1b[K"
	endFrame    = "\x1b[J\x1b[?7h"
)

// followTop redraws the report until ctx ends.
func (a *app) followTop(ctx context.Context, c client, addrs []string, o topOptions) error {
	var known atomic.Pointer[[]string]
	known.Store(&addrs)
	var discovery sync.WaitGroup
	defer discovery.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	discovery.Go(func() { // in the background, because servers that hang make it take seconds
		for pace.Sleep(ctx, topDiscovery) == nil {
			if view, err := dash.Collect(ctx, slices.Concat(a.globals.servers, *known.Load()), c); err == nil {
				found := dash.TopAddrs(view)
				known.Store(&found)
			}
		}
	})
	for first := clearScreen; ; first = "" {
		top := dash.CollectTop(ctx, *known.Load(), c.Observe)
		if ctx.Err() != nil {
			return nil
		}
		_, height, _ := term.GetSize(int(os.Stdout.Fd())) // 0 if unknown
		lines := topLines(top, o.limit, height-1, a.StyleFor(true))
		frame := first + beginFrame + clearLine + strings.Join(lines, "\n"+clearLine) + "\n" + endFrame
		if _, err := io.WriteString(a.Stdout, frame); err != nil || pace.Sleep(ctx, o.interval) != nil {
			return err
		}
	}
}
