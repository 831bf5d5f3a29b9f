package cli

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/input/typed"
)

// EnvName returns the environment variable of a program's flag: CHORD_NO_COLOR.
func EnvName(program, flag string) string {
	return strings.ToUpper(strings.ReplaceAll(program+"_"+flag, "-", "_"))
}

// SetFromEnv gives the flags that the command line does not set their values from the environment. An empty variable
// counts as unset.
func SetFromEnv(program string, flags *pflag.FlagSet, lookupEnv func(string) (string, bool)) error {
	var err error
	flags.VisitAll(func(f *pflag.Flag) {
		if _, excluded := f.Annotations[commandLineOnly]; excluded || f.Name == "help" || err != nil {
			return
		}
		variable := EnvName(program, f.Name)
		v, ok := lookupEnv(variable)
		if !ok || v == "" || f.Changed {
			return
		}
		e := typed.Value(v)
		if e == nil {
			e = errors.Unwrap(flags.Set(f.Name, v)) // without the name of the flag
		}
		if e != nil {
			err = Usagef("environment: %s=%q: %v", variable, v, e)
		}
	})
	return err
}

// commandLineOnly annotates the flags that were passed to CommandLineOnly.
const commandLineOnly = "command line only"

// CommandLineOnly makes SetFromEnv ignore a flag, whose variable already has a meaning for another command.
func CommandLineOnly(cmd *cobra.Command, flag string) {
	if err := cmd.Flags().SetAnnotation(flag, commandLineOnly, []string{}); err != nil {
		panic(err) // no such flag
	}
}

// CompleteWith offers values for a flag to the shell.
func CompleteWith(cmd *cobra.Command, flag string, values ...string) {
	err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
	if err != nil {
		panic(err) // no such flag
	}
}

// otherNames annotates a flag with what other programs call it.
const otherNames = "other names"

// AlsoCalled has somebody who types the name that a flag has in other programs be told that of this one.
func AlsoCalled(cmd *cobra.Command, flag string, names ...string) {
	if err := cmd.Flags().SetAnnotation(flag, otherNames, names); err != nil {
		panic(err) // no such flag
	}
}

// FlagError words what is wrong with a flag, with the one that may have been meant. It is for cobra's SetFlagErrorFunc.
func FlagError(cmd *cobra.Command, err error) error {
	var (
		unknown *pflag.NotExistError
		refused *pflag.InvalidValueError
		syntax  *pflag.InvalidSyntaxError
		near    string
	)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		return pflag.ErrHelp
	case errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "":
		var names []string
		add := func(f *pflag.Flag) { names = append(names, f.Name) }
		cmd.Flags().VisitAll(add)
		cmd.InheritedFlags().VisitAll(add)
		near = Nearest(unknown.GetSpecifiedName(), names)
		add = func(f *pflag.Flag) {
			if slices.Contains(f.Annotations[otherNames], unknown.GetSpecifiedName()) {
				near = f.Name
			}
		}
		cmd.Flags().VisitAll(add)
	case (errors.As(err, &unknown) || errors.As(err, &syntax)) && slices.ContainsFunc(strings.Fields(cmd.Use)[1:], dataWord.MatchString):
		return Usagef("%s%v", commandPrefix(cmd), err).WithHint(`Run %q to list the flags. Put "--" before a key or value that starts with a dash.`, cmd.CommandPath()+" --help")
	case errors.As(err, &refused):
		err = fmt.Errorf("--%s %q: %w", refused.GetFlag().Name, refused.GetValue(), refused.Unwrap())
	}
	f := Usagef("%s%v", commandPrefix(cmd), err).WithHint("Run %q to list the flags.", cmd.CommandPath()+" --help")
	if near != "" {
		f.Hint = fmt.Sprintf("Did you mean --%s? %s", near, f.Hint)
	}
	return f
}

