package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// idDigits is the length of a full ID in hexadecimal.
const idDigits = 2 * len(ring.ID{})

func newFingers(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "fingers [VNODE]",
		Short: "Show a virtual node's finger table",
		Long: `Show the finger table of a virtual node (vnode) as the Chord paper presents it, along with the
vnode's predecessor and successor list. A vnode is one of a server's positions on the ring.

VNODE is a vnode's ID or its first digits, as "chord ring" and "chord lookup --trace" print them.
chord looks for it on the server at --server, and then in the rest of the ring. With --admin, chord
looks only on that server. The default is the server's first vnode.

The table of the vnode n has 160 rows. Row i starts at n + 2^(i-1), and its interval ends where the
next row starts. Its node is the first vnode at or after the start that n knows. Consecutive rows
with the same node are folded into one line; -o json lists every row.

In a stable "chordd --dev=chord" ring, each row's node is the successor of its start, as in the
paper. By default, a server may instead choose a later vnode of the same interval that has a lower
latency (chordd --finger-candidates). After a join or a failure, rows are out of date until the
vnode has refreshed them.`,
		Example: `  chord fingers
  chord fingers e9032515
  chord fingers --server 127.0.0.1:7410
  chord fingers -o json | jq '.fingers[159]'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.Usagef("%s accepts one virtual node, but got %d arguments", cmd.Name(), len(args))
			}
			return nil
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			prefix := ""
			if len(args) > 0 {
				prefix = strings.ToLower(strings.TrimSpace(args[0]))
				if prefix == "" || len(prefix) > idDigits || strings.Trim(prefix, "0123456789abcdef") != "" {
					return cli.Usagef("VNODE must be 1 to %d hexadecimal digits, but is %q", idDigits, args[0]).
						WithHint(`"chord ring" lists the IDs. To choose a server by its address, use --server.`)
				}
			}
			return a.fingers(cmd.Context(), prefix)
		},
	}
}

func (a *app) fingers(ctx context.Context, prefix string) error {
	c, err := a.findAdmin(ctx)
	if err != nil {
		return err
	}
	c.Close()
	found := vnodesWith(c.status, prefix)
	if len(found) == 0 && prefix != "" && a.globals.admin == "" {
		addr, err := a.serverOf(ctx, prefix)
		if err != nil {
			return err
		}
		if c, err = a.openAdmin(ctx, addr); err != nil {
			return err
		}
		c.Close()
		found = vnodesWith(c.status, prefix)
	}
	switch {
	case len(c.status.GetNodes()) == 0 || len(found) > 0 && !hasJoined(found[0]):
		return &cli.Failure{
			Exit: cli.ExitUnavailable, Code: "UNAVAILABLE", Retryable: true,
			Message: c.addr + " has not joined a ring yet, so it has no finger table",
		}
	case len(found) == 0:
		return noVNode(prefix, "on "+c.status.GetAddr())
	case len(found) > 1 && prefix != "":
		return ambiguousVNode(prefix, refOfWire(found[0].GetSelf()), refOfWire(found[1].GetSelf()))
	}
	t := routingOf(found[0])
	if a.JSON() {
		return a.PrintJSON(t.json())
	}
	a.printFingers(t)
	if len(found) > 1 {
		var others []string
		for _, n := range found[1:] {
			others = append(others, refOfWire(n.GetSelf()).ID.Short())
		}
		fmt.Fprintf(a.Page(), "\nTo see another vnode of this server, run \"chord fingers VNODE\" with:\n%s",
			cli.Fold("  "+strings.Join(others, " ")+"\n", 80))
	}
	return nil
}

// vnodesWith returns a server's virtual nodes whose IDs begin with prefix.
func vnodesWith(s *chordv1.StatusResponse, prefix string) []*chordv1.NodeStatus {
	return slices.DeleteFunc(slices.Clone(s.GetNodes()), func(n *chordv1.NodeStatus) bool {
		return !hasPrefix(refOfWire(n.GetSelf()), prefix)
	})
}

// hasJoined reports whether a virtual node has a place in a ring. Until then it is its own predecessor.
func hasJoined(n *chordv1.NodeStatus) bool {
	return n.GetServing() || refOfWire(n.GetPredecessor()) != refOfWire(n.GetSelf())
}

func hasPrefix(r ring.Ref, prefix string) bool { return strings.HasPrefix(r.ID.String(), prefix) }

// serverOf returns the address of the only virtual node in the ring whose ID begins with prefix. That node owns the
// lowest ID with the prefix, so one lookup finds it.
func (a *app) serverOf(ctx context.Context, prefix string) (string, error) {
	lowest, err := ring.ParseID(prefix + strings.Repeat("0", idDigits-len(prefix)))
	if err != nil {
		return "", err
	}
	var t rpc.Trace
	err = a.withClient(ctx, func(ctx context.Context, c client) (err error) {
		t, err = c.Lookup(ctx, lowest, nil)
		return err
	})
	switch owner := t.Owner; {
	case err != nil:
		return "", err
	case !hasPrefix(owner.Self, prefix):
		return "", noVNode(prefix, "in the ring")
	case len(owner.Succs) > 0 && hasPrefix(owner.Succs[0], prefix):
		return "", ambiguousVNode(prefix, owner.Self, owner.Succs[0])
	}
	return t.Owner.Self.Addr, nil
}

func noVNode(prefix, where string) error {
	return cli.Usagef("no virtual node %s has an ID that begins with %s", where, prefix).WithHint(`"chord ring" lists the IDs.`)
}

func ambiguousVNode(prefix string, a, b ring.Ref) error {
	return cli.Usagef("several virtual nodes have IDs that begin with %s, such as %v and %v", prefix, a, b).WithHint("Give more digits.")
}

// routing is the routing state of a virtual node.
type routing struct {
	ring.View
	runs  []ring.FingerRun
	extra []ring.Ref // fingers that are in no row, because their interval has an earlier finger
}

func routingOf(n *chordv1.NodeStatus) routing {
	v := ring.View{Self: refOfWire(n.GetSelf()), Pred: refOfWire(n.GetPredecessor()), Succs: refsOfWire(n.GetSuccessors())}
	fingers := refsOfWire(n.GetFingers())
	runs := ring.FingerTable(v, fingers)
	return routing{View: v, runs: runs, extra: slices.DeleteFunc(fingers, func(f ring.Ref) bool {
		return slices.ContainsFunc(runs, func(r ring.FingerRun) bool { return r.Node == f })
	})}
}

// fingerMarks are the footnotes of the table. A column for the source would not fit 80 columns with longer addresses.
var fingerMarks = map[ring.FingerSource]struct{ mark, note string }{
	ring.FromSuccessors: {"*", "from the successor list"},
	ring.FromSelf:       {"=", "the start lies in this vnode's own key range"},
	ring.FromNowhere:    {"?", "not looked up yet"},
}

func (a *app) printFingers(t routing) {
	tw := a.Page().Columns()
	list := func(title string, refs ...ring.Ref) {
		for _, r := range refs {
			fmt.Fprintf(tw, "%s\t%s\t%s\n", title, r.ID.Short(), r.Addr)
			title = ""
		}
	}
	list("vnode", t.Self)
	list("predecessor", t.Pred)
	list("successors", t.Succs...)
	list("extra fingers", t.extra...)
	tw.Flush()
	fmt.Fprintln(a.Page())

	tw = a.Page().Columns()
	fmt.Fprintln(tw, "i\tstart\tinterval\tnode\tserver")
	var notes []string
	for _, r := range t.runs {
		rows, node, addr := strconv.Itoa(r.First), r.Node.ID.Short(), r.Node.Addr
		if r.Last > r.First {
			rows += "-" + strconv.Itoa(r.Last)
		}
		if r.Node.IsZero() {
			node, addr = "", "-"
		}
		m, marked := fingerMarks[r.Source]
		if note := m.mark + " " + m.note + "\n"; marked && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
		start, end := ring.FingerStart(t.Self.ID, r.First).Short(), ring.FingerStart(t.Self.ID, r.Last+1).Short()
		fmt.Fprintf(tw, "%s\t%s\t[%s, %s)\t%s\t%s\n", rows, start, start, end, node+m.mark, addr)
	}
	tw.Flush()
	fmt.Fprintf(a.Page(), "\nRow i starts at vnode + 2^(i-1). IDs show the first 8 of their %d digits.\n%s", idDigits, strings.Join(notes, ""))
}

type fingersJSON struct {
	Node        refJSON      `json:"node"`
	Predecessor refJSON      `json:"predecessor"`
	Successors  []refJSON    `json:"successors"`
	Fingers     []fingerJSON `json:"fingers"`
	Extra       []refJSON    `json:"extra_fingers"`
}

// fingerJSON is one row. Its interval is [Start, End).
type fingerJSON struct {
	Index  int               `json:"index"`
	Start  string            `json:"start"`
	End    string            `json:"end"`
	Node   *refJSON          `json:"node"` // null if the row is missing
	Source ring.FingerSource `json:"source"`
}

func (t routing) json() fingersJSON {
	out := fingersJSON{Node: refOf(t.Self), Predecessor: refOf(t.Pred), Successors: refsOf(t.Succs), Extra: refsOf(t.extra)}
	for _, r := range t.runs {
		var node *refJSON
		if ref := refOf(r.Node); !r.Node.IsZero() {
			node = &ref
		}
		for i := r.First; i <= r.Last; i++ {
			out.Fingers = append(out.Fingers, fingerJSON{
				Index: i, Start: ring.FingerStart(t.Self.ID, i).String(), End: ring.FingerStart(t.Self.ID, i+1).String(),
				Node: node, Source: r.Source,
			})
		}
	}
	return out
}
