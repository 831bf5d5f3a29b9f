package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/node/store"
)

func belongsToRoot(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	uid, _ := platform.Owner(info)
	return uid == 0
}

// explainPermission adds to the error of a restore how it is done where only root may write, as in what a service has.
func explainPermission(err error, command string, args []string) error {
	if !errors.Is(err, fs.ErrPermission) || os.Geteuid() <= 0 { // Windows reports -1
		return err
	}
	return &cli.Failure{
		Exit: cli.ExitOther, Message: err.Error(), Err: err,
		Hint: fmt.Sprintf("Run sudo %s %s %s instead. The restored files will belong to the owner of the directory.", command, shell.Quote(args[0]), shell.Quote(args[1])),
	}
}

// newRestoreCommand returns "chordd restore".
func newRestoreCommand(env environment) *cobra.Command {
	damaged := false
	cmd := &cobra.Command{
		Use:   "restore BACKUP DIR",
		Short: "Create a data directory from a backup",
		Long: `Verify a backup created by "chord backup" and copy it to DIR, which must be new or empty. The backup is not
modified, and may be on read-only media. If you run this command as root, the restored files belong to the owner of
DIR, or to the owner of its parent directory if DIR is new.

A server started on DIR has the identity and ring positions of the server that was backed up, so the two must never be
in the same ring. With --join, it looks for its ring only through those addresses. Without --join, it contacts the
servers of the ring that was backed up.

If the server finds that ring still running, it catches up from the other replicas, and newer writes win. Restoring one
server therefore does not roll back any data. To roll back, restore every server in the ring, or restore individual
keys with "chord import".`,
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
					Exit: cli.ExitUnhealthy, Message: fmt.Sprintf("%s contains corrupt data (places affected: %s), so nothing was copied", args[0], cli.GroupDigits(r.Corrupt)),
					Hint: `Run "chordd inspect" for details. Add --damaged to restore the readable records; the remaining records are in the backups that were taken of other servers at the same time.`,
				}
			}
			if !r.Listed {
				fmt.Fprintln(env.stderr, "Warning: this directory has no file list, so its completeness cannot be verified. If any files were not copied, writes may be missing.")
			}
			var copied atomic.Int64
			bar := startBar(env.stderr, "copy", "bytes", &copied)
			defer bar.Stop()
			if err := store.Restore(cmd.Context(), args[0], args[1], &copied); err != nil {
				return explainPermission(err, cmd.CommandPath(), args)
			}
			bar.Stop()
			_, err = fmt.Fprintf(env.stdout, "Restored %s records of server %x to %s. Start the server with --data %[3]s\n",
				cli.GroupDigits(r.Records), r.Identity.Process, args[1])
			if os.Geteuid() == 0 && belongsToRoot(args[1]) {
				fmt.Fprintf(env.stderr, "The directory belongs to root. If chordd runs as another user, run: chown -R USER %s\n", shell.Quote(args[1]))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&damaged, "damaged", false, "restore the readable records of a corrupt backup")
	env.registerCompletions(cmd, cmd.Flags())
	return cmd
}
