package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

func newRing(a *app) *cobra.Command {
	var (
		svg   string
		check bool
	)
	cmd := &cobra.Command{
		Use:        "ring",
		Short:      "Show all virtual nodes in the ring",
		SuggestFor: []string{"nodes", "members", "peers", "cluster"},
		Long: `List every virtual node (vnode) in ring order. A virtual node is one of a server's positions on the
ring. Each row shows a virtual node's server, its share of the key space, and the neighbors that it
reports: its predecessor and its successor. The last column says whether these neighbors are
correct. A few neighbors may be wrong right after a server joins or leaves, but the ring corrects
them within seconds.

--svg draws the ring, with a dot for each virtual node and an arc for its key range, colored by
server.`,
		Example: `  chord ring
  chord ring --svg ring.svg
  chord ring -o json | jq '.nodes[] | select(.error)'
  chord ring --check -q || echo not a ring yet`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.ring(cmd.Context(), svg, check) },
	}
	cmd.Flags().StringVar(&svg, "svg", "", "write an SVG image of the ring to `file` (- for standard output)")
	cmd.Flags().BoolVar(&check, "check", false, "exit with code 9 if a virtual node is unresponsive or has a wrong neighbor")
	return cmd
}

// ringNode is a node as a walk round the ring found it.
type ringNode struct {
	rpc.Member
	share          float64 // of the ring; 0 if it did not answer
	predOK, succOK bool    // its neighbors are the nodes next to it in the walk
}

// ringProcess is a process with what its nodes own together.
type ringProcess struct {
	addr  string
	nodes int
	share float64
}

// ringPicture is a ring at the time of a walk.
type ringPicture struct {
	nodes     []ringNode    // clockwise from the lowest identifier
	processes []ringProcess // by address
	problems  []string
}

// pictureOf compares each node with its neighbors in the walk.
func pictureOf(members []rpc.Member) ringPicture {
	var live []ring.Ref
	for _, m := range members {
		if m.Err == nil {
			live = append(live, m.Node)
		}
	}
	var p ringPicture
	at := 0 // the node's number among the live
	for _, m := range members {
		n := ringNode{Member: m}
		if m.Err != nil {
			p.problems = append(p.problems, fmt.Sprintf("%v is not responding: %v", m.Node, m.Err))
			p.nodes = append(p.nodes, n)
			continue
		}
		before, next := live[(at+len(live)-1)%len(live)], live[(at+1)%len(live)]
		at++
		succ := m.Node // of a node that is alone
		if len(m.View.Succs) > 0 {
			succ = m.View.Succs[0]
		}
		n.share = m.View.Arc().Share()
		n.predOK, n.succOK = m.View.Pred.ID == before.ID, succ.ID == next.ID
		if !n.predOK {
			p.problems = append(p.problems, fmt.Sprintf("%v has predecessor %v, but should have %v", m.Node, m.View.Pred, before))
		}
		if !n.succOK {
			p.problems = append(p.problems, fmt.Sprintf("%v has successor %v, but should have %v", m.Node, succ, next))
		}
		p.nodes = append(p.nodes, n)
		p.count(n)
	}
	slices.SortFunc(p.processes, func(a, b ringProcess) int { return strings.Compare(a.addr, b.addr) })
	return p
}

func (p *ringPicture) count(n ringNode) {
	i := slices.IndexFunc(p.processes, func(q ringProcess) bool { return q.addr == n.Node.Addr })
	if i < 0 {
		p.processes = append(p.processes, ringProcess{addr: n.Node.Addr})
		i = len(p.processes) - 1
	}
	p.processes[i].nodes++
	p.processes[i].share += n.share
}

func (a *app) ring(ctx context.Context, svg string, check bool) error {
	var members []rpc.Member
	err := a.withClient(ctx, func(ctx context.Context, c client) (err error) {
		members, err = c.Ring(ctx, nil)
		return err
	})
	if err != nil {
		return err
	}
	p := pictureOf(members)
	switch {
	case svg != "":
		err = a.writeSVG(svg, p)
	case a.JSON():
		err = a.PrintJSON(p.json())
	case !check || !a.Quiet: // of a quiet check the exit code says all
		a.printRing(p)
	}
	if err == nil && check && len(p.problems) > 0 {
		return errSilent{cli.ExitUnhealthy}
	}
	return err
}

