package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/typed"
	"github.com/chordkv/chord/rpc/access"
)

const (
	// loginTokenTTL is how long a token is good that people copy from one window to another.
	loginTokenTTL = time.Hour
	// maxJoinTime bounds tokens that let processes in: who has one can take over the ring.
	maxJoinTime = 24 * time.Hour
)

// secretSource is where a command finds the secrets of the ring.
type secretSource struct{ data, file string }

// The data directories that are looked at if none is named: that of a chordd without --data, and that of the packages.
var usualData = []string{"./chord-data", "/var/lib/chord"}

func (s *secretSource) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.data, flagData, "", "`DIR` of a process of the ring (default "+strings.Join(usualData, ", else ")+")")
	cmd.Flags().StringVar(&s.file, flagSecretFile, "", "`FILE` with the secret of the ring, in place of --data")
}

// read returns the secrets. If no flag says where they are, the environment may, as for the process itself.
func (s *secretSource) read(environ []string) ([]access.Secret, error) {
	if s.data == "" && s.file == "" {
		for _, variable := range environ {
			name, value, _ := strings.Cut(variable, "=")
			switch name {
			case envVariable(flagData):
				s.data = value
			case envVariable(flagSecretFile):
				s.file = value
			default:
				continue
			}
			if err := typed.Path(value); err != nil {
				return nil, cli.Usagef("environment: %s=%q: %v", name, value, err)
			}
		}
	}
	if s.file != "" {
		return access.ReadSecrets(s.file)
	}
	dirs := usualData
	if s.data != "" {
		dirs = []string{s.data}
	}
	f := &cli.Failure{Exit: cli.ExitPrecondition, Message: "no secret of a ring in " + strings.Join(dirs, " or "), Hint: "Name the directory of a process of an encrypted ring with --data."}
	for _, dir := range dirs {
		kept, err := access.ReadFile(dir)
		switch {
		case errors.Is(err, os.ErrPermission):
			return nil, &cli.Failure{Exit: cli.ExitPermission, Message: err.Error(), Hint: "Run it as the user of chordd, or with sudo."}
		case err != nil:
			return nil, err
		case len(kept.Secrets) > 0:
			return kept.Secrets, nil
		case len(kept.Names) > 0:
			f.Hint = "The process of " + dir + " has it from a file: name that with --secret-file."
		}
	}
	return nil, f
}

// tokenCommand is "chordd token" with what it takes to find the secret of a process with this configuration.
func tokenCommand(cfg host.Config) string {
	switch {
	case cfg.SecretFile != "":
		return "chordd token --secret-file " + cfg.SecretFile
	case slices.ContainsFunc(usualData, func(dir string) bool { return filepath.Clean(dir) == filepath.Clean(cfg.Data) }):
		return "chordd token"
	}
	return "chordd token --data " + cfg.Data
}

// newTokenCommand returns "chordd token".
func newTokenCommand(env environment) *cobra.Command {
	var from secretSource
	var who, ttl string
	var grant access.Grant
	var all, readAll bool
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Make a token that lets a process, a client or an operator into the ring",
		Long: `Make a token that lets a process, a client or an operator into an encrypted ring. It needs no network, only the secret of the ring, so it runs on the
ring's machines.

Without --for it lets processes join, for an hour. With --for it is to be pasted into "chord login", also for an hour; with --ttl it is for a program, which
shows it as CHORD_TOKEN.`,
		Example: `  chordd token                                              # for one more machine
  chordd token --for client:web --write app/                # for chord login
  chordd token --for client:shop --write shop/ --ttl never  # for a program
  chordd token --for operator:alice`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cli.Usagef("token: takes no arguments, got %q", args[0]).WithHint("Name who it is for: chordd token --for client:%s", strings.TrimPrefix(args[0], "client:"))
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
			secrets, err := from.read(env.environ)
			if err != nil {
				return err
			}
			t, err := access.NewKeys(secrets).NewToken(grant, time.Now(), lasts)
			if err != nil {
				return &cli.Failure{Exit: cli.ExitUsage, Message: err.Error(), Err: err}
			}
			switch {
			case grant.Role == access.Process:
				fmt.Fprintf(env.stderr, "Start chordd with it as %s, and --join with the address of a process. Who has it can take over the ring.\n", tokenVariable)
			case grant.Login:
				fmt.Fprintln(env.stderr, `Good for an hour: run "chord login" with the address of a process, and paste:`)
			}
			_, err = fmt.Fprintln(env.stdout, t.Text())
			return err
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	from.flags(cmd)
	f.StringVar(&who, "for", "process", "whom it is for: process, client:`NAME` or operator:NAME")
	f.StringArrayVar(&grant.Read, "read", nil, "`PREFIX` of keys that the client may read; repeat it for several")
	f.StringArrayVar(&grant.Write, "write", nil, "`PREFIX` of keys that the client may read and write; repeat it for several")
	f.BoolVar(&all, "all", false, "the client may read and write all keys")
	f.BoolVar(&readAll, "read-all", false, "the client may read all keys")
	f.StringVar(&ttl, "ttl", "", "`TIME` that it is good for, for example 720h, or never: for a program that cannot log in")
	registerCompletions(cmd, f)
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
			return 0, fmt.Errorf("ttl: %q, want a time such as 720h, or never", ttl)
		}
	}
	if g.Role == access.Process && (lasts == 0 || lasts > maxJoinTime) {
		return 0, fmt.Errorf("ttl: %s, want at most %v for a token that lets processes in", ttl, maxJoinTime)
	}
	if g.Role == access.Client && g.Read == nil && g.Write == nil && g.All == access.None {
		return 0, fmt.Errorf("for %s: say which keys with --read, --write, --read-all or --all", who)
	}
	g.Login = g.Role != access.Process && ttl == ""
	if err := g.Check(); err != nil {
		return 0, fmt.Errorf("for %s: %w", who, err)
	}
	return lasts, nil
}

// newSecretCommand returns "chordd secret".
func newSecretCommand(env environment) *cobra.Command {
	var from secretSource
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Print the secret of the ring, as a secret file has it",
		Long:  `Print the secret of the ring, for a file that --secret-file names. Whoever has it is the ring: any process, any operator, until it is replaced.`,
		Args:  cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secrets, err := from.read(env.environ)
			for _, s := range secrets {
				fmt.Fprintln(env.stdout, s.Hex())
			}
			return err
		},
	}
	from.flags(cmd)
	registerCompletions(cmd, cmd.Flags())
	return cmd
}

// newAuthorityCommand returns "chordd authority".
func newAuthorityCommand(env environment) *cobra.Command {
	var from secretSource
	cmd := &cobra.Command{
		Use:   "authority",
		Short: "Print the certificate by which clients of Redis and memcached know the ring",
		Long: `Print the certificate of the ring's authority, which is no secret. Clients of Redis and memcached that come from other machines need it to check whom they
talk to. Never add it to the certificates that a machine trusts for everything: who has the secret of the ring could then pose as any web site.`,
		Example: `  chordd authority >ring.pem
  redis-cli -h 10.0.0.1 --tls --cacert ring.pem --user shop --askpass`,
		Args: cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secrets, err := from.read(env.environ)
			if err != nil {
				return err
			}
			_, err = env.stdout.Write(access.NewKeys(secrets).Authorities())
			return err
		},
	}
	from.flags(cmd)
	registerCompletions(cmd, cmd.Flags())
	return cmd
}
