package cli_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
)

// flags are of every type that the commands use.
type flags struct {
	count    int
	seed     uint64
	sizes    []int
	rate     float64
	quiet    bool
	timeout  time.Duration
	servers  []string
	noColors string
}

func execute(root *cobra.Command, args ...string) error {
	return cli.Execute(context.Background(), root, cli.NewOutput(io.Discard), args)
}

// TestDecimal: zeros in front of a number, as "seq -w" writes them, change nothing.
func TestDecimal(t *testing.T) {
	root, sub := &cobra.Command{Use: "prog"}, &cobra.Command{Use: "sub", Run: func(*cobra.Command, []string) {}}
	root.AddCommand(sub)
	many, seed := root.PersistentFlags().Int("many", 1, ""), sub.Flags().Uint64("seed", 1, "")
	for text, want := range map[string]int{"010": 10, "008": 8, "000": 0, "0": 0, "0x10": 16, "0o10": 8, "7": 7} {
		if err := execute(root, "sub", "--many", text, "--seed", text); err != nil || *many != want || *seed != uint64(want) {
			t.Errorf("%s: got %d and %d, %v, want %d", text, *many, *seed, err, want)
		}
	}
}

// newCommand returns the command "prog", with a subcommand "run" that has all the flags.
func newCommand(f *flags, lookupEnv func(string) (string, bool)) *cobra.Command {
	root := &cobra.Command{Use: "prog", SilenceErrors: true, SilenceUsage: true}
	root.SetFlagErrorFunc(cli.FlagError)
	root.Args = cobra.ArbitraryArgs
	root.RunE = func(cmd *cobra.Command, args []string) error { return cli.UnknownCommand(cmd, args[0]) }
	run := &cobra.Command{
		Use: "run WORLD", Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, _ []string) error { return cli.SetFromEnv("prog", cmd.Flags(), lookupEnv) },
	}
	fl := run.Flags()
	fl.IntVar(&f.count, "count", 1, "")
	fl.Uint64Var(&f.seed, "seed", 1, "")
	fl.IntSliceVar(&f.sizes, "sizes", nil, "")
	fl.Float64Var(&f.rate, "rate", 1, "")
	fl.BoolVar(&f.quiet, "quiet", false, "")
	fl.StringSliceVar(&f.servers, "server", nil, "")
	fl.StringVar(&f.noColors, "no-colors", "", "")
	root.PersistentFlags().DurationVar(&f.timeout, "timeout", time.Second, "")
	report := &cobra.Command{Use: "report", SuggestFor: []string{"summary"}, Args: cli.NoArgs, Run: func(*cobra.Command, []string) {}}
	report.Flags().String("server", "", "")
	cli.AlsoCalled(report, "server", "address")
	root.AddCommand(run, report)
	root.AddCommand(&cobra.Command{Use: "store KEY VALUE", Args: cli.Args(cobra.ExactArgs(2)), Run: func(*cobra.Command, []string) {}})
	return root
}

