package main

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/forced"
)

// program is the name that errors begin with, and that the names of environment variables begin with in capitals.
const program = "chord"

// groupOperate is the group of the overview that has what is in no other.
const groupOperate = "operate"

const rootLong = `chord is the command-line client for a Chord ring. It reads and writes keys, inspects and operates
servers, and runs benchmarks.

Set --server to the address of any server in the ring. chord discovers the other servers from that
one. On a server's machine, "sudo chord" needs neither an address nor a login.

  chordd --dev                 start five local servers (in another shell)
  chord put hello world        store a value
  chord get hello              read it back
  chord lookup hello --trace   trace the lookup to the key's owner
  chord ring                   list all virtual nodes

Every flag has an environment variable: CHORD_TIMEOUT for --timeout, CHORD_SERVER for --server
(separate addresses with commas), and so on. The exception is --prefix of get, del and export.

Exit codes:
  0    success
  1    other failure
  2    invalid usage or input
  3    key not found
  4    condition not met; nothing was changed
  5    no server is reachable or ready; nothing was changed
  6    timeout, or the outcome of a write is unknown
  7    permission denied
  8    too few replicas responded; a write may have been applied
  9    unhealthy (doctor, status --check, ring --check)
  130  interrupted

With -o json, an error is written to standard error as {"error":{...}}. The inner object has the
fields "code", "message", "hint", "attempted" (the addresses that chord tried) and "retryable".`

// offlineReaders accept the answers of a peer that works offline, which may be stale. All others need a quorum.
var offlineReaders = []string{
	"put", "get", "del", "keys", "watch", "incr", "decr", "append", "prepend", "touch", "ttl", "mget", "mput", "mdel",
	"import", "export", "conflicts", "doctor", "dashboard", "bench",
}

func servedOffline(cmd *cobra.Command) bool {
	path := strings.Fields(cmd.CommandPath())
	return len(path) > 1 && slices.Contains(offlineReaders, path[1])
}

// newRoot returns the command tree over an app.
func newRoot(a *app) *cobra.Command {
	build := readVersion()
	root := a.Root(&cobra.Command{Use: program, Short: "Read, write, inspect and benchmark a Chord ring", Long: rootLong, Version: build.String()},
		func(cmd *cobra.Command) error {
			a.command, a.globals.serverNamed = cmd.Name(), cmd.Flags().Changed("server")
			a.globals.dbNamed = cmd.Flags().Changed("db")
			if !servedOffline(cmd) {
				cmd.SetContext(forced.RequireQuorum(cmd.Context()))
			}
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
	cli.AddGroup(root, "data", "Data:", append(data, newLock(a))...)
	for _, c := range slices.Concat(data, bulk) {
		c.Flags().DurationVar(&a.globals.wait, "wait", 0, "how long to wait for a key that is unavailable because it has no quorum; this time does not count toward --timeout")
		a.addDatabaseFlag(c)
	}
	cli.AddGroup(root, "ring", "Ring:", newLookup(a), newFingers(a), newRing(a), newStatus(a), newTop(a), newDoctor(a), newDashboard(a))
	cli.AddGroup(root, "bulk", "Bulk:", bulk...)
	cli.AddGroup(root, "measure", "Benchmarks:", newBench(a))
	cli.AddGroup(root, "access", "Access to an encrypted ring:", newLogin(a), newContext(a), newAccess(a), newRevoke(a))
	cli.AddGroup(root, groupOperate, "Operations:",
		newRepair(a), newRecover(a), newConflicts(a), newSnapshot(a), newBackup(a), newGCChunks(a), newDrain(a), newLeave(a), newDataFormat(a), a.NewVersion(program, build.String(), build))
	for _, c := range root.Commands() {
		switch c.Name() {
		case "mdel":
			cli.RareCommands(c)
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

// suggestChordd points the user to chordd for that program's commands, and passes all others to run.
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
	f.VarP(cli.NewList(&g.servers, "127.0.0.1:7400"), "server", "s", "`host:port` of any server in the ring; may be repeated")
	f.StringVar(&g.admin, "admin", "", "`host:port` of a server's admin port; if set, admin commands connect to this address instead of --server")
	a.AddOutputFlag(root)
	f.DurationVar(&g.timeout, "timeout", 5*time.Second, "timeout for each operation")
	f.StringVar(&g.consistency, "consistency", "quorum", "how many replicas must respond: \"one\", \"quorum\" or \"all\"")
	f.StringVar(&g.context, "context", "", "credentials for an encrypted ring: the `NAME` of a saved login (a context), or a server's data directory")
	f.BoolVar(&g.insecure, "insecure", false, "connect without encryption, even to other machines")
	a.AddQuietFlags(root)
	cli.CompleteWith(root, "consistency", "one", "quorum", "all")
}
