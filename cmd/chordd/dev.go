package main

import (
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

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/rpc/access"
)

const (
	// devPortStep lies between two processes of --dev, so that the admin port of one stays clear of the next.
	devPortStep = 10
	// devAdminOffset is from a process's listen port to its admin port in --dev, as in the defaults.
	devAdminOffset = 2
	// devDoorStep lies between two doors for clients of the same system.
	devDoorStep = 1
)

// runDev is chordd --dev: a ring of several processes in this one, until it is told to stop.
func runDev(ctx context.Context, s *settings, env environment) error {
	log := s.logger(env)
	stop, now, release := stopContexts(ctx, env.signals(), log)
	defer release()
	d, err := startDev(stop, s.cfg, log)
	if err != nil {
		return err
	}
	stdout := cli.NewSpool(env.stdout)
	defer stdout.Flush()
	printBanner(cli.Page{Writer: stdout, Width: env.columns}, d.Ring, s.cfg.VNodes)
	return runInterruptibly(now, func() error { return d.Run(stop, now) })
}

func startDev(stop context.Context, cfg Config, log zerolog.Logger) (*host.Lab, error) {
	options := hostOptions(log)
	options.SpareDoors = true // a Redis on the usual port, for example, is no reason not to start
	return host.StartLab(stop, cfg.DevNodes, cfg.forDev, options)
}

// validateDev checks the ring of --dev.
func (c Config) validateDev() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.DevNodes < 1 {
		bad("dev-nodes: %d, want at least 1", c.DevNodes)
	}
	if name, _, err := host.SplitAddr(c.Listen); err == nil && !host.IsLoopback(name) && !c.Insecure {
		bad("listen: %s can be reached from other machines, and a ring of --dev is not encrypted: listen on 127.0.0.1, or add --insecure "+
			"if the network is trusted", c.Listen)
	}
	for _, a := range []struct {
		addr string
		step int
	}{{c.Listen, devPortStep}, {c.Gossip, devPortStep}, {c.Admin, devPortStep}, {c.Resp, devDoorStep}, {c.RespCluster, devDoorStep}, {c.Memcached, devDoorStep}} {
		if _, port, err := host.SplitAddr(a.addr); err == nil && port+(c.DevNodes-1)*a.step > 65535 { // no address: there is none
			bad("dev-nodes: %d processes from %s on, %d ports apart, need ports over 65535", c.DevNodes, a.addr, a.step)
		}
	}
	return errors.Join(errs...)
}

// forDev returns the configuration of a process of --dev, counted from 0.
func (c Config) forDev(i int) host.Config {
	own := c.Config
	own.Listen = host.ShiftPort(c.Listen, i*devPortStep)
	own.Gossip = host.ShiftPort(c.Gossip, i*devPortStep)
	if c.HasAdmin() {
		own.Admin = host.ShiftPort(c.Admin, i*devPortStep)
	}
	for _, door := range []*string{&own.Resp, &own.RespCluster, &own.Memcached} {
		*door = host.ShiftPort(*door, i*devDoorStep)
	}
	return own
}

// devDoor returns where clients of another system, which usually look at a port, come in at the first process of
// --dev: at the address of that process, and at any port if its own is any.
func (c Config) devDoor(usual int) string {
	name, port, err := host.SplitAddr(c.Listen)
	switch {
	case err != nil:
		return "" // that is reported
	case port == 0:
		usual = 0
	}
	return net.JoinHostPort(name, strconv.Itoa(usual))
}

// printBanner says what is there and what to type next.
func printBanner(w io.Writer, d host.Ring, nodes int) {
	var b strings.Builder
	processes := "one process"
	if len(d) > 1 {
		processes = fmt.Sprintf("%d processes", len(d))
	}
	fmt.Fprintf(&b, "A Chord ring of %s with %d nodes each, in memory: everything is gone when it stops.\n\n", processes, nodes)
	doors := map[string][]string{} // where clients of other systems come in, and where they do not, as a port is taken
	var taken []string
	for i, p := range d {
		fmt.Fprintf(&b, "  process %d   %s", i+1, p.Addr())
		if admin := p.AdminAddr(); admin != "" {
			fmt.Fprintf(&b, "   http://%s/", admin)
		}
		b.WriteString("\n")
		for _, door := range p.Doors() {
			if door.Taken {
				taken = append(taken, door.Addr)
			} else {
				doors[door.Setting] = append(doors[door.Setting], door.Addr)
			}
		}
	}
	b.WriteString("\n")
	for _, door := range []struct{ setting, name string }{{flagResp, "Redis"}, {flagCluster, "Redis Cluster"}, {flagMemcached, "memcached"}} {
		if at := doors[door.setting]; len(at) > 0 {
			fmt.Fprintf(&b, "  clients of %-13s  %s\n", door.name, portsOf(at))
		}
	}
	if len(taken) > 0 {
		fmt.Fprintf(&b, "  in use by others          %s\n", portsOf(taken))
	}
	if admin := d[0].AdminAddr(); admin != "" {
		fmt.Fprintf(&b, "\nSee it live, kill processes and watch it heal: http://%s/\n", admin)
	}
	server := ""
	used, err := access.UserContexts().InUse() // without --server, chord would call the ring of that
	if p := d[0].Addr(); p != DefaultConfig().Listen || used != nil || err != nil {
		server = " --server " + p
	}
	program, _ := os.Executable() // "" finds no neighbor
	client := clientCommand(program)
	fmt.Fprint(&b, "\nIn another shell:\n\n")
	for _, command := range []string{"put hello world", "get hello", "lookup hello --trace", "ring"} {
		fmt.Fprintf(&b, "  %s%s %s\n", client, server, command)
	}
	if at := doors[flagResp]; len(at) > 0 {
		_, port, _ := net.SplitHostPort(at[0])
		fmt.Fprintf(&b, "  redis-cli -p %s get hello\n", port)
	}
	fmt.Fprint(&b, "\nCtrl-C stops it.\n")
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
