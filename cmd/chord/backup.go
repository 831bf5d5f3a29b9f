package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/replication"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func newBackup(a *app) *cobra.Command {
	var (
		all, strict bool
		wait        time.Duration
	)
	cmd := &cobra.Command{
		Use:   "backup DIR",
		Short: "Copy one server's data directory on its machine",
		Long: `Make the server at --server write a backup of its data directory to DIR. DIR must be a new
directory on the server's machine, on the same file system as the data directory. The backup
shares files with the data directory, so it takes almost no extra space. If the server runs as a
system service, it may be able to write only to its data directory; in that case, choose a DIR
inside the data directory.

The backup is crash-consistent and contains every write that this server has acknowledged. Copy
the backup to another machine, then delete DIR.

If the server is catching up after a restart or a pause, the command waits up to a minute for it to
finish. If the server is still behind after that minute, the backup is taken anyway and the
command prints a warning. With --strict, it also exits with code 1, and leaves the backup in DIR.

To verify a backup, run "chordd inspect DIR". To restore a backup into a new data directory
named NEW, run "chordd restore DIR NEW".

With --all, every server writes a backup to DIR/HOST_PORT on its own machine, where HOST and PORT
are the server's address. With --strict, the command also fails if a server that has replicas is
down. To restore the whole ring, restore every server's backup and start all the servers.

To save the whole ring to one file instead, use "chord snapshot save".

See https://github.com/chordkv/chord/blob/main/docs/server-backups.md`,
		Example: `  chord backup /var/lib/chord/backup/monday --strict
  chord backup /var/lib/chord/backup/monday --all --strict`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case !absolutePath.MatchString(args[0]):
				return cli.Usagef("the backup directory must be an absolute path on the server's machine, but is %q", args[0])
			case all && a.globals.admin != "":
				return cli.Usagef("--admin and --all cannot be used together")
			case wait <= 0:
				return cli.Usagef("--wait must be positive, but is %v", wait)
			}
			if all {
				return a.backupAll(cmd.Context(), args[0], wait, strict)
			}
			_, err := a.backup(cmd.Context(), args[0], wait, strict)
			return err
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "back up every server in the ring")
	cmd.Flags().BoolVar(&strict, "strict", false, "fail if a backup is not up to date")
	cmd.Flags().DurationVar(&wait, "wait", 5*time.Minute, "timeout for each server's backup")
	return cmd
}

type backupJSON struct {
	Addr    string `json:"addr"`
	Dir     string `json:"dir"` // on its machine
	Records int64  `json:"records"`
	Warning string `json:"warning,omitempty"`
}

// backup has the process at --server back itself up. It returns the replicas that this process considers down.
func (a *app) backup(ctx context.Context, dir string, wait time.Duration, strict bool) (down []string, err error) {
	err = a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		for _, lag := range c.status.GetReplication().GetBehind() {
			if replication.State(lag.GetState()) == replication.Down {
				down = append(down, lag.GetAddr())
			}
		}
		done, err := call(ctx, c, "backup", wait, c.Backup, &chordv1.BackupRequest{Dir: dir})
		if err != nil {
			return err
		}
		addr := a.globals.servers[0]
		if a.globals.admin != "" {
			addr = a.globals.admin
		}
		var stale error
		if strict && done.GetWarning() != "" {
			stale = &cli.Failure{
				Exit: cli.ExitOther, Code: "STALE", Retryable: true,
				Message: fmt.Sprintf("the backup of %s in %s is not up to date", addr, dir),
			}
		}
		if a.JSON() {
			return cmp.Or(stale, a.PrintJSON(backupJSON{addr, dir, done.GetRecords(), done.GetWarning()}))
		}
		if warning := done.GetWarning(); warning != "" { // also with --quiet
			fmt.Fprintf(a.ErrPage(), "Warning: %s: %s. Restoring this backup may corrupt Redis collections (hashes, lists, sets, sorted sets and streams), so take another backup when the ring is healthy.\n", addr, warning)
		}
		a.Printf("%s backed up %s to %s\n", addr, cli.Plural(done.GetRecords(), "record"), dir)
		return stale
	})
	return down, err
}

// backupAll has every process of the ring back itself up. One that fails does not keep the others from it.
func (a *app) backupAll(ctx context.Context, dir string, wait time.Duration, strict bool) error {
	addrs, silent, err := a.processes(ctx)
	if err != nil {
		return err
	}
	missing := 0
	miss := func(err error) { // which names the process
		missing++
		a.enrich(ctx, explain(err)).Print(a.ErrPage(), program, a.JSON(), a.StyleFor(a.StderrTTY))
	}
	var down []string // the ring no longer lists them, but they still have replicas
	for _, addr := range addrs {
		one := *a
		one.globals.servers = []string{addr}
		reported, err := one.backup(ctx, path.Join(dir, strings.ReplaceAll(addr, ":", "_")), wait, strict)
		if err != nil {
			miss(err)
		}
		down = append(down, reported...)
	}
	for _, addr := range slices.Sorted(maps.Keys(silent)) {
		miss(silent[addr])
	}
	slices.Sort(down)
	down = slices.DeleteFunc(slices.Compact(down), func(addr string) bool { return slices.Contains(addrs, addr) || silent[addr] != nil })
	for _, addr := range down {
		switch {
		case strict || missing > 0:
			miss(&cli.Failure{Exit: cli.ExitUnavailable, Code: "UNAVAILABLE", Message: addr + " is down, and was not backed up", Retryable: true})
		case !a.JSON(): // also with --quiet
			fmt.Fprintf(a.ErrPage(), "Warning: %s is down, and was not backed up.\n", addr)
		}
	}
	servers := len(addrs) + len(silent) + len(down)
	if missing > 0 && strict {
		return fmt.Errorf("%d of %d servers have no up-to-date backup", missing, servers)
	}
	if missing > 0 {
		return fmt.Errorf("%d of %d servers were not backed up", missing, servers)
	}
	return nil
}

// processes returns the addresses of the processes of the ring, in order, and why others do not answer at the addresses
// that the ring has of them. Where another process answers in place of one, that one is among those.
func (a *app) processes(ctx context.Context) (addrs []string, silent map[string]error, err error) {
	silent = make(map[string]error)
	err = a.withClient(ctx, func(ctx context.Context, c client) error {
		members, err := c.Ring(ctx, nil)
		for _, m := range members {
			if m.Err != nil {
				silent[m.Node.Addr] = m.Err
			} else {
				addrs = append(addrs, m.Node.Addr)
			}
		}
		return err
	})
	slices.Sort(addrs)
	return slices.Compact(addrs), silent, err
}

// absolutePath matches the absolute paths of Unix and Windows, because the server may run on another system than chord.
var absolutePath = regexp.MustCompile(`^(/|[A-Za-z]:[/\\]|\\\\)`)
