package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/rpc/access"
)

const (
	// devPortStep separates the listen ports of two --dev servers, so that each has room for its gossip and admin
	// ports.
	devPortStep = 10
	// devAdminOffset is the distance from a --dev server's listen port to its admin port, as in the defaults.
	devAdminOffset = 2
	// devDoorStep separates the Redis or memcached ports of two --dev servers.
	devDoorStep = 1
	// bannerServers is how many servers the banner of --dev=chord lists before it skips to the last one.
	bannerServers = 2
)

// runDev implements chordd --dev. It runs several servers in this process until it receives a signal.
func runDev(ctx context.Context, s *settings, env environment) error {
	log := s.logger(env)
	stop, now, _, release := stopContexts(ctx, env.signals(), 0, nil, log)
	defer release()
	d, err := startDev(stop, s.cfg, log)
	if err != nil {
		return err
	}
	stdout := cli.NewSpool(env.stdout)
	defer stdout.Flush()
	printBanner(cli.Page{Writer: stdout, Width: env.columns}, d.Ring, s.cfg, env.hasServerConfig())
	return runInterruptibly(now, func() error { return d.Run(stop, now) })
}

func startDev(stop context.Context, cfg Config, log zerolog.Logger) (*host.Lab, error) {
	options := hostOptions(log)
	options.SpareDoors = true // a Redis on the usual port, for example, is no reason not to start
	options.RandomIDs = cfg.Dev == devClassroom
	return host.StartLab(stop, cfg.DevNodes, cfg.forDev, options)
}

// validateDev checks the ring of --dev.
func (c Config) validateDev() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.DevNodes < 1 {
		bad("dev-servers must be at least 1, but is %d", c.DevNodes)
	}
	if name, _, err := address.Split(c.Listen); err == nil && !address.IsLoopback(name) && !c.Insecure {
		bad("listen: %s is reachable from other machines, but --dev does not encrypt traffic; listen on 127.0.0.1, or add --insecure "+
			"if the network is trusted", c.Listen)
	}
	for _, a := range []struct {
		addr string
		step int
	}{
		{c.Listen, devPortStep},
		{c.Gossip, devPortStep},
		{c.Admin, devPortStep},
		{c.Resp, devDoorStep},
		{c.RespCluster, devDoorStep},
		{c.RespSingle, devDoorStep},
		{c.RespReplica, devDoorStep},
		{c.RespSentinel, devDoorStep},
		{c.Memcached, devDoorStep},
	} {
		if _, port, err := address.Split(a.addr); err == nil && port+(c.DevNodes-1)*a.step > 65535 { // no address: there is none
			bad("dev-servers: %d servers would need ports above 65535, because the first listens on %s and the ports are %d apart", c.DevNodes, a.addr, a.step)
		}
	}
	return errors.Join(errs...)
}

// forDev returns the configuration of server i of --dev, counting from 0.
func (c Config) forDev(i int) host.Config {
	own := c.Config
	own.Listen = address.ShiftPort(c.Listen, i*devPortStep)
	own.Gossip = address.ShiftPort(c.Gossip, i*devPortStep)
	if c.HasAdmin() {
		own.Admin = address.ShiftPort(c.Admin, i*devPortStep)
	}
	for _, door := range []*string{&own.Resp, &own.RespCluster, &own.RespSingle, &own.RespReplica, &own.RespSentinel, &own.Memcached} {
		*door = address.ShiftPort(*door, i*devDoorStep)
	}
	return own
}

// devDoor returns the first --dev server's address for a protocol with the given standard port. If --listen has port 0,
// so does the result.
func (c Config) devDoor(usual int) string {
	name, port, err := address.Split(c.Listen)
	switch {
	case err != nil:
		return "" // that is reported
	case port == 0:
		usual = 0
	}
	return net.JoinHostPort(name, strconv.Itoa(usual))
}