// UnknownCommand is the error of a word that is no command of cmd, with the one that may have been meant.
func UnknownCommand(cmd *cobra.Command, typed string) error {
	f := Usagef("unknown command %q for %q", typed, cmd.CommandPath()).WithHint("Run %q to list the commands.", cmd.CommandPath()+" --help")
	if meant := commandMeant(cmd, strings.ToLower(typed)); meant != "" {
		f.Hint = fmt.Sprintf("Did you mean %q? %s", cmd.CommandPath()+" "+meant, f.Hint)
	}
	return f
}

// commandMeant returns the command of cmd that has word in its SuggestFor, or is spelled like it, or "".
func commandMeant(cmd *cobra.Command, word string) string {
	var names []string
	for _, c := range cmd.Commands() {
		if slices.Contains(c.SuggestFor, word) {
			return c.Name()
		}
		if c.IsAvailableCommand() || c.Name() == "help" {
			names = append(names, c.Name())
		}
	}
	return Nearest(word, names)
}

// Help is the RunE of a command that does nothing but have others, with arbitrary arguments.
func Help(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return UnknownCommand(cmd, args[0])
	}
	return cmd.Help()
}

// addHelpers adds cobra's own commands, for help and for completion scripts, with the output that root has by now. As
// cobra has them, they show all help, and succeed, for a word that they do not know.
func addHelpers(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		switch c.Name() {
		case "completion":
			c.Args, c.RunE = cobra.ArbitraryArgs, Help
		case "help":
			c.Run, c.RunE = nil, helpFor
		}
	}
}

// helpFor shows the help of the command that args name.
func helpFor(cmd *cobra.Command, args []string) error {
	named, rest, err := cmd.Root().Find(args)
	if err != nil {
		return err
	}
	if len(rest) > 0 {
		return UnknownCommand(named, rest[0])
	}
	named.InitDefaultHelpFlag()
	return named.Help()
}

// NoArgs refuses all positional arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	return Args(func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("this command takes no arguments, but was given %q", args[0])
		}
		return nil
	})(cmd, args)
}

// Args wraps a check of the positional arguments, so that its error counts as usage. It refuses what cannot be meant.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return Usagef("%s%v", commandPrefix(cmd), err).WithHint("%sUsage: %s", tooMany(cmd, args), cmd.UseLine())
		}
		words := strings.Fields(cmd.Use)[1:]
		for i, arg := range args {
			if len(words) == 0 {
				break
			}
			word := words[min(i, len(words)-1)]
			if dataWord.MatchString(word) {
				continue
			}
			err := typed.Given(arg)
			if err == nil && pathWord.MatchString(word) {
				err = typed.Path(arg)
			}
			if err != nil {
				return Usagef("%s%q: %v", commandPrefix(cmd), arg, err)
			}
		}
		return nil
	}
}

// tooMany is what somebody may have meant who gave cmd more arguments than it has, as a sentence before others.
func tooMany(cmd *cobra.Command, args []string) string {
	words := strings.Fields(cmd.Use)[1:]
	if len(args) <= len(words) || strings.Contains(cmd.Use, "...") {
		return ""
	}
	if _, _, err := net.SplitHostPort(args[len(words)]); err == nil && cmd.Flag("server") != nil {
		return fmt.Sprintf("To choose a server, use --server %s. ", args[len(words)])
	}
	if len(words) > 0 && dataWord.MatchString(words[len(words)-1]) {
		return "Quote a key or value that contains spaces. "
	}
	return ""
}

// How the line of usage names an argument that is a path, and one that is data, which may be anything.
var (
	pathWord = regexp.MustCompile(`^\[?(FILE|DIR|BACKUP|PART)\b`)
	dataWord = regexp.MustCompile(`^\[?(KEY|VALUE|OLD|NEW|PREFIX)\b`)
)

// commandPrefix is "put: ", or nothing for the root.
func commandPrefix(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return ""
	}
	return cmd.Name() + ": "
}