// TestWrongLines: what is wrong, what would be right, and what may have been meant.
func TestWrongLines(t *testing.T) {
	for _, tc := range []struct{ line, message, hint string }{
		{"run w --coutn 5", "run: unknown flag: --coutn", `Did you mean --count? Run "prog run --help" to list the flags.`},
		{"run w --timout 5s", "run: unknown flag: --timout", `Did you mean --timeout? Run "prog run --help" to list the flags.`},
		{"report --address x", "report: unknown flag: --address", `Did you mean --server? Run "prog report --help" to list the flags.`},
		{"run w --frobnicate", "run: unknown flag: --frobnicate", `Run "prog run --help" to list the flags.`},
		{"run w -Z", "run: unknown shorthand flag: 'Z' in -Z", `Run "prog run --help" to list the flags.`},
		{"store k -12", "store: unknown shorthand flag: '1' in -12", `Run "prog store --help" to list the flags. Put "--" before a key or value that starts with a dash.`},
		{"store -hello v", "store: unknown shorthand flag: 'e' in -ello", `Run "prog store --help" to list the flags. Put "--" before a key or value that starts with a dash.`},
		{"run w --count", "run: flag needs an argument: --count", `Run "prog run --help" to list the flags.`},
		{"run w --count some", `run: --count "some": the value must be an integer`, `Run "prog run --help" to list the flags.`},
		{"run w --seed -1", `run: --seed "-1": the value must be a non-negative integer`, `Run "prog run --help" to list the flags.`},
		{"run w --sizes 1,x", `run: --sizes "1,x": the value must be a comma-separated list of integers`, `Run "prog run --help" to list the flags.`},
		{"run w --rate x", `run: --rate "x": the value must be a number`, `Run "prog run --help" to list the flags.`},
		{"run w --quiet=x", `run: --quiet "x": the value must be true or false`, `Run "prog run --help" to list the flags.`},
		{"run w --timeout 5", `run: --timeout "5": the value must be a duration with a unit, such as 30s, 5m or 1d`, `Run "prog run --help" to list the flags.`},
		{"--timout 5s", "unknown flag: --timout", `Did you mean --timeout? Run "prog --help" to list the flags.`},
		{"run", "run: accepts 1 arg(s), received 0", "Usage: prog run WORLD [flags]"},
		{"rnu", `unknown command "rnu" for "prog"`, `Did you mean "prog run"? Run "prog --help" to list the commands.`},
		{"repo", `unknown command "repo" for "prog"`, `Did you mean "prog report"? Run "prog --help" to list the commands.`},
		{"RUN w", `unknown command "RUN" for "prog"`, `Did you mean "prog run"? Run "prog --help" to list the commands.`},
		{"summary", `unknown command "summary" for "prog"`, `Did you mean "prog report"? Run "prog --help" to list the commands.`},
		{"help rnu", `unknown command "rnu" for "prog"`, `Did you mean "prog run"? Run "prog --help" to list the commands.`},
		{"report now", `report: this command takes no arguments, but was given "now"`, "Usage: prog report [flags]"},
		{"report 127.0.0.1:7410", `report: this command takes no arguments, but was given "127.0.0.1:7410"`, "To choose a server, use --server 127.0.0.1:7410. Usage: prog report [flags]"},
		{"store hello big wide world", "store: accepts 2 arg(s), received 4", "Quote a key or value that contains spaces. Usage: prog store KEY VALUE [flags]"},
		{"frob", `unknown command "frob" for "prog"`, `Run "prog --help" to list the commands.`},
	} {
		root := newCommand(new(flags), func(string) (string, bool) { return "", false })
		f := cli.AsFailure(execute(root, strings.Fields(tc.line)...))
		if f == nil || f.Exit != cli.ExitUsage || f.Code != "USAGE" || f.Message != tc.message || f.Hint != tc.hint {
			t.Errorf("%s: got %+v, want %s, %s", tc.line, f, tc.message, tc.hint)
		}
	}
}

// TestEnvironment: it sets what the command line does not, and an empty variable sets nothing.
func TestEnvironment(t *testing.T) {
	env := map[string]string{
		"PROG_COUNT": "7", "PROG_SEED": "7", "PROG_TIMEOUT": "7s", "PROG_SERVER": "a,b", "PROG_NO_COLORS": "x", "PROG_RATE": "", "PROG_HELP": "true",
	}
	lookupEnv := func(name string) (string, bool) { v, ok := env[name]; return v, ok }
	var got flags
	root := newCommand(&got, lookupEnv)
	if err := execute(root, "run", "w", "--count", "3"); err != nil {
		t.Fatal(err)
	}
	if got.count != 3 || got.seed != 7 || got.timeout != 7*time.Second || len(got.servers) != 2 || got.noColors != "x" || got.rate != 1 {
		t.Errorf("got %+v", got)
	}
	env["PROG_TIMEOUT"] = "never"
	root = newCommand(&got, lookupEnv)
	f := cli.AsFailure(execute(root, "run", "w"))
	if want := `environment: PROG_TIMEOUT="never": the value must be a duration with a unit, such as 30s, 5m or 1d`; f == nil || f.Message != want || f.Exit != cli.ExitUsage {
		t.Errorf("got %+v, want %s", f, want)
	}
}
