package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

func newRepair(a *app) *cobra.Command {
	var arc string
	cmd := &cobra.Command{
		Use:   "repair",
		Short: "Synchronize a server's replicas now",
		Long: `Make the server at --server compare each key range that it owns with the other replicas of that
range, and exchange any missing records. The server also runs this anti-entropy repair
automatically: half a second after each membership change, and at the interval set by "chordd
--repair-interval" (by default, once a minute).

The command prints the results, and fails if a replica is still out of sync at the end. If a
replica's server is leaving, starting or down, the command retries for a few seconds.

"chordd --repair-rate" limits the speed of the repair. Ctrl-C stops the repair and keeps the
progress made so far.`,
		Example: `  chord repair
  chord repair --server 10.0.0.3:7400 --arc 00..80
  for s in 10.0.0.1:7400 10.0.0.2:7400; do chord repair --server $s -o json; done`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			request := &chordv1.RepairRequest{}
			if arc != "" {
				within, err := parseArc(arc)
				if err != nil {
					return cli.Usagef("--arc %s: %v", arc, err)
				}
				request.Within = &chordv1.Arc{After: within.After[:], Through: within.Through[:]}
			}
			return a.repair(cmd.Context(), request)
		},
	}
	cmd.Flags().StringVar(&arc, "arc", "", "repair only the key range `AFTER..THROUGH`, which excludes the ring position AFTER and includes THROUGH. Positions are hexadecimal, and trailing zeros can be omitted, as in 00..80")
	return cmd
}

// parseArc reads AFTER..THROUGH, two identifiers of which zeros at the end may be left out.
func parseArc(s string) (ring.Arc, error) {
	parse := func(digits string) (ring.ID, error) {
		return ring.ParseID(digits + strings.Repeat("0", max(0, 2*len(ring.ID{})-len(digits))))
	}
	first, last, ok := strings.Cut(s, "..")
	after, err1 := parse(first)
	through, err2 := parse(last)
	if !ok || first == "" || last == "" || err1 != nil || err2 != nil {
		return ring.Arc{}, errors.New("the key range must have the form AFTER..THROUGH, such as 00..80, where each end has up to 40 hexadecimal digits")
	}
	return ring.Arc{After: after, Through: through}, nil
}

type repairedJSON struct {
	Node     refJSON `json:"node"`
	Peer     refJSON `json:"peer"`
	After    string  `json:"after"`
	Through  string  `json:"through"`
	Sent     int64   `json:"sent"` // records
	Received int64   `json:"received"`
	Error    string  `json:"error,omitempty"`
}

type repairReportJSON struct {
	Comparisons []repairedJSON `json:"comparisons"`
	Sent        int64          `json:"sent"`
	Received    int64          `json:"received"`
	Failed      int            `json:"failed"` // comparisons
	Seconds     float64        `json:"seconds"`
}

func (a *app) repair(ctx context.Context, request *chordv1.RepairRequest) error {
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		start := time.Now()
		report, err := a.followRepair(ctx, c, request)
		if err != nil && len(report.Comparisons) == 0 {
			if len(c.status.GetClosed()) > 0 {
				return (&cli.Failure{
					Exit: cli.ExitPrecondition, Code: "CLOSED", Message: "repair: the keys of " + c.status.GetAddr() + " are unavailable (no quorum), so they cannot be repaired",
				}).WithHint(`Run "chord doctor" to see which servers are missing.`)
			}
			return c.failure(ctx, "repair", start, err)
		}
		report.Seconds = time.Since(start).Seconds()
		if a.JSON() {
			if err := a.PrintJSON(report); err != nil {
				return err
			}
		} else if !a.Quiet {
			a.printRepair(report)
		}
		if err == nil {
			return nil
		}
		down := report.unreachable()
		alive := remainingServers(c.status, down)
		if len(down) > 0 && c.status.GetGossip() != nil && alive < int(c.status.GetReplicas()) {
			return (&cli.Failure{
				Exit: cli.ExitPrecondition, Code: "FEW_PROCESSES",
				Message: fmt.Sprintf("repair: no server can take over the replicas of %s: the ring has only %s for %s", strings.Join(down, ", "), pluralServers(alive), pluralReplicas(int64(c.status.GetReplicas()))),
			}).WithHint("Restart the unreachable server, or add a replacement.")
		}
		return c.failure(ctx, "repair", start, err)
	})
}

