package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

func newLookup(a *app) *cobra.Command {
	var (
		key   keyFlags
		trace bool
		style string
	)
	cmd := &cobra.Command{
		Use:   "lookup KEY",
		Short: "Find a key's owner and replicas",
		Long: `Find the virtual node that owns a key, and list the key's other replicas. A virtual node is one of a
server's positions on the ring. The lookup proceeds in hops, and each hop reaches a virtual node
closer to the key. The last hop reaches the owner. --trace prints every RPC. The start (hop 0) and
failed RPCs do not count as hops. The column "via" says how the lookup learned of each virtual node:

  start        chord entered the ring here
  finger       from the finger table of the previous hop (see "chord fingers")
  successor    from the successor list of the previous hop
  gossip       from the member list of the server that started the lookup
  predecessor  the previous hop named its predecessor as a closer owner
  unknown      the previous hop runs an older version, which does not report this

The key does not have to exist, because its position on the ring is a hash of its name. As in Redis
Cluster, keys with the same {tag} are stored together. Tags have no effect if the ring was created
with "chordd --placement sha256", or if the ring is older than the --placement flag.

By default the lookup is iterative: chord contacts each hop itself. With --style recursive, the
server at --server starts the lookup, each virtual node forwards it to the next, and the owner
responds directly to the server that started the lookup. A recursive trace shows no round-trip times
for forwarded hops. Only --style recursive can use gossip: a server that knows all members contacts
the owner directly.`,
		Example: `  chord lookup hello
  chord lookup hello --trace
  chord lookup hello --trace --style recursive
  chord lookup hello -o json`,
		Args: key.count(0),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, _, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			s, err := node.ParseStyle(style)
			if err != nil {
				return cli.Usagef(`--style must be "iterative" or "recursive", but is %q`, style)
			}
			return a.lookup(cmd.Context(), k, s, trace)
		},
	}
	key.add(cmd)
	a.addDatabaseFlag(cmd)
	cmd.Flags().BoolVar(&trace, "trace", false, "print each hop: virtual node, server, source, round-trip time and result")
	cmd.Flags().StringVar(&style, "style", node.Iterative.String(), "lookup style: iterative (chord contacts each hop) or recursive (each hop forwards the lookup)")
	cli.CompleteWith(cmd, "style", node.Iterative.String(), node.Recursive.String())
	return cmd
}

// refJSON is a node in JSON.
type refJSON struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

func refOf(r ring.Ref) refJSON { return refJSON{r.ID.String(), r.Addr} }

func refsOf(refs []ring.Ref) []refJSON {
	out := make([]refJSON, len(refs))
	for i, r := range refs {
		out[i] = refOf(r)
	}
	return out
}

type arcJSON struct {
	After   string `json:"after"`
	Through string `json:"through"`
}

func arcOf(a ring.Arc) *arcJSON {
	if a == (ring.Arc{}) {
		return nil
	}
	return &arcJSON{a.After.String(), a.Through.String()}
}

type hopJSON struct {
	Node  refJSON  `json:"node"`
	Via   string   `json:"via"`
	Arc   *arcJSON `json:"arc,omitempty"`
	RTTNS int64    `json:"rtt_ns"`
	Ends  bool     `json:"covered"`
	Error string   `json:"error,omitempty"`
}

type lookupJSON struct {
	format.JSONPair
	ID        string    `json:"id"`
	Owner     refJSON   `json:"owner"`
	Arc       *arcJSON  `json:"arc"`
	Replicas  []refJSON `json:"replicas"`
	Hops      []hopJSON `json:"hops"`
	ElapsedNS int64     `json:"elapsed_ns"`
	History   string    `json:"history,omitempty"` // name of the file that a wrong answer on the key leaves
}

func (a *app) lookup(ctx context.Context, key []byte, style node.Style, trace bool) error {
	return a.withClient(ctx, func(ctx context.Context, c client) error {
		if err := checkPair(ctx, c, format.Pair{Key: key}); err != nil {
			return fmt.Errorf("lookup %s: %w", format.QuoteKey(key), err)
		}
		t, err := a.find(ctx, c, style, key)
		if err != nil {
			if trace && !a.JSON() {
				a.printHops(t)
			}
			return err
		}
		if a.JSON() {
			out := lookupResult(a.shownKey(key), t)
			_ = a.withAdmin(ctx, func(ctx context.Context, c adminConn) error { // only operators are told
				m, err := call(ctx, c, "lookup", a.globals.timeout, c.Trace, &chordv1.TraceRequest{Key: key})
				out.History = m.GetHistory()
				return err
			})
			return a.PrintJSON(out)
		}
		if trace {
			a.printHops(t)
		}
		fmt.Fprintf(a.Page(), "key %s hashes to %s\n", format.QuoteKey(key), t.ID)
		fmt.Fprintf(a.Page(), "owner    %s  %s  key range %s\n", t.Owner.Self.ID.Short(), t.Owner.Self.Addr, t.Owner.Arc())
		if !t.Owner.Arc().Contains(t.ID) {
			fmt.Fprintln(a.Page(), "         unconfirmed: it gets the key only if its predecessor stays down")
		}
		for _, r := range t.Group[min(1, len(t.Group)):] {
			fmt.Fprintf(a.Page(), "replica  %s  %s\n", r.ID.Short(), r.Addr)
		}
		a.Printf("found in %s with %s (%s)\n", roundDuration(t.Elapsed), cli.Plural(countHops(t.Hops), "hop"), cli.Plural(int64(len(t.Hops)), "RPC"))
		return nil
	})
}

