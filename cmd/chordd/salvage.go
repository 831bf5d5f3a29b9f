package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// newSalvageCommand returns "chordd salvage".
func newSalvageCommand(env environment) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "salvage STORE",
		Short: "Keep the readable records of a stopped server's corrupt store",
		Long: `Replace a corrupt store with one that has its readable records. STORE is the subdirectory "records" of a data
directory or backup, or a subdirectory with records that were set aside or written offline. Run the command as the user
who owns it. The original files are moved to a directory beside STORE, or inside it if STORE is on another file system.
The command refuses an intact store. If it is interrupted, run it again.

The output names each table (*.sst) and log that could not be read completely. A table that is truncated, or whose
footer or index is corrupt, can lose all its records, which may be most of the store. Prefer a backup in that case.

Keys can be missing or have older values afterward, deleted keys can reappear, and a transaction can be partly applied.
If the ring continues with these records, "chord doctor" reports the loss.

If the ring is still running, the server sets all salvaged records aside and joins as a new replica, which the other
servers refill. If keys stay unavailable, run "chord recover". Then bring the records back with
"chord export --set-aside" and "chord import", before clients resume, because the import overwrites newer values. The
import does not repeat deletes.

If you salvage a majority of the replicas, the ring prefers any intact server, however outdated. To merge the records of
all servers instead, including deletes, do this before you start a salvaged server: stop all servers, run
"chordd restore DIR COPY" for each intact one, replace its DIR/records with COPY/records, and start all servers.`,
		Example: `  sudo -u chord chordd salvage /var/lib/chord/records`,
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var read atomic.Int64
			bar := startBar(env.stderr, "read", "records", &read)
			s, err := store.Salvage(cmd.Context(), args[0], &read)
			bar.Stop()
			if err != nil {
				return err
			}
			dir, err := filepath.Abs(args[0])
			if err != nil {
				return err
			}
			_, err = fmt.Fprint(env.stdout, describeSalvage(dir, s))
			return err
		},
	}
	env.registerCompletions(cmd, cmd.Flags())
	return cmd
}

// describeSalvage returns the command's output for the store at an absolute path.
func describeSalvage(dir string, s store.Salvaged) string {
	var text strings.Builder
	fmt.Fprintf(&text, "Records kept: %s. Keys may be missing or outdated, and deleted keys may have reappeared.\n", cli.GroupDigits(s.Records))
	for _, file := range s.Skipped {
		fmt.Fprintln(&text, file)
	}
	fmt.Fprintf(&text, "The original files are in %s, which you can delete when you no longer need them.\n", s.Original)
	data := filepath.Dir(dir)
	if records := filepath.Join(data, "records"); dir == records {
		fmt.Fprintln(&text, `If you salvage a majority of a ring's replicas, follow "chordd salvage --help" before you start them, or the ring can continue with outdated data.`)
	} else if !slices.Contains(archive.Directories(data), dir) {
		fmt.Fprintf(&text, "The server does not read %s. To use this store, move any new %s elsewhere, and move the store back to that path.\n", dir, records)
	}
	return text.String()
}

// explainCorrupt adds the remedy to the error for a data directory or backup whose store cannot be opened.
func explainCorrupt(err error, dir string) error {
	if !errors.Is(err, node.ErrCorrupt) {
		return err
	}
	return &cli.Failure{
		Exit: cli.ExitOther, Message: err.Error(), Err: err,
		Hint: "If no other server or backup has the keys, keep the readable records with: chordd salvage " + shell.Quote(filepath.Join(dir, "records")),
	}
}