// remainingServers returns how many servers the ring has besides those that are down. Gossip alone can count too few,
// because it learns of a new server later than the successor lists do.
func remainingServers(status *chordv1.StatusResponse, down []string) int {
	known := map[string]bool{status.GetAddr(): true}
	for _, n := range status.GetNodes() {
		for _, successor := range n.GetSuccessors() {
			known[successor.GetAddr()] = true
		}
	}
	for _, addr := range down {
		delete(known, addr)
	}
	return max(len(known), int(members(status.GetGossip())))
}

// followRepair shows the progress of a repair until it ends. If it fails, the report covers the part that was done.
func (a *app) followRepair(ctx context.Context, c adminConn, request *chordv1.RepairRequest) (repairReportJSON, error) {
	report := repairReportJSON{Comparisons: []repairedJSON{}}
	stream, err := c.Repair(ctx, request)
	if err != nil {
		return report, err
	}
	var status atomic.Pointer[chordv1.RepairStatus]
	var before atomic.Int64 // moved by comparisons that have ended
	bar := a.startProgress("repair", "records", func() cli.Gauge {
		s := status.Load()
		return cli.Gauge{Done: -1, Count: before.Load() + s.GetMoved(), Suffix: repairSuffix(s)}
	})
	defer bar.Stop()
	for {
		m, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return report, nil
		case err != nil:
			return report, err
		}
		status.Store(m.GetStatus())
		if r := m.GetRepaired(); r != nil {
			report.add(r)
			before.Store(report.Sent + report.Received)
		}
	}
}

func repairSuffix(s *chordv1.RepairStatus) string {
	if s.GetLeft() == 0 {
		return ""
	}
	return fmt.Sprintf(", %s to go", cli.GroupDigits(s.GetLeft()))
}

func (r *repairReportJSON) add(m *chordv1.RepairedArc) {
	r.Comparisons = append(r.Comparisons, repairedJSON{
		Node: refOf(refOfWire(m.GetNode())), Peer: refOf(refOfWire(m.GetPeer())),
		After: fmt.Sprintf("%x", m.GetArc().GetAfter()), Through: fmt.Sprintf("%x", m.GetArc().GetThrough()),
		Sent: m.GetSent(), Received: m.GetReceived(), Error: m.GetError(),
	})
	r.Sent, r.Received = r.Sent+m.GetSent(), r.Received+m.GetReceived()
	if m.GetError() != "" {
		r.Failed++
	}
}

