package main

import (
	"fmt"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node/store"
)

// newDowngradeCommand returns "chordd downgrade".
func newDowngradeCommand(env environment) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "downgrade DIR",
		Short: "Convert a stopped server's data directory for an older build",
		Long: `Convert a data directory from format 7 to format 6, so that builds up to commit a0ab3395 can open it. Stop the
server, run this command as the user who owns DIR, and then start the older build.

The command reads all records and removes the saved replies that make retries of Redis commands safe. Keys and values
do not change. If the command is interrupted, run it again. It refuses a directory that holds Redis streams.

Read "Downgrading" in docs/upgrading.md first. The older "chord gc-chunks --yes" deletes the elements of large Redis
collections that were renamed, unless you have rewritten them.`,
		Example: `  sudo -u chord chordd downgrade /var/lib/chord`,
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var read atomic.Int64
			bar := startBar(env.stderr, "read", "records", &read)
			converted, err := store.Downgrade(cmd.Context(), args[0], &read)
			bar.Stop()
			switch {
			case err != nil:
			case converted:
				_, err = fmt.Fprintf(env.stdout, "Converted %s to data format 6. Start the older build next.\n", args[0])
			default:
				_, err = fmt.Fprintf(env.stdout, "%s does not have data format 7, so nothing was changed.\n", args[0])
			}
			return err
		},
	}
	registerCompletions(cmd, cmd.Flags())
	return cmd
}
