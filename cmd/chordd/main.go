package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/base/hugepages"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/node"
)

func main() {
	if os.Getenv("GOGC") == "" {
		paceHeap()
	}
	boundHeap(true) // until the settings are known
	go hugepages.Maintain()
	platform.EnableEscapes()
	stderr := spoolOf(os.Stderr)
	env := environment{
		args: os.Args[1:], environ: os.Environ(), installed: connect.InstalledFile(),
		stdout: os.Stdout, stderr: stderr, columns: cli.TerminalWidth(os.Stdout), signals: listenForSignals, killDelay: killDelay(runtime.GOOS),
	}
	if cli.IsTTY(os.Stdin) && cli.IsTTY(os.Stderr) {
		env.readHidden = func(ctx context.Context) (string, error) { return connect.ReadHidden(ctx, os.Stdin) }
	}
	code := run(context.Background(), env)
	stderr.Flush()
	os.Exit(code)
}

// listenForSignals is for a chordd that serves; all other commands end at once, as programs do.
func listenForSignals() <-chan os.Signal {
	signals := make(chan os.Signal, 2) // both of an impatient user
	signal.Notify(signals, append(cli.Hangup(), syscall.SIGTERM, syscall.SIGINT)...)
	return signals
}

// environment holds the program's inputs and outputs, so that tests can replace them.
type environment struct {
	args           []string
	environ        []string
	installed      string // the configuration file of this machine's server; may be empty
	stdout, stderr io.Writer
	columns        int                     // of the terminal that stdout is; 0: it is none
	signals        func() <-chan os.Signal // asks to stop; the second, to stop now; SIGHUP asks for nothing
	killDelay      time.Duration           // see killDelay

	readHidden func(context.Context) (string, error) // reads a line without echo; nil unless a user is at a terminal
}

// page takes text for people.
func (s environment) page() cli.Page { return cli.Page{Writer: s.stdout, Width: s.columns} }

// run executes a command line and returns the exit code.
func run(ctx context.Context, s environment) int {
	out := cli.NewOutput(s.stdout)
	s.stdout = out
	cmd := newRootCommand(s)
	cmd.SetErr(s.stderr)
	err := cli.Execute(ctx, cmd, out, s.args)
	if err == nil {
		return cli.ExitOK
	}
	f := explain(err)
	f.Print(s.stderr, "chordd", false, cli.Style{})
	return f.Exit
}

// explain turns any error into a failure, with what to do about it.
func explain(err error) *cli.Failure {
	if f := cli.AsFailure(err); f != nil {
		return f
	}
	f := &cli.Failure{Exit: cli.ExitOther, Message: strings.TrimRight(err.Error(), "\n"), Err: err}
	var config *configError
	var listen *host.ListenError
	var access *host.AccessError
	switch {
	case errors.As(err, &config):
		f.Exit, f.Hint = cli.ExitUsage, `Run "chordd config" with the same settings to see where each value comes from.`
	case errors.As(err, &access), errors.Is(err, node.ErrTaken):
		f.Exit = cli.ExitUsage // so that systemd does not try for ever
	case errors.As(err, &listen):
		f.Message = adviseListen(listen)
	case errors.Is(err, errInterrupted):
		f.Exit = cli.ExitInterrupted
	}
	return f
}

// newRootCommand returns chordd with its subcommands. Without one it serves.
func newRootCommand(env environment) *cobra.Command {
	s := newSettings()
	root := &cobra.Command{
		Use:   "chordd",
		Short: "Run a Chord server, which stores its share of the keys and serves clients",
		Long: `chordd runs one server of a Chord ring: a distributed hash table and replicated key-value store. All servers are equal, and each stores a
share of the keys.

Every setting can be a flag, an environment variable (--write-quorum is CHORDD_WRITE_QUORUM; separate list items with commas), or a key in
the YAML file given by --config. Flags override the environment, which overrides the file. "chordd config" shows the result.`,
		Example: `  chordd --dev         # five in-memory servers, for experiments
  chordd --dev=chord   # 32 servers that route as in the Chord paper
  chordd               # a single server, with its data in ./chord-data

  # add a second server on the same machine
  chordd --listen 127.0.0.1:7410 --admin 127.0.0.1:7412 \
         --data ./data2 --join 127.0.0.1:7400

  # the first of several peers; it prints the command for the others
  chordd --peer-to-peer --work-offline --listen :7400`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && args[0] == classroomName && s.cfg.Dev.on() {
				return cli.Usagef("the value of --dev needs an equals sign").WithHint("Did you mean %q?", "chordd --dev="+classroomName)
			}
			if len(args) > 0 {
				return cli.UnknownCommand(cmd, args[0])
			}
			return nil
		},
		Version: version().String(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := s.load(env.environ); err != nil {
				return err
			}
			if s.cfg.Dev.on() {
				return runDev(cmd.Context(), s, env)
			}
			return runServe(cmd.Context(), s, env)
		},
	}
	root.Flags().SortFlags = false
	root.Flags().AddFlagSet(s.flags)
	env.registerCompletions(root, s.flags)
	root.AddCommand(newConfigCommand(s, env), newInspectCommand(env), newRestoreCommand(env), newTokenCommand(env), newAuthorityCommand(env), newVersionCommand(env))
	rare := []*cobra.Command{newSalvageCommand(env), newDowngradeCommand(env), newSecretCommand(env), newPreStopCommand(env), newCreateSecretCommand(env)}
	cli.RareCommands(rare...)
	root.AddCommand(rare...)
	return root
}
