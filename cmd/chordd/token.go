package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/rpc/access"
)

const (
	// loginTokenTTL is the lifetime of a token that a person copies from one terminal to another.
	loginTokenTTL = time.Hour
	// maxJoinTime bounds tokens that let processes in: who has one can take over the ring.
	maxJoinTime = 24 * time.Hour
)

// tokenCommand is "chordd token" with what it takes to find the secret of a process with this configuration.
func tokenCommand(cfg host.Config) string {
	switch {
	case cfg.SecretFile != "":
		return "chordd token --secret-file " + shell.Quote(cfg.SecretFile)
	case slices.ContainsFunc(usualData, func(dir string) bool { return filepath.Clean(dir) == filepath.Clean(cfg.Data) }):
		return "chordd token"
	}
	return "chordd token --data " + shell.Quote(cfg.Data)
}

// newTokenCommand returns "chordd token".
func newTokenCommand(env environment) *cobra.Command {
	var from secretSource
	var who, ttl string
	var grant access.Grant
	var all, readAll bool
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create a token for a server, a client or an operator",
		Long: `Create a token that admits a server, a client or an operator to an encrypted ring. This command works offline but needs the ring's secret, so
run it on one of the ring's machines.

By default, the command creates a join token, which lets new servers join the ring for one hour. If --for names a
client or an operator, the command creates a login token, which you paste into "chord login" within one hour. If you
also pass --ttl, the token needs no login: give it to a program in the CHORD_TOKEN environment variable.`,
		Example: `  chordd token                                              # to add a server
  chordd token --for client:web --write app/                # for chord login
  chordd token --for client:shop --write shop/ --ttl never  # for a program
  chordd token --for client:jobs --db 16 --all --ttl never  # for one Redis database
  chordd token --for operator:alice`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cli.Usagef("token: this command takes no arguments, but was given %q", args[0]).WithHint("Use --for to say who the token is for: chordd token --for client:%s", strings.TrimPrefix(args[0], "client:"))
			}
			return nil
		},
		RunE: func(*cobra.Command, []string) error {
			if all {
				grant.All = access.WriteAll
			} else if readAll {
				grant.All = access.ReadAll
			}
			lasts, err := grantFor(&grant, who, ttl)
			if err != nil {
				return &cli.Failure{Exit: cli.ExitUsage, Message: err.Error(), Err: err}
			}
			secrets, err := from.read(env)
			if err != nil {
				return err
			}
			t, err := access.NewKeys(secrets).NewToken(grant, time.Now(), lasts)
			if err != nil {
				return &cli.Failure{Exit: cli.ExitUsage, Message: err.Error(), Err: err}
			}
			switch {
			case grant.Role == access.Process:
				fmt.Fprintf(env.stderr, "On the new machine, start chordd with --join set to the address of an existing server. Paste this token when it asks, or put the token in %s. Anyone who has the token can take over the ring.\n", tokenVariable)
			case grant.Login:
				fmt.Fprintln(env.stderr, `Valid for one hour. Run "chord login" with the address of a server, then paste this token:`)
			}
			_, err = fmt.Fprintln(env.stdout, t.Text())
			return err
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	from.flags(cmd)
	f.StringVar(&who, "for", "process", "who the token is for: client:`NAME`, operator:NAME, or the word \"process\" for a server")
	f.StringArrayVar(&grant.Read, "read", nil, "key `PREFIX` that the client may read; can be repeated")
	f.StringArrayVar(&grant.Write, "write", nil, "key `PREFIX` that the client may read and write; can be repeated")
	f.BoolVar(&all, "all", false, "allow the client to read and write all keys")
	f.BoolVar(&readAll, "read-all", false, "allow the client to read all keys")
	f.IntSliceVar(&grant.Databases, "db", nil, "limit the client to Redis database `N` (0 to 31); --read, --write, --all and --read-all then apply within that database. Databases 16 to 31 are those that --resp-single shows as 0 to 15. Can be repeated")
	f.StringVar(&ttl, "ttl", "", "lifetime of the token: a `TIME` such as 720h, or \"never\" for a token that does not expire. With --for, this flag creates a token that an application can use directly, without \"chord login\"")
	env.registerCompletions(cmd, f)
	return cmd
}

// grantFor fills in whom a token is for, and returns how long it is good; 0 for ever.
func grantFor(g *access.Grant, who, ttl string) (time.Duration, error) {
	role, name, _ := strings.Cut(who, ":")
	g.Role, g.Name = access.RoleOf(role), name
	lasts := loginTokenTTL
	switch {
	case ttl == "never":
		lasts = 0
	case ttl != "":
		var err error
		if lasts, err = typed.Duration(ttl); err != nil || lasts < time.Second {
			return 0, fmt.Errorf(`--ttl must be "never" or a duration of at least 1s, such as 720h, but is %q`, ttl)
		}
	}
	if g.Role == access.Process && (lasts == 0 || lasts > maxJoinTime) {
		return 0, fmt.Errorf("--ttl must be at most %v for a server's join token, but is %s", maxJoinTime, ttl)
	}
	if g.Role == access.Client && g.Read == nil && g.Write == nil && g.All == access.None {
		return 0, fmt.Errorf("--for %s: a client token needs access to keys; add --read, --write, --read-all or --all", who)
	}
	g.Login = g.Role != access.Process && ttl == ""
	if err := g.Check(); err != nil {
		return 0, fmt.Errorf("--for %s: %w", who, err)
	}
	return lasts, nil
}

// newSecretCommand returns "chordd secret".
func newSecretCommand(env environment) *cobra.Command {
	var from secretSource
	var replace bool
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Print the ring's secret in the format of --secret-file",
		Long: `Print the ring's secret in the format of --secret-file. Anyone who has the secret can act as any server or operator
until the secret is replaced.

If the secret has leaked, stop all servers, and run this command with --replace for each of them. Then start one
server, and let the others join it with a new token.`,
		Args: cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if replace {
				return replaceSecret(env, from)
			}
			secrets, err := from.read(env)
			for _, s := range secrets {
				fmt.Fprintln(env.stdout, s.Hex())
			}
			return err
		},
	}
	from.flags(cmd)
	cmd.Flags().BoolVar(&replace, "replace", false, "store a new secret in the data directory of a stopped server, which --data must name; all tokens become invalid")
	env.registerCompletions(cmd, cmd.Flags())
	return cmd
}

// newAuthorityCommand returns "chordd authority".
func newAuthorityCommand(env environment) *cobra.Command {
	var from secretSource
	cmd := &cobra.Command{
		Use:   "authority",
		Short: "Print the ring's CA certificate, for Redis and memcached clients",
		Long: `Print the certificate of the ring's certificate authority (CA). The certificate is not secret. Redis and memcached
clients on other machines need it to verify the server. Never add the certificate to a machine's system trust store,
because anyone who has the ring's secret could then impersonate any website.`,
		Example: `  chordd authority >ring.pem
  redis-cli -h 10.0.0.1 --tls --cacert ring.pem --user shop --askpass`,
		Args: cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secrets, err := from.read(env)
			if err != nil {
				return err
			}
			_, err = env.stdout.Write(access.NewKeys(secrets).Authorities())
			return err
		},
	}
	from.flags(cmd)
	env.registerCompletions(cmd, cmd.Flags())
	return cmd
}