// find looks a key up: from here, or from the process at --server if that is to be recursive.
func (a *app) find(ctx context.Context, c client, style node.Style, key []byte) (t rpc.Trace, err error) {
	if style == node.Iterative {
		id, err := c.Place(ctx, key)
		if err != nil {
			return rpc.Trace{}, err
		}
		return c.Lookup(ctx, id, nil)
	}
	err = a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		m, err := call(ctx, c, "lookup "+format.QuoteKey(key), a.globals.timeout, c.Trace,
			&chordv1.TraceRequest{Key: key, Style: chordv1.LookupStyle_LOOKUP_STYLE_RECURSIVE})
		t = traceOfWire(m)
		return err
	})
	return t, err
}

func traceOfWire(m *chordv1.TraceResponse) rpc.Trace {
	t := rpc.Trace{
		Owner: ring.View{Self: refOfWire(m.GetOwner())}, Group: refsOfWire(m.GetGroup()), Elapsed: time.Duration(m.GetElapsedNs()),
	}
	copy(t.ID[:], m.GetId())
	copy(t.Owner.Pred.ID[:], m.GetArc().GetAfter())
	for _, h := range m.GetHops() {
		hop := rpc.Hop{Node: refOfWire(h.GetNode()), Via: ring.Via(h.GetVia()), Covered: h.GetCovered(), RTT: time.Duration(h.GetRttNs())}
		if h.GetArc() != nil {
			hop.Settled, hop.Arc = true, t.Owner.Arc()
		}
		if h.GetError() != "" {
			hop.Err = errors.New(h.GetError())
		}
		t.Hops = append(t.Hops, hop)
	}
	return t
}

func lookupResult(key []byte, t rpc.Trace) lookupJSON {
	out := lookupJSON{
		ID: t.ID.String(), Owner: refOf(t.Owner.Self), Arc: arcOf(t.Owner.Arc()), Replicas: refsOf(t.Group),
		Hops: make([]hopJSON, len(t.Hops)), ElapsedNS: int64(t.Elapsed),
	}
	out.Key, out.KeyBase64 = format.TextOrBase64(key)
	for i, h := range t.Hops {
		out.Hops[i] = hopJSON{Node: refOf(h.Node), Via: h.Via.String(), Arc: arcOf(h.Arc), RTTNS: int64(h.RTT), Ends: h.Covered}
		if h.Err != nil {
			out.Hops[i].Error = h.Err.Error()
		}
	}
	return out
}

// printHops prints the RPCs of a lookup in order. Key ranges are left to -o json, so that the table fits 80 columns.
func (a *app) printHops(t rpc.Trace) {
	if len(t.Hops) == 0 {
		if !t.Owner.Self.IsZero() { // otherwise the lookup failed before its first hop
			fmt.Fprintf(a.Page(), "no hops: %s owns the key itself\n", t.Owner.Self.Addr)
		}
		return
	}
	tw := a.Page().Columns()
	fmt.Fprintln(tw, "hop\tvnode\tserver\tvia\trtt\tresult")
	for i, h := range t.Hops {
		id, rtt := h.Node.ID.Short(), "-"
		if h.Node.ID.IsZero() {
			id = "?"
		}
		if h.RTT > 0 {
			rtt = roundDuration(h.RTT)
		}
		number := fmt.Sprint(countHops(t.Hops[:i+1]))
		if h.Err != nil {
			number = "-"
		} else if h.Via == ring.ViaStart {
			number = "0"
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", number, id, h.Node.Addr, h.Via, rtt, hopResult(h))
	}
	tw.Flush()
}

// countHops counts hops as the simulator and the dashboard do: the RPCs that succeeded, except the RPC with which a
// client enters the ring.
func countHops(rpcs []rpc.Hop) (hops int64) {
	for _, h := range rpcs {
		if h.Err == nil && h.Via != ring.ViaStart {
			hops++
		}
	}
	return hops
}

func hopResult(h rpc.Hop) string {
	switch {
	case h.Err != nil:
		return "failed: " + h.Err.Error()
	case h.Settled && h.Covered:
		return "owns the key"
	case h.Settled:
		return "does not own the key"
	case h.Covered:
		return "knows the owner"
	}
	return "knows closer vnodes"
}
