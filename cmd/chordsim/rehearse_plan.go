package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim/experiment"
	"github.com/chordkv/chord/sim/rehearsal"
	"github.com/chordkv/chord/sim/rehearsal/costs"
)

// planFlags describe a workload, and the machines that are to run it.
type planFlags struct {
	costs string
	needs rehearsal.Needs
	// The store that was measured determines which of these two applies.
	disk, memory int64
}

// planFlagNames are the flags that select capacity planning. The first four are required.
var planFlagNames = []string{"costs", "keys", "size", "operations", "read-share", "cores", "disk", "memory", "bandwidth", "zones", "ring-size"}

func (f *planFlags) add(fl *pflag.FlagSet) {
	n := &f.needs
	fl.StringVar(&f.costs, "costs", "", "the `file` that \"chord bench --costs\" has written")
	fl.Int64Var(&n.Keys, "keys", 0, "number of keys, such as 500M")
	fl.IntVar(&n.ValueBytes, "size", 0, "value size in `BYTES`")
	fl.Float64Var(&n.Operations, "operations", 0, "operations per second, such as 200k")
	fl.Float64Var(&n.ReadShare, "read-share", 0.8, "fraction of the operations that are reads, from 0 to 1")
	fl.Float64Var(&n.Cores, "cores", 0, "cores of each server (default: as measured)")
	fl.Var((*byteSize)(&f.disk), "disk", "disk space of each server, such as 500GB (default: as measured)")
	fl.Var((*byteSize)(&f.memory), "memory", "with --store memory, each server's memory limit for records (default: as measured)")
	fl.Var((*byteSize)(&n.Bandwidth), "bandwidth", "bytes per second that each server can send, such as 125MB (default: unlimited)")
	fl.IntVar(&n.Zones, "zones", 0, "number of equal zones")
	fl.IntVar(&n.Servers, "ring-size", 0, "evaluate a ring of this many servers, instead of finding the smallest one")
	cli.Counts(fl, "keys", "operations")
	cli.GroupFlags(fl, "Capacity planning", planFlagNames...)
}

func (f *planFlags) check(cmd *cobra.Command) error {
	for _, name := range planFlagNames[:4] {
		if !cmd.Flags().Changed(name) {
			failure := cli.Usagef("a capacity plan needs --%s", name)
			if name == "costs" {
				return failure.WithHint(`Run "chord bench --costs costs.json" against a ring of at least three servers on the machines that you plan to use.`)
			}
			return failure
		}
	}
	const most = 1e15
	switch n := f.needs; {
	case n.Keys < 1 || n.Keys > most:
		return cli.Usagef("--keys must be between 1 and 10^15, but is %d", n.Keys)
	case n.ValueBytes < 0 || n.ValueBytes > node.LongestValue:
		return cli.Usagef("--size must be between 0 and %d, but is %d", node.LongestValue, n.ValueBytes)
	case !(n.Operations > 0 && n.Operations <= most):
		return cli.Usagef("--operations must be positive and at most 10^15, but is %v", n.Operations)
	case !(n.ReadShare >= 0 && n.ReadShare <= 1):
		return cli.Usagef("--read-share must be between 0 and 1, but is %v", n.ReadShare)
	case cmd.Flags().Changed("cores") && !(n.Cores >= 0.001 && n.Cores <= 1e6):
		return cli.Usagef("--cores must be between 0.001 and 1000000, but is %v", n.Cores)
	case n.Zones < 0:
		return cli.Usagef("--zones must not be negative, but is %d", n.Zones)
	case cmd.Flags().Changed("ring-size") && n.Servers < 1:
		return cli.Usagef("--ring-size must be positive, but is %d", n.Servers)
	}
	return nil
}

func (a *app) plan(cmd *cobra.Command, f *rehearseFlags) error {
	if err := f.plan.check(cmd); err != nil {
		return err
	}
	text, err := readText(f.plan.costs)
	if err != nil {
		return err
	}
	file, err := costs.Parse(text)
	if err != nil {
		return cli.Usagef("%s is not a file from \"chord bench --costs\": %v", f.plan.costs, err)
	}
	needs, applies, other := f.plan.needs, "disk", "memory"
	if file.Store == "memory" {
		applies, other = other, applies
	}
	if cmd.Flags().Changed(other) {
		return cli.Usagef("the costs were measured with --store %s, so give --%s instead of --%s", file.Store, applies, other)
	}
	needs.SpaceBytes = max(f.plan.disk, f.plan.memory)
	m := experiment.Meta{Name: "plan", Title: "Capacity plan", Settings: []experiment.Setting{
		{Name: "needs", Value: fmt.Sprintf("%+v", needs), Doc: "the workload and the machines; 0 selects the default"},
		{Name: "costs", Value: string(text), Doc: "the measured costs"},
	}}
	return a.answer(cmd, f, m, func(ctx context.Context) (*rehearsal.Answer, []byte, error) {
		answer, planned, err := rehearsal.Plan(ctx, file, needs, f.seed)
		if err != nil {
			return nil, nil, err
		}
		return answer, planned.YAML(), nil
	})
}

// byteSize is a flag for a positive number of bytes with an optional unit.
type byteSize int64

// Set implements pflag.Value.
func (b *byteSize) Set(text string) error {
	n, err := typed.Size(text)
	if err != nil || n < 1 || n >= math.MaxInt64/2 {
		return errors.New("it must be a positive size, such as 500GB or 16GiB")
	}
	*b = byteSize(n)
	return nil
}

// String implements pflag.Value.
func (b *byteSize) String() string { return strconv.FormatInt(int64(*b), 10) }

// Type implements pflag.Value.
func (b *byteSize) Type() string { return "SIZE" }
