package main

import (
	"fmt"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/node/store"
)

// newDowngradeCommand returns "chordd downgrade".
func newDowngradeCommand(env environment) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "downgrade DIR",
		Short: "Convert a stopped server's data directory for an older build",
		Long: `Convert a data directory to the previous data format. Stop the server, run this command as the user who owns DIR,
and then start the older build. Keys and values do not change. If the command is interrupted, the directory keeps
its format.

From format 9 to format 8, for builds such as commit ec927ce1: first run "chord data-format 8" once, while all
servers are up. The command refuses a directory that holds keys or values above the limits of format 8.

From format 8 to format 7, for builds such as commit 2c016d55: first run "chord data-format 7" once, while all
servers are up. The command refuses a directory that still holds data in format 8.

From format 7 to format 6, for builds up to commit a0ab3395: the command removes the saved replies that make retries
of Redis commands safe. It refuses a directory that holds Redis streams. Each run lowers the directory by one
format.

Read "Downgrading" in docs/upgrading.md first. The "chord gc-chunks --yes" of format 6 deletes the elements of large
Redis collections that were renamed, unless you have rewritten them.`,
		Example: `  sudo -u chord chordd downgrade /var/lib/chord`,
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			was := upgrade.ReadDirectory(args[0])
			var read atomic.Int64
			bar := startBar(env.stderr, "read", "records", &read)
			converted, err := store.Downgrade(cmd.Context(), args[0], &read)
			bar.Stop()
			if err != nil {
				return err
			}
			if was.Step.Required() >= max(was.Format, redo.Format) {
				fmt.Fprintf(env.stderr, `Warning: when this server stopped, its ring refused older servers. If other servers are still running, `+
					`start this server with the current build, run "chord data-format %d", and then downgrade it again.`+"\n", was.Format-1)
			}
			switch {
			case !converted:
				_, err = fmt.Fprintf(env.stdout, "%s does not have data format 7, 8 or 9, so nothing was changed.\n", args[0])
			case was.Format > dataformat.Oldest:
				_, err = fmt.Fprintf(env.stdout, "Converted %s to data format %d. Start the older build next, or run this command again for data format %d.\n",
					args[0], was.Format-1, was.Format-2)
			default:
				_, err = fmt.Fprintf(env.stdout, "Converted %s to data format 6. Start the older build next.\n", args[0])
			}
			return err
		},
	}
	env.registerCompletions(cmd, cmd.Flags())
	return cmd
}
