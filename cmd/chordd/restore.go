package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/shell"
	"github.com/chordkv/chord/node/store"
)

// explainPermission adds to the error of a restore how it is done where only root may write, as in what a service has.
func explainPermission(err error, command string, args []string) error {
	if !errors.Is(err, fs.ErrPermission) || os.Geteuid() == 0 {
		return err
	}
	return &cli.Failure{
		Exit: cli.ExitOther, Message: err.Error(), Err: err,
		Hint: fmt.Sprintf("sudo %s %s %s gives the files to the owner of the directory.", command, shell.Quote(args[0]), shell.Quote(args[1])),
	}
}

// newRestoreCommand returns "chordd restore".
func newRestoreCommand(env environment) *cobra.Command {
	damaged := false
	cmd := &cobra.Command{
		Use:   "restore BACKUP DIR",
		Short: "Make a data directory of a backup",
		Long: `Check a backup, which "chord backup" has made, and copy it to DIR, a new or empty directory, for a chordd to be started with. The backup stays as it is, and may
be on read-only media. What root restores belongs to the owner of DIR, or of the directory that DIR is made in.

The process that uses DIR is the one that was backed up, with its place on the ring: never start both. In a ring that has gone on meanwhile it gets
what it has missed from the others, and what was written since counts; to undo writes, restore all processes of the ring, or put single keys back with "chord
import".`,
		Example: `  chordd restore /mnt/backup/monday/10.0.0.1_7400 /var/lib/chord
  chordd --data /var/lib/chord --join 10.0.0.2:7400`,
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := inspectDir(cmd.Context(), args[0], env.stderr)
			if err != nil {
				return err
			}
			if r.Corrupt > 0 && !damaged {
				return &cli.Failure{
					Exit: cli.ExitUnhealthy, Message: fmt.Sprintf("%s is damaged in %s places: nothing was copied", args[0], cli.GroupDigits(r.Corrupt)),
					Hint: `"chordd inspect" shows where. --damaged restores the rest; other backups have what is missing, if they are of the same time.`,
				}
			}
			if !r.Listed {
				fmt.Fprintln(env.stderr, "This is no backup of this version, so it cannot be told whether all of its files are there: if some were not copied, writes may be missing.")
			}
			var copied atomic.Int64
			bar := startBar(env.stderr, "copy", "bytes", &copied)
			defer bar.Stop()
			if err := store.Restore(cmd.Context(), args[0], args[1], &copied); err != nil {
				return explainPermission(err, cmd.CommandPath(), args)
			}
			bar.Stop()
			_, err = fmt.Fprintf(env.stdout, "%s has the %s records of process %x: start it with --data %s\n", args[1], cli.GroupDigits(r.Records),
				r.Identity.Process, args[1])
			if info, e := os.Stat(args[1]); e == nil && os.Geteuid() == 0 && info.Sys().(*syscall.Stat_t).Uid == 0 {
				fmt.Fprintf(env.stderr, "It belongs to root. If chordd runs as another user: chown -R USER %s\n", shell.Quote(args[1]))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&damaged, "damaged", false, "restore a backup of which something cannot be read")
	registerCompletions(cmd, cmd.Flags())
	return cmd
}