// unreachable returns the addresses of the replicas that did not respond.
func (r *repairReportJSON) unreachable() (addrs []string) {
	for _, c := range r.Comparisons {
		if strings.Contains(c.Error, node.ErrUnreachable.Error()) {
			addrs = append(addrs, c.Peer.Addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

func (a *app) printRepair(r repairReportJSON) {
	tw := a.Page().Columns()
	fmt.Fprintln(tw, "key range\treplica\tsent\treceived\tresult")
	for _, c := range r.Comparisons {
		if slices.Contains(r.unreachable(), c.Peer.Addr) {
			continue // said below
		}
		result := "in sync"
		switch {
		case c.Error != "":
			result = c.Error
		case c.Sent+c.Received > 0:
			result = "repaired"
		}
		fmt.Fprintf(tw, "%.8s..%.8s\t%s\t%d\t%d\t%s\n", c.After, c.Through, c.Peer.Addr, c.Sent, c.Received, result)
	}
	tw.Flush()
	for _, addr := range r.unreachable() {
		a.Printf("%s is not responding\n", addr)
	}
	fmt.Fprintf(a.Page(), "%s, %s sent, %s received, after %s\n", cli.Plural(int64(len(r.Comparisons)), "comparison"), cli.Plural(r.Sent, "record"),
		cli.GroupDigits(r.Received), roundDuration(time.Duration(r.Seconds*float64(time.Second))))
}

type repairJSON struct {
	Behind    uint32  `json:"behind"`    // arcs of which not all replicas agree since the last change
	Comparing uint32  `json:"comparing"` // arcs that are being compared
	Waiting   uint32  `json:"waiting"`   // arcs that wait for that
	Moved     int64   `json:"moved"`     // records, by these comparisons so far
	Bytes     int64   `json:"bytes"`
	Left      int64   `json:"left"` // records, as far as is known
	LeftSec   float64 `json:"left_seconds"`
	Held      uint32  `json:"held"` // arcs of which copies are not made again yet
	HeldSec   float64 `json:"held_seconds"`
}

func repairResult(s *chordv1.RepairStatus) repairJSON {
	return repairJSON{
		Behind: s.GetBehind(), Comparing: s.GetComparing(), Waiting: s.GetWaiting(), Moved: s.GetMoved(), Bytes: s.GetBytes(),
		Left: s.GetLeft(), LeftSec: float64(s.GetLeftMs()) / 1000, Held: s.GetHeld(), HeldSec: float64(s.GetHeldMs()) / 1000,
	}
}

// repairText summarizes the state of repair in one line. A server that has not joined yet is copying its future key
// ranges.
func repairText(status *chordv1.StatusResponse) string {
	s := status.GetRepair()
	if s == nil {
		return "not started"
	}
	parts := []string{"all replicas are in sync"}
	member := slices.ContainsFunc(status.GetNodes(), (*chordv1.NodeStatus).GetServing)
	switch {
	case !member:
		parts[0] = "has not joined the ring yet"
	case len(catchingUp(status)) > 0:
		parts[0] = "some replicas are not in sync"
	case len(status.GetClosed()) > 0:
		parts[0] = "some key ranges have no quorum, and cannot be repaired yet"
	case underReplicated(status.GetGossip(), status.GetReplicas()), len(replicationOf(status).Behind) > 0:
		parts[0] = "the remaining replicas are in sync; do not stop another server"
	case status.GetUnsettled() != "": // --check also covers the key ranges of other owners
		parts[0] = "this server's key ranges are in sync; do not stop another server yet"
	}
	if s.GetBehind() > 0 {
		parts[0] = cli.Plural(int64(s.GetBehind()), "key range") + " out of sync"
	}
	if s.GetHeld() > 0 {
		held := cli.Plural(int64(s.GetHeld()), "key range") + " missing a replica, grace period ends in " + roundDuration(time.Duration(s.GetHeldMs())*time.Millisecond)
		if s.GetBehind() == 0 {
			parts[0] = held
		} else {
			parts = append(parts, held)
		}
	}
	switch {
	case s.GetComparing() > 0 && !member:
		parts[0] = "copying its key ranges before joining"
	case s.GetComparing() > 0:
		parts = append(parts, fmt.Sprintf("%d being compared", s.GetComparing()))
	}
	if s.GetWaiting() > 0 {
		parts = append(parts, fmt.Sprintf("%d waiting", s.GetWaiting()))
	}
	if s.GetMoved() > 0 {
		parts = append(parts, cli.Plural(s.GetMoved(), "record")+" ("+bytesText(s.GetBytes())+") moved")
	}
	if s.GetLeft() > 0 {
		left := fmt.Sprintf("%s to go", cli.GroupDigits(s.GetLeft()))
		if s.GetLeftMs() > 0 && len(replicationOf(status).Behind) == 0 { // otherwise each replica has its own estimate
			left += ", about " + roundDuration(time.Duration(s.GetLeftMs())*time.Millisecond)
		}
		parts = append(parts, left)
	}
	return strings.Join(parts, ", ")
}
