package cli_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/cli"
)

// TestPathFlags: whatever takes a file or a directory refuses what cannot be meant, from the command line and from the
// environment.
func TestPathFlags(t *testing.T) {
	for _, tc := range []struct{ arg, env, want string }{
		{"--out=~/results", "", `invalid argument "~/results" for "--out" flag: ~ is expanded only by a shell`},
		{"--quiet", "~/results", `environment: PROG_OUT="~/results": ~ is expanded only by a shell`},
		{"--quiet", `"results"`, `environment: PROG_OUT="\"results\"": the value includes its surrounding quotes`},
		{"--quiet", "results\r", `environment: PROG_OUT="results\r": the value ends with a carriage return`},
		{"--quiet", "results", ""},
		{"--name=~/x", "", ""}, // is no path
	} {
		fl := pflag.NewFlagSet("prog", pflag.ContinueOnError)
		fl.String("out", "", "`directory` for results")
		fl.String("name", "", "`word` to say")
		fl.Bool("quiet", false, "")
		cli.AsGiven(fl)
		err := fl.Parse([]string{tc.arg})
		if err == nil {
			err = cli.SetFromEnv("prog", fl, func(name string) (string, bool) { return tc.env, name == "PROG_OUT" && tc.env != "" })
		}
		if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.HasPrefix(err.Error(), tc.want)) {
			t.Errorf("%s, %q: got %v, want %q", tc.arg, tc.env, err, tc.want)
		}
	}
}

// TestPathArguments: so do arguments that the line of usage calls a file or a directory.
func TestPathArguments(t *testing.T) {
	for _, tc := range []struct {
		use    string
		args   []string
		refuse bool
	}{
		{"export [FILE|-]", []string{"~/dump.jsonl"}, true},
		{"export [FILE|-]", []string{"dump.jsonl\r"}, true},
		{"export [FILE|-]", []string{"-"}, false},
		{"restore BACKUP DIR", []string{"monday", `"/var/lib/chord"`}, true},
		{"put KEY VALUE|-|@FILE", []string{"~/", `"quoted"`}, false},
		{"merge PART...", []string{"a", "b"}, false},
	} {
		err := cli.Args(cobra.ArbitraryArgs)(&cobra.Command{Use: tc.use}, tc.args)
		if (err != nil) != tc.refuse {
			t.Errorf("%s, %q: got %v", tc.use, tc.args, err)
		}
	}
}

func TestList(t *testing.T) {
	for text, want := range map[string][]string{
		"a, b ,c": {"a", "b", "c"}, "a,\n b\n": {"a", "b"}, "a,b,": {"a", "b"}, `"a,b", c`: {"a,b", "c"}, "": nil, " a b ": {"a b"},
	} {
		var got []string
		if err := cli.NewList(&got, "first").Set(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
	got := []string{}
	list := cli.NewList(&got, "first")
	if err := list.Set(" , "); err == nil || !slices.Equal(got, []string{"first"}) {
		t.Errorf("a list of nothing: got %q, %v, want an error", got, err)
	}
	for _, text := range []string{"a", "b"} {
		if err := list.Set(text); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("given twice: got %q", got)
	}
}

func TestSpacedNumbers(t *testing.T) {
	fl := pflag.NewFlagSet("prog", pflag.ContinueOnError)
	sizes := fl.IntSlice("sizes", []int{1}, "")
	f := fl.Lookup("sizes")
	f.Value = cli.SpacedNumbers{Value: f.Value, SliceValue: f.Value.(pflag.SliceValue)}
	if err := fl.Parse([]string{"--sizes", "100, 2000 ,3"}); err != nil || !slices.Equal(*sizes, []int{100, 2000, 3}) {
		t.Errorf("got %v, %v", *sizes, err)
	}
	if err := fl.Parse([]string{"--sizes", "1 000"}); err == nil {
		t.Errorf("1 000 was taken for %v", *sizes)
	}
}
