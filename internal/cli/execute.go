package cli

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"
)

// Output is the standard output of a program. It remembers the first error: most of what is printed goes through
// functions whose errors nobody looks at.
type Output struct {
	io.Writer // where it goes

	mu     sync.Mutex
	failed error
}

// NewOutput returns the Output that writes to w.
func NewOutput(w io.Writer) *Output { return &Output{Writer: w} }

// Write implements io.Writer.
func (o *Output) Write(p []byte) (int, error) {
	n, err := o.Writer.Write(p)
	if err != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.failed == nil {
			o.failed = err
		}
	}
	return n, err
}

// Execute runs a command line on the command tree of a program, which prints to out, and leaves errors to the caller. A
// command whose output could not be written has failed, whatever it has done.
func Execute(ctx context.Context, root *cobra.Command, out *Output, args []string) error {
	root.SetOut(out)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(FlagError)
	if root.PersistentFlags().Lookup("help-all") == nil { // it may run several command lines
		addHelp(root)
		addMan(root)
	}
	addHelpers(root)
	allAsGiven(root)
	root.SetArgs(append([]string{}, args...)) // of nil, cobra would take the process's own
	if err := root.ExecuteContext(ctx); err != nil {
		return err
	}
	out.mu.Lock()
	defer out.mu.Unlock()
	if out.failed != nil {
		return fmt.Errorf("the output is incomplete: %w", out.failed)
	}
	return nil
}
