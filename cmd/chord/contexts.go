package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc/access"
)

func newContext(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "List saved logins and choose the default",
		Long: `List the contexts that "chord login" has saved. A context holds the server addresses of a ring and
your token for that ring. chord looks for credentials in the following order, and uses the first
that it finds:

  1. The context named by --context or CHORD_CONTEXT. On a server's
     machine, you can give the path of the server's data directory or
     secret file in place of a context name. If you can read that path,
     you do not need to run "chord login".
  2. The token in CHORD_TOKEN, which is meant for programs.
  3. A context that lists one of the --server addresses.
  4. The default context. Without --server, chord connects to the ring
     of that context.
  5. The ring secret of the server on this machine, which usually
     requires sudo. chord finds the secret and the default address in
     /etc/chord/chordd.yaml, or in the file that CHORDD_CONFIG names. With
     --server, chord uses the secret only if that file lists the address.

chord connects without encryption if you pass --insecure. It also does so if it finds no credentials,
provided that you have no contexts or the server is on this machine.`,
		Example: `  chord context
  chord context use prod
  chord put hello world --context test`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				if slices.Contains(a.contextNames(), args[0]) {
					return cli.Usagef("context: %q is the name of a saved login, not a subcommand", args[0]).WithHint("To make it the default, run %q.", "chord context use "+args[0])
				}
				return cli.UnknownCommand(cmd, args[0])
			}
			return a.listContexts()
		},
	}
	var none bool
	use := &cobra.Command{
		Use:   "use NAME",
		Short: "Set the default context",
		Example: `  chord context use prod
  chord context use --none`,
		Args: func(cmd *cobra.Command, args []string) error {
			want := 1
			if none {
				want = 0
			}
			return cli.Args(cobra.ExactArgs(want))(cmd, args)
		},
		RunE: func(_ *cobra.Command, args []string) error {
			if none {
				return a.contexts.Use("")
			}
			return contextFailure(a.contexts.Use(args[0]))
		},
		ValidArgsFunction: a.completeContext,
	}
	use.Flags().BoolVar(&none, "none", false, "clear the default context, so that chord connects to this machine unless --server is given")
	remove := &cobra.Command{
		Use:               "remove NAME",
		Short:             "Remove a saved context",
		Long:              `Remove a saved context. This does not revoke the context's token: any other copy of the token stays valid until you run "chord revoke".`,
		Example:           `  chord context remove test`,
		Args:              cli.Args(cobra.ExactArgs(1)),
		RunE:              func(_ *cobra.Command, args []string) error { return contextFailure(a.contexts.Remove(args[0])) },
		ValidArgsFunction: a.completeContext,
	}
	cmd.AddCommand(use, remove)
	return cmd
}

func contextFailure(err error) error {
	if err == nil {
		return nil
	}
	return &cli.Failure{Exit: cli.ExitUsage, Code: "CONTEXT", Message: err.Error(), Err: err}
}

// completeContext offers the names of the contexts to the shell, for one argument.
func (a *app) completeContext(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return a.contextNames(), cobra.ShellCompDirectiveNoFileComp
}

func (a *app) contextNames() []string {
	all, _ := a.contexts.List() // a shell shows no errors
	names := make([]string, len(all))
	for i, c := range all {
		names[i] = c.Name
	}
	return names
}

type contextJSON struct {
	Name    string   `json:"name"`
	InUse   bool     `json:"in_use"`
	Ring    string   `json:"ring"`
	Servers []string `json:"servers"`
	Grant   string   `json:"grant"` // role and name, and the keys that may be used
}

func contextResult(c *access.Context, used bool) contextJSON {
	return contextJSON{c.Name, used, c.Ring, append([]string{}, c.Servers...), c.Token.Grant.String()}
}

func (a *app) listContexts() error {
	all, err := a.contexts.List()
	used, _ := a.contexts.InUse() // what is wrong with it is in err
	inUse := func(c *access.Context) bool { return used != nil && c.Name == used.Name }
	if a.JSON() {
		list := make([]contextJSON, len(all))
		for i, c := range all {
			list[i] = contextResult(c, inUse(c))
		}
		if err := a.PrintJSON(list); err != nil {
			return err
		}
		return contextFailure(err)
	}
	if len(all) == 0 && err == nil {
		a.Note(`No contexts. Create one with "chord login ADDR".`)
		return nil
	}
	tw := a.Page().Columns()
	fmt.Fprintln(tw, "\tcontext\tring\tservers\tidentity")
	for _, c := range all {
		mark := ""
		if inUse(c) {
			mark = "*"
		}
		server := strings.Join(c.Servers[:min(len(c.Servers), 1)], "")
		if more := len(c.Servers) - 1; more > 0 {
			server += fmt.Sprintf(" and %d more", more)
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\n", mark, c.Name, c.Ring, server, c.Token.Grant)
	}
	tw.Flush()
	return contextFailure(err)
}