func (a *app) writeSVG(path string, p ringPicture) error {
	if path == "-" || isStdout(path) {
		return writeRingSVG(a.Stdout, p)
	}
	f, err := outfile.Create(path)
	if err != nil {
		return fmt.Errorf("--svg: %w", err)
	}
	defer f.Discard()
	if err = writeRingSVG(f, p); err == nil {
		err = f.Commit()
	}
	if err != nil {
		return fmt.Errorf("--svg: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(p.json())
	}
	a.Printf("%s: %s on %s\n", path, cli.Plural(int64(len(p.nodes)), "virtual node"), pluralServers(len(p.processes)))
	return nil
}

func (a *app) printRing(p ringPicture) {
	st := a.StyleFor(a.StdoutTTY)
	tw := a.Page().Columns()
	fmt.Fprintln(tw, "vnode\tserver\tshare\tpredecessor\tsuccessor\tstate")
	for _, n := range p.nodes {
		if n.Err != nil {
			fmt.Fprintf(tw, "%s\t%s\t-\t-\t-\t%s\n", n.Node.ID.Short(), n.Node.Addr, st.Red("not responding"))
			continue
		}
		succ := n.Node
		if len(n.View.Succs) > 0 {
			succ = n.View.Succs[0]
		}
		state := st.Green("ok")
		switch {
		case !n.predOK && !n.succOK:
			state = st.Red("bad neighbors")
		case !n.predOK:
			state = st.Red("bad predecessor")
		case !n.succOK:
			state = st.Red("bad successor")
		}
		fmt.Fprintf(tw, "%s\t%s\t%.2f%%\t%s\t%s\t%s\n", n.Node.ID.Short(), n.Node.Addr, 100*n.share,
			n.View.Pred.ID.Short(), succ.ID.Short(), state)
	}
	tw.Flush()
	if a.Quiet {
		return
	}
	fmt.Fprintln(a.Page())
	printProcesses(a.Page().Columns(), p.processes)
	if len(p.problems) > 0 {
		fmt.Fprintf(a.Page(), "\n%s:\n", st.Red(cli.Plural(int64(len(p.problems)), "problem")))
		for _, problem := range p.problems {
			fmt.Fprintln(a.Page(), "  "+problem)
		}
	}
}

func printProcesses(tw *cli.Columns, processes []ringProcess) {
	fmt.Fprintln(tw, "server\tvnodes\tshare")
	for _, q := range processes {
		fmt.Fprintf(tw, "%s\t%d\t%.2f%%\n", q.addr, q.nodes, 100*q.share)
	}
	tw.Flush()
}

type ringJSON struct {
	Nodes     []ringNodeJSON    `json:"nodes"`
	Processes []ringProcessJSON `json:"processes"`
	Problems  []string          `json:"problems"`
}

type ringNodeJSON struct {
	refJSON
	Share       float64   `json:"share"`
	Predecessor *refJSON  `json:"predecessor,omitempty"`
	Successors  []refJSON `json:"successors,omitempty"`
	OK          bool      `json:"ok"`
	RTTNS       int64     `json:"rtt_ns"`
	Error       string    `json:"error,omitempty"`
}

type ringProcessJSON struct {
	Addr  string  `json:"addr"`
	Nodes int     `json:"nodes"`
	Share float64 `json:"share"`
}

func (p ringPicture) json() ringJSON {
	out := ringJSON{Nodes: []ringNodeJSON{}, Processes: []ringProcessJSON{}, Problems: append([]string{}, p.problems...)}
	for _, n := range p.nodes {
		j := ringNodeJSON{refJSON: refOf(n.Node), Share: n.share, OK: n.predOK && n.succOK, RTTNS: int64(n.RTT)}
		if n.Err != nil {
			j.Error = n.Err.Error()
		} else {
			pred := refOf(n.View.Pred)
			j.Predecessor, j.Successors = &pred, refsOf(n.View.Succs)
		}
		out.Nodes = append(out.Nodes, j)
	}
	for _, q := range p.processes {
		out.Processes = append(out.Processes, ringProcessJSON{q.addr, q.nodes, q.share})
	}
	return out
}
