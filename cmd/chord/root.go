package main

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
)

// program is the name that errors begin with, and that the names of environment variables begin with in capitals.
const program = "chord"

// groupOperate is the group of the overview that has what is in no other.
const groupOperate = "operate"

const rootLong = `chord reads and writes keys on a Chord ring, shows the ring, and measures it.

Any process of the ring will do as --server: chord learns the others from it.

  chordd --dev                      start a ring of five processes on this machine, in another shell
  chord put hello world             store a value
  chord get hello                   read it
  chord lookup hello --trace        see the way to the nodes that hold it
  chord ring                        see all nodes

Every flag can be set in the environment: --timeout is CHORD_TIMEOUT, --server is CHORD_SERVER
(several with commas between).

Exit codes: 0 ok, 1 other failure, 2 usage or input that cannot work, 3 not found, 4 condition not
met (nothing was changed), 5 unavailable (nothing was changed), 6 timeout or outcome unknown,
7 permission, 8 too few copies answered, 9 unhealthy (doctor, status --check, ring
--check), 130 interrupted. With -o json, errors are JSON on stderr too:
{"error":{"code","message","hint","attempted","retryable"}}.`

// newRoot returns the command tree over an app.
func newRoot(a *app) *cobra.Command {
	build := readVersion()
	root := a.Root(&cobra.Command{Use: program, Short: "Read, write, look into and measure a Chord ring", Long: rootLong, Version: build.String()},
		func(cmd *cobra.Command) error {
			a.command, a.globals.serverNamed = cmd.Name(), cmd.Flags().Changed("server")
			return a.globals.check()
		})
	root.SetIn(a.stdin)
	root.RunE = suggestChordd(root.RunE)
	addGlobalFlags(root, a)
	if err := root.RegisterFlagCompletionFunc("context", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return a.contextNames(), cobra.ShellCompDirectiveDefault // or a path
	}); err != nil {
		panic(err) // no such flag
	}
	data := []*cobra.Command{
		newPut(a), newGet(a), newDel(a), newKeys(a), newWatch(a), newCas(a), newIncr(a), newDecr(a), newAppend(a), newPrepend(a), newTouch(a), newTTL(a),
	}
	bulk := []*cobra.Command{newMGet(a), newMPut(a), newMDel(a), newImport(a), newExport(a)}
	cli.AddGroup(root, "data", "Data:", data...)
	for _, c := range slices.Concat(data, bulk) {
		c.Flags().DurationVar(&a.globals.wait, "wait", 0, "how long an operation may wait besides for closed keys, most copies of which are away")
	}
	cli.AddGroup(root, "ring", "Ring:", newLookup(a), newRing(a), newStatus(a), newDoctor(a), newDashboard(a))
	cli.AddGroup(root, "bulk", "Bulk:", bulk...)
	cli.AddGroup(root, "measure", "Measure:", newBench(a))
	cli.AddGroup(root, "access", "Access to an encrypted ring:", newLogin(a), newContext(a), newAccess(a), newRevoke(a))
	cli.AddGroup(root, groupOperate, "Operate:",
		newRepair(a), newRecover(a), newBackup(a), newGCChunks(a), newDrain(a), newLeave(a), a.NewVersion(program, build.String(), build))
	for _, c := range root.Commands() {
		switch c.Name() {
		case "mget", "mdel": // mput and import are what one looks for
			cli.RareCommands(c)
		case "lookup":
			cli.Rare(c.Flags(), "style")
		case "import":
			cli.Rare(c.Flags(), "in-flight", "max-failures", "checkpoint")
		case "bench":
			cli.Rare(c.Flags(), "zipf-exponent")
		}
	}
	cli.Rare(root.PersistentFlags(), "no-color", "no-progress")
	root.SetHelpCommandGroupID(groupOperate)
	root.SetCompletionCommandGroupID(groupOperate)
	return root
}

// suggestChordd refuses words that mean the other program, and leaves the rest to run.
func suggestChordd(run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		meant := ""
		if len(args) > 0 {
			switch args[0] {
			case "restore", "inspect", "secret", "token":
				meant = "chordd " + args[0]
			case "start", "run", "serve", "server":
				meant = "chordd"
			}
		}
		if meant == "" {
			return run(cmd, args)
		}
		return cli.Usagef("unknown command %q for %q", args[0], program).WithHint("Did you mean %q?", meant)
	}
}

func addGlobalFlags(root *cobra.Command, a *app) {
	f, g := root.PersistentFlags(), &a.globals
	f.VarP(cli.NewList(&g.servers, "127.0.0.1:7400"), "server", "s", "`host:port` of a process of the ring; repeat it for more")
	f.StringVar(&g.admin, "admin", "", "`host:port` of a process's admin listener, to operate it there and not at --server")
	a.AddOutputFlag(root)
	f.DurationVar(&g.timeout, "timeout", 5*time.Second, "how long an operation may take")
	f.StringVar(&g.consistency, "consistency", "quorum", "copies that must answer: one, quorum or all")
	f.StringVar(&g.context, "context", "", "who you are to an encrypted ring: `NAME` of a context, or the data directory of a process")
	f.BoolVar(&g.insecure, "insecure", false, "speak plaintext, also with other machines")
	a.AddQuietFlags(root)
	cli.CompleteWith(root, "consistency", "one", "quorum", "all")
}
