package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	// helpWidth is how many columns help takes at most, also where it goes into a file.
	helpWidth = 80
	// flagColumn is where the text about a flag begins. Behind a longer name it begins in the next line.
	flagColumn = 24
)

// flagGroup annotates flags with the title of the group that help shows them in, in the order of the titles.
const flagGroup = "group"

// flagRare annotates the flags that only --help-all shows.
const flagRare = "rare"

// GroupFlags puts flags under a title in the help, in this order.
func GroupFlags(flags *pflag.FlagSet, title string, names ...string) {
	for i, name := range names {
		if err := flags.SetAnnotation(name, flagGroup, []string{title, fmt.Sprintf("%03d", i)}); err != nil {
			panic(err) // no such flag
		}
	}
}

// Rare leaves flags out of the help, except that of --help-all. There, they are "Advanced flags", unless a later call of
// GroupFlags gives them another title.
func Rare(flags *pflag.FlagSet, names ...string) {
	GroupFlags(flags, "Advanced flags:", names...)
	for _, name := range names {
		flags.Lookup(name).Annotations[flagRare] = nil
	}
}

// RareCommands does the same with commands.
func RareCommands(commands ...*cobra.Command) {
	for _, c := range commands {
		c.Annotations = map[string]string{flagGroup: ""}
	}
}

// helpAll is the value of --help-all. To set it asks for help.
type helpAll struct{ asked bool }

// Set implements pflag.Value.
func (h *helpAll) Set(string) error {
	h.asked = true
	return pflag.ErrHelp
}

func (h *helpAll) String() string { return "" }
func (h *helpAll) Type() string   { return "bool" }

// addHelp gives all commands below root our help.
func addHelp(root *cobra.Command) {
	all := new(helpAll)
	root.PersistentFlags().VarPF(all, "help-all", "", "show help, including advanced flags and commands").NoOptDefVal = "true"
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { printHelp(cmd, all.asked) })
}

// printHelp says what a command does, and how it is used. all includes the flags that hardly anybody needs.
func printHelp(cmd *cobra.Command, all bool) {
	width := helpWidth
	if w := TerminalWidth(os.Stdout); w > 0 {
		width = min(width, w)
	}
	writeHelp(cmd.OutOrStdout(), cmd, all, width)
}

func writeHelp(w io.Writer, cmd *cobra.Command, all bool, width int) {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\nUsage:\n", reflow(strings.TrimSpace(cmp.Or(cmd.Long, cmd.Short))))
	if cmd.HasParent() || len(cmd.Groups()) == 0 {
		fmt.Fprintf(&b, "  %s\n", cmd.UseLine())
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "  %s COMMAND\n", cmd.CommandPath())
	}
	if cmd.HasExample() {
		fmt.Fprintf(&b, "\nExamples:\n%s\n", strings.TrimRight(cmd.Example, "\n"))
	}
	writeCommands(&b, cmd, all)
	writeFlags(&b, cmd.LocalFlags(), all)
	if cmd.HasAvailableInheritedFlags() {
		fmt.Fprintf(&b, "\nGlobal flags (see %q):\n  %s\n", cmd.Root().Name()+" --help", strings.Join(namesOf(cmd.InheritedFlags()), " "))
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nRun %q for details on a command.\n", cmd.CommandPath()+" COMMAND --help")
	}
	_, _ = io.WriteString(w, Fold(b.String(), width)) // an Output remembers the error
}

// reflow makes one line of each paragraph of a text, so that it can be folded for any terminal. Lines that are indented
// stay as they are.
func reflow(text string) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		if !strings.HasPrefix(p, " ") && !strings.Contains(p, "\n ") {
			paragraphs[i] = strings.ReplaceAll(p, "\n", " ")
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// writeCommands lists the commands that cmd has, by groups.
func writeCommands(b *strings.Builder, cmd *cobra.Command, all bool) {
	width := 10
	for _, c := range cmd.Commands() {
		width = max(width, len(c.Name()))
	}
	list := func(title, group string) {
		for _, c := range cmd.Commands() {
			if _, rare := c.Annotations[flagGroup]; rare && !all || c.GroupID != group {
				continue
			}
			if c.IsAvailableCommand() || c.Name() == "help" {
				b.WriteString(title)
				fmt.Fprintf(b, "  %-*s  %s\n", width, c.Name(), c.Short)
				title = ""
			}
		}
	}
	for _, g := range cmd.Groups() {
		list("\n"+g.Title+"\n", g.ID)
	}
	list("\nCommands:\n", "")
}

// writeFlags explains flags, by groups.
func writeFlags(b *strings.Builder, flags *pflag.FlagSet, all bool) {
	var titles []string
	byTitle := map[string][]*pflag.Flag{}
	flags.VisitAll(func(f *pflag.Flag) {
		title := "Flags:"
		if group, ok := f.Annotations[flagGroup]; ok {
			title = group[0]
		}
		if _, rare := f.Annotations[flagRare]; f.Hidden || rare && !all {
			return
		}
		if byTitle[title] == nil {
			titles = append(titles, title)
		}
		byTitle[title] = append(byTitle[title], f)
	})
	slices.SortStableFunc(titles, func(a, b string) int { return cmp.Compare(b2i(a == "Flags:"), b2i(b == "Flags:")) })
	for _, title := range titles {
		fmt.Fprintf(b, "\n%s\n", title)
		slices.SortStableFunc(byTitle[title], func(a, b *pflag.Flag) int {
			return slices.Compare(a.Annotations[flagGroup], b.Annotations[flagGroup])
		})
		for _, f := range byTitle[title] {
			b.WriteString(explainFlag(f))
		}
	}
}

// usage matches what pflag prints about a flag: its name, with the kind of its value, and the text.
var usage = regexp.MustCompile(`^( *(?:-\w, )?--\S+(?: \S+)?)  +(.*)\n$`)

func explainFlag(f *pflag.Flag) string {
	alone := pflag.NewFlagSet("", pflag.ContinueOnError)
	alone.AddFlag(f)
	m := usage.FindStringSubmatch(alone.FlagUsages())
	if m == nil {
		return alone.FlagUsages()
	}
	name, text := "  "+strings.TrimLeft(m[1], " "), m[2]
	if len(name)+2 > flagColumn {
		name += "\n"
		return name + strings.Repeat(" ", flagColumn) + text + "\n"
	}
	return fmt.Sprintf("%-*s%s\n", flagColumn, name, text)
}

// namesOf returns the flags as they are typed.
func namesOf(flags *pflag.FlagSet) (names []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if _, grouped := f.Annotations[flagGroup]; !f.Hidden && !grouped {
			names = append(names, "--"+f.Name)
		}
	})
	return names
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}
