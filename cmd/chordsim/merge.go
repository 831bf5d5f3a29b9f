package main

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim/experiment"
)

const mergeLong = `Merge partial results of "chordsim sweep" into one report. The report is the same as if the whole sweep had run at
once. You can merge the results of a sweep that was split with --shard. You can also merge sweeps that differ only in
--seeds, if their seed ranges are consecutive, such as 1..10 and 11..20. PART is a result directory, or a directory that
contains several result directories.

The exit code is 4 if a part is missing, unfinished, or belongs to a different sweep.`

func newMerge(a *app) *cobra.Command {
	var f resultFlags
	cmd := &cobra.Command{
		Use:   "merge PART...",
		Short: "Merge the parts of a sweep",
		Long:  mergeLong,
		Example: `  chordsim merge /data/parts --out /data/result
  chordsim merge shard-00000-of-00002 shard-00001-of-00002
  chordsim merge seeds-1-to-10 seeds-11-to-20 --out seeds-1-to-20`,
		Args: cli.Args(cobra.MinimumNArgs(1)),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveFilterDirs
		},
		RunE: func(_ *cobra.Command, args []string) error {
			parts, err := experiment.FindParts(args...)
			if err != nil {
				return err
			}
			out := f.out
			if out == "" {
				out = filepath.Join(defaultOut, "merged")
			}
			d, r, err := experiment.Merge(out, f.fresh, parts...)
			if err != nil {
				return err
			}
			if err := a.show(d.Meta(), d, r, ""); err != nil {
				return err
			}
			return demanded(d.Meta().Name, d)
		},
	}
	f.add(cmd, defaultOut+"/merged")
	return cmd
}
