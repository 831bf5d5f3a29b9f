package main

import (
	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
)

// program is the name that errors begin with, and that the names of environment variables begin with in capitals.
const program = "chordsim"

// groupOther is the group of the overview that has what is in no other.
const groupOther = "other"

// scenarioDocs documents the scenario format. It is a URL because users may not have the repository.
const scenarioDocs = "https://github.com/chordkv/chord/blob/main/sim/scenarios/README.md"

const rootLong = `chordsim runs chordd's protocol code in virtual time. In one process, it simulates a ring of between
three and a million nodes, with churn (nodes joining, leaving and crashing), faults and correctness checks.
The same seed always gives the same run.

  chordsim list                          list scenarios and experiments
  chordsim run first                     run a built-in scenario
  chordsim run my.yaml --set nodes=500   run your own, overriding a field
  chordsim experiment path-length        reproduce a figure of the Chord papers
  chordsim seeds --count 1000            search for a seed that fails a check
  chordsim sweep my.yaml --set network.loss=0,0.01,0.05 --seeds 1..10
  chordsim rehearse --server 10.0.0.1 --what 'kill zone b'

Each run writes a directory with a self-contained report.html, plots (PNG, SVG), all data (CSV, JSONL), and
params.json, which records the command, seed and commit needed to reproduce it.

Every flag can also be set with an environment variable. For example, CHORDSIM_OUT sets --out.

Exit codes:

  0    success
  1    a failure that is not listed below
  2    invalid command line or scenario
  4    the output directory contains unrelated files, or "chordsim merge" did
       not get all the parts of a sweep
  5    "chordsim rehearse" cannot reach the ring
  7    permission denied
  9    a correctness check failed, a check never ran because its preconditions
       were never met, or a result is too far from its expected value
  130  interrupted

With -o json, an error is printed to stderr as a JSON object. Its "error" field contains "code", "message", "hint" and
"retryable".`

// newRoot returns the command tree over an app.
func newRoot(a *app) *cobra.Command {
	root := a.Root(&cobra.Command{Use: program, Short: "Run chordd's protocol code in virtual time", Long: rootLong, Version: a.build.Line(program)},
		func(*cobra.Command) error {
			if err := a.globals.check(); err != nil {
				return err
			}
			return a.startProfiles()
		})
	addGlobalFlags(root, a)
	cli.AddGroup(root, "run", "Run:", newList(a), newRun(a), newExperiment(a), newRehearse(a))
	cli.AddGroup(root, "search", "Search for bugs:", newSeeds(a), newExplore(a), newReplay(a))
	cli.AddGroup(root, "measure", "Measure:", newSweep(a), newMerge(a), newBench(a))
	cli.AddGroup(root, groupOther, "Other:", a.NewVersion(program, a.build.Line(program), a.build))
	root.SetHelpCommandGroupID(groupOther)
	root.SetCompletionCommandGroupID(groupOther)
	return root
}

func addGlobalFlags(root *cobra.Command, a *app) {
	f, g := root.PersistentFlags(), &a.globals
	a.AddOutputFlag(root)
	f.IntVar(&g.workers, "workers", 0, "number of simulations to run in parallel; 0 means one per core. The number does not affect the results")
	a.AddQuietFlags(root)
	f.StringVar(&g.cpuProfile, "cpuprofile", "", "write a CPU profile to `file`, for go tool pprof")
	f.StringVar(&g.memProfile, "memprofile", "", "write an allocation profile to `file`")
}