// printBanner lists the addresses of the ring, and suggests commands to try.
func printBanner(w io.Writer, d host.Ring, cfg Config, installed bool) {
	var b strings.Builder
	each := " each"
	if len(d) == 1 {
		each = ""
	}
	fmt.Fprintf(&b, "Started a Chord ring of %s with %s%s.\n", cli.Plural(int64(len(d)), "server"),
		cli.Plural(int64(cfg.VNodes), "virtual node"), each)
	classroom := cfg.Dev == devClassroom
	if classroom && cfg.RoutingPeers == 0 {
		b.WriteString("Lookups use only finger tables and successor lists, as in the Chord paper.\n")
	}
	b.WriteString("Data is kept in memory and is lost on exit.\n\n")
	doors := map[string][]string{} // open addresses, by setting
	var taken, forbidden []string
	for i, p := range d {
		switch {
		case !classroom || i < bannerServers || i == len(d)-1:
			fmt.Fprintf(&b, "  server %-*d   %s", len(strconv.Itoa(len(d))), i+1, p.Addr())
			if admin := p.AdminAddr(); admin != "" {
				fmt.Fprintf(&b, "   http://%s/", admin)
			}
			b.WriteString("\n")
		case i == bannerServers:
			b.WriteString("  ...\n")
		}
		for _, door := range p.Doors() {
			switch {
			case door.Skipped == nil:
				doors[door.Setting] = append(doors[door.Setting], door.Addr)
			case errors.Is(door.Skipped, platform.EACCES):
				forbidden = append(forbidden, door.Addr)
			default:
				taken = append(taken, door.Addr)
			}
		}
	}
	if len(doors)+len(taken)+len(forbidden) > 0 {
		b.WriteString("\n")
	}
	for _, door := range []struct{ setting, name string }{
		{flagResp, "Redis"}, {flagSingle, "Single Redis"}, {flagReplica, "Replica"}, {flagSentinel, "Sentinel"}, {flagCluster, "Redis Cluster"}, {flagMemcached, "memcached"},
	} {
		if at := doors[door.setting]; len(at) > 0 {
			fmt.Fprintf(&b, "  %-13s  %s\n", door.name, portsOf(at))
		}
	}
	if len(taken) > 0 {
		fmt.Fprintf(&b, "  already in use, so skipped: %s\n", portsOf(taken))
	}
	if len(forbidden) > 0 {
		fmt.Fprintf(&b, "  not permitted, so skipped: %s\n", portsOf(forbidden))
	}
	if admin := d[0].AdminAddr(); admin != "" {
		what := "kill a server and watch the ring recover"
		if classroom {
			what = "open a server to see its fingers"
		}
		fmt.Fprintf(&b, "\nDashboard (%s): http://%s/\n", what, admin)
	}
	server := ""
	used, err := access.UserContexts().InUse() // without --server, chord would call that ring, or the installed one
	if p := d[0].Addr(); p != DefaultConfig().Listen || installed || used != nil || err != nil {
		server = " --server " + p
	}
	program, _ := os.Executable() // "" finds no neighbor
	client := clientCommand(program)
	fmt.Fprint(&b, "\nTry it from another shell:\n\n")
	commands := []string{"put hello world", "get hello", "lookup hello --trace", "ring"}
	if classroom {
		commands = []string{"ring", "fingers", "lookup hello --trace", "lookup hello --trace --style recursive"}
	}
	for _, command := range commands {
		fmt.Fprintf(&b, "  %s%s %s\n", client, server, command)
	}
	if at := doors[flagResp]; len(at) > 0 {
		_, port, _ := net.SplitHostPort(at[0])
		fmt.Fprintf(&b, "  redis-cli -p %s get hello\n", port)
	}
	fmt.Fprint(&b, "\nPress Ctrl-C to stop.\n")
	_, _ = io.WriteString(w, b.String()) // a Spool does not fail
}

// portsOf writes addresses of one host: 127.0.0.1:6379, 6380.
func portsOf(addrs []string) string {
	text := addrs[0]
	for _, addr := range addrs[1:] {
		_, port, _ := net.SplitHostPort(addr)
		text += ", " + port
	}
	return text
}

// clientCommand returns what to type for chord: its name if a shell finds it, its path if it lies beside this program,
// and what works in a checkout else.
func clientCommand(program string) string {
	if _, err := exec.LookPath("chord"); err == nil {
		return "chord"
	}
	beside, err := exec.LookPath(filepath.Join(filepath.Dir(program), "chord"))
	if program == "" || err != nil {
		return "go run ./cmd/chord"
	}
	if here, err := os.Getwd(); err == nil {
		if short, err := filepath.Rel(here, beside); err == nil && !strings.HasPrefix(short, "..") {
			return "." + string(filepath.Separator) + short
		}
	}
	return beside
}

// hasServerConfig reports whether chord may find the configuration of another server on this machine.
func (s environment) hasServerConfig() bool {
	file := cmp.Or(s.variable(connect.ConfigVariable), s.installed)
	info, err := os.Stat(file)
	if err != nil {
		return os.IsPermission(err)
	}
	return info.Mode().IsRegular()
}
