package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

func newRecover(a *app) *cobra.Command {
	var (
		arc          string
		yes, discard bool
		acknowledge  bool
		wait         time.Duration
	)
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Make keys available after a permanent loss of quorum",
		Long: `Keys are unavailable while a majority of their replicas is down. "chord doctor" shows which servers
are missing. When enough of them return, the keys become available automatically and no data is lost.

If the missing servers are permanently lost, this command makes the whole ring continue with the
newest data on the surviving replicas. Keys of which no copy is left start empty. THIS CAN LOSE
ACKNOWLEDGED WRITES. Any write that reached only the missing servers is lost. If the missing servers
are in fact still running on the other side of a network partition, any writes that they acknowledge
during the partition are lost too.

Keys without a surviving replica continue with an older copy, if a former replica still has one. The
command says so. In a peer-to-peer ring, a peer that returns later gives its newer writes back.

"chord doctor" then reports the possible loss until you run this command with --acknowledge-loss.

A missing server that returns later sets its records of those keys aside. "chord export --set-aside"
exports them, and --discard-set-aside deletes them.

Disk corruption can also leave some keys with too few intact replicas. Those keys continue with the best
surviving copy. If there is none, the command gives up the unreadable records, and says so. Deleted keys
can then reappear.

A large Redis collection (a hash, list, set, sorted set or stream) is stored in pieces, called pages. The
surviving server may lack some pages if it had fallen behind and was still catching up when the
other servers were lost. The server rolls each incomplete collection back to the version from before
the server fell behind. If that version is no longer stored, the collection remains corrupt. The
command lists both the rolled-back and the corrupt collections.

The command does nothing, and exits with code 4, if it finds that a missing server is running but
cannot be reached by the others. Otherwise it shows the affected keys and asks for confirmation.`,
		Example: `  chord recover --server 10.0.0.3:7400
  chord recover --server 10.0.0.3:7400 --arc 00..80 --yes`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			within := ring.FullArc()
			if arc != "" {
				var err error
				if within, err = parseArc(arc); err != nil {
					return cli.Usagef("--arc %s: %v", arc, err)
				}
			}
			if wait <= 0 {
				return cli.Usagef("--wait must be positive, but is %v", wait)
			}
			if discard && arc != "" {
				return cli.Usagef("--discard-set-aside and --arc cannot be used together")
			}
			if acknowledge && (discard || arc != "") {
				return cli.Usagef("--acknowledge-loss cannot be used with --arc or --discard-set-aside")
			}
			if acknowledge {
				return a.acknowledgeLoss(cmd.Context(), yes)
			}
			if discard {
				return a.discardSetAside(cmd.Context(), yes, wait)
			}
			return a.recover(cmd.Context(), within, yes, wait)
		},
	}
	cmd.Flags().StringVar(&arc, "arc", "", "recover only the key range `AFTER..THROUGH`, which excludes the ring position AFTER and includes THROUGH. Positions are hexadecimal, and trailing zeros can be omitted, as in 00..80")
	cmd.Flags().BoolVar(&discard, "discard-set-aside", false, "recover nothing, and delete the records that the server at --server has set aside")
	cmd.Flags().BoolVar(&acknowledge, "acknowledge-loss", false, "recover nothing, and stop reporting the writes that the ring may have lost so far")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().DurationVar(&wait, "wait", 10*time.Minute, "timeout for copying records to the surviving servers")
	return cmd
}

func (a *app) recover(ctx context.Context, within ring.Arc, yes bool, wait time.Duration) error {
	entry, err := a.findAdmin(ctx)
	if err != nil {
		return err
	}
	defer entry.Close()
	if why := entry.status.GetOffline().GetDisconnected(); why != "" {
		return &cli.Failure{
			Exit: cli.ExitPrecondition, Code: "NOTHING_CLOSED", Message: "recover: the peer has not looked for its ring, because " + why + "; nothing was done",
			Hint: `Connect the machine to its network, and check the ring with "chord doctor".`,
		}
	}
	view := a.examineRing(ctx, entry)
	servers := []adminConn{entry}
	for _, p := range view.Processes {
		if len(p.Closed) == 0 || p.Addr == entry.status.GetAddr() {
			continue
		}
		c, err := a.openAdmin(ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.Close()
		servers = append(servers, c)
	}
	servers = slices.DeleteFunc(servers, func(c adminConn) bool { return len(closedWithin(c, within)) == 0 })
	var closed []*chordv1.ClosedArc
	for _, c := range servers {
		own := closedWithin(c, within)
		if err := refuseIfRunning(view, c, own); err != nil {
			return err
		}
		closed = append(closed, own...)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case len(closed) == 0:
		return &cli.Failure{
			Exit: cli.ExitPrecondition, Code: "NOTHING_CLOSED", Message: "recover: found no unavailable keys to recover; nothing was done",
			Hint: `Servers report a lost quorum after a few seconds. Check the ring with "chord doctor".`,
		}
	case !yes:
		if err := a.confirmRecovery(closed, within); err != nil {
			return err
		}
	}
	var lost recoveredShares
	if err := a.recoverOn(ctx, servers, within, wait, &lost); err != nil {
		return err
	}
	if slices.ContainsFunc(servers, func(c adminConn) bool { return !c.status.GetReady() }) {
		if err := a.recoverJoiners(ctx, entry, within, wait, &lost); err != nil {
			return err
		}
	}
	share := shareWithin(closed, within)
	if a.JSON() {
		return a.PrintJSON(map[string]any{
			"addr": entry.status.GetAddr(), "state": "recovered", "share": share,
			"empty_share": lost.empty, "older_share": lost.older, "salvaged_share": lost.salvaged,
		})
	}
	if lost.salvaged == 0 || lost.empty > 0 {
		a.Printf("Recovered %s; %s started empty\n", shareOfKeys(share), shareOfKeys(lost.empty))
	}
	a.printMissedWrites(view, missedIn(closed))
	if lost.older > 0 {
		a.Printf("%s\n", lost.olderNote())
	}
	switch damaged := strings.Join(damagedIn(closed), ", "); {
	case lost.salvaged > 0:
		a.Printf("Gave up the corrupt records on %s, because no current replica was intact for %s. Those keys are available again, "+
			"but any of them may be missing or have an older value, and deleted keys may have reappeared. %s\n",
			cmp.Or(damaged, "the surviving servers"), shareOfKeys(lost.salvaged), damagedShareNote)
		a.Printf("A server keeps the tables that it discards in records-corrupt-tables in its data directory, if there is space. Its log names the files.\n")
	case damaged != "":
		a.Printf("Replaced the corrupt records on %s with the best surviving copy, which may lack the last writes.\n", damaged)
	}
	return nil
}

// printMissedWrites says what a recovery without the missed replicas has cost, because --yes skips that warning.
func (a *app) printMissedWrites(view doctor.View, missed []string) {
	if len(missed) == 0 {
		return
	}
	a.Printf("The ring lacks any writes that reached only %s, so keys may be missing or outdated, and deleted keys may have reappeared.\n", strings.Join(missed, ", "))
	for _, p := range view.Processes {
		if p.State == doctor.Alive && p.SetAside > 0 && slices.Contains(missed, p.Addr) {
			a.Printf("%s has set records aside. If you need them, run \"chord export --set-aside\" and \"chord import\" before clients resume. "+
				"The import overwrites newer values, and does not repeat deletes.\n", p.Addr)
		}
	}
}

// recoveredShares sums the shares of the ring that have started empty, continue with an older copy, or had no intact
// copy.
type recoveredShares struct{ empty, older, salvaged float64 }

func (s recoveredShares) olderNote() string {
	return fmt.Sprintf("Took an older copy of %s, because no current replica was running. Later writes and deletes are missing from it.", shareOfKeys(s.older))
}

const damagedShareNote = "The share is that of the ring, so the share of one hash tag or single-shard database can be much larger."

// quorumLossDelay is how long a server may need to report that its keys have no quorum.
const quorumLossDelay = 3 * time.Second

// recoverJoiners completes the recovery of a survivor that had to restart its ring first. Empty servers that were
// waiting for that ring may have joined it, and taken over key ranges, before the survivor recovered those.
func (a *app) recoverJoiners(ctx context.Context, entry adminConn, within ring.Arc, wait time.Duration, lost *recoveredShares) error {
	var view doctor.View
	electing := func(p doctor.Process) bool { return p.Ready && p.Replication != nil && p.Replication.Ownerless > 0 }
	for deadline, again := time.Now().Add(wait), true; again; {
		if pace.Sleep(ctx, quorumLossDelay) != nil {
			return context.Cause(ctx)
		}
		view = a.examineRing(ctx, entry)
		again = slices.ContainsFunc(view.Processes, electing) && time.Now().Before(deadline)
	}
	var servers []adminConn
	for _, p := range view.Processes {
		if len(p.Closed) == 0 || !p.Ready {
			continue
		}
		c, err := a.openAdmin(ctx, p.Addr)
		if err != nil {
			return err
		}
		defer c.Close()
		own := closedWithin(c, within)
		if err := refuseIfRunning(view, c, own); err != nil {
			return errors.New(`recover: only some keys were recovered, because a missing server is running again; run "chord doctor"`)
		}
		if len(own) > 0 {
			servers = append(servers, c)
		}
	}
	return a.recoverOn(ctx, servers, within, wait, lost)
}

// recoverOn recovers the keys of each server, even if another one fails. It adds their shares to lost.
func (a *app) recoverOn(ctx context.Context, servers []adminConn, within ring.Arc, wait time.Duration, lost *recoveredShares) (failed error) {
	request := &chordv1.RecoverRequest{Within: &chordv1.Arc{After: within.After[:], Through: within.Through[:]}}
	var done []string
	for _, c := range servers {
		response, err := call(rpc.ForProcess(ctx, c.status.GetProcess()), c, "recover", wait, c.Recover, request)
		if err != nil {
			failed = cmp.Or(failed, err)
			continue
		}
		done = append(done, c.status.GetAddr())
		lost.empty += response.GetEmptyShare()
		lost.older += response.GetOlderShare()
		lost.salvaged += response.GetSalvagedShare()
		a.warnOfKeys(response.GetRolledBack(), "These collections were incomplete, and were rolled back to an earlier state:")
		a.warnOfKeys(response.GetCorrupt(), "These collections are corrupt. Delete them, then re-create or import them:")
	}
	if failed != nil && len(done) > 0 {
		a.Note("Recovered the keys of %s; %s started empty. Run the command again for the rest.", strings.Join(done, ", "), shareOfKeys(lost.empty))
		if lost.older > 0 {
			a.Note("%s", lost.olderNote())
		}
	}
	return failed
}

// examineRing asks all servers for their state. The result is empty if they cannot be reached from here, for example
// through a tunnel to the admin port.
func (a *app) examineRing(ctx context.Context, server adminConn) (view doctor.View) {
	entry := server.addr
	if a.globals.admin != "" {
		entry = server.status.GetAddr()
	}
	c, err := a.dialServers(entry)
	if err == nil {
		defer c.Close()
		view, err = dash.Collect(ctx, []string{entry}, c)
	}
	if err != nil && ctx.Err() == nil {
		a.Note("The other servers cannot be examined from here, so this command covers only the keys of %s.", server.status.GetAddr())
	}
	return view
}

// closedWithin returns a server's unavailable key ranges that overlap the given one.
func closedWithin(server adminConn, within ring.Arc) []*chordv1.ClosedArc {
	return slices.DeleteFunc(slices.Clone(server.status.GetClosed()), func(c *chordv1.ClosedArc) bool {
		return len(arcOfWire(c.GetArc()).Overlap(within)) == 0
	})
}

// refuseIfRunning returns an error if one of the missing replicas is running behind a network fault.
func refuseIfRunning(view doctor.View, server adminConn, closed []*chordv1.ClosedArc) error {
	missed := missedIn(closed)
	if slices.ContainsFunc(closed, func(c *chordv1.ClosedArc) bool { return len(c.GetKeep()) == 0 }) { // Any server may be a replica.
		for _, p := range view.Processes {
			if !slices.Contains(missed, p.Addr) {
				missed = append(missed, p.Addr)
			}
		}
	}
	running := doctor.Unreached(view, hex.EncodeToString(server.status.GetProcess()), missed)
	if len(running) == 0 {
		return nil
	}
	return &cli.Failure{
		Exit: cli.ExitPrecondition, Code: "STILL_RUNNING",
		Message: fmt.Sprintf("recover: %s cannot reach servers that are still running (%s), and continuing without them could lose writes; nothing was done",
			server.status.GetAddr(), strings.Join(running, ", ")),
		Hint: `Repair the network; "chord doctor" shows the fault. To give up those servers anyway, stop them first.`,
	}
}

// missedIn returns the addresses of the replicas that the key ranges lack, sorted.
func missedIn(closed []*chordv1.ClosedArc) (addrs []string) {
	for _, c := range closed {
		addrs = append(addrs, c.GetMissed()...)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// damagedIn is like missedIn, for the replicas that have lost records to corruption.
func damagedIn(closed []*chordv1.ClosedArc) (addrs []string) {
	for _, c := range closed {
		addrs = append(addrs, c.GetDamaged()...)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// confirmRecovery shows what a recovery gives up, and asks whether to proceed.
func (a *app) confirmRecovery(closed []*chordv1.ClosedArc, within ring.Arc) error {
	lost := slices.DeleteFunc(slices.Clone(closed), func(c *chordv1.ClosedArc) bool { return len(c.GetMissed()) < len(c.GetKeep()) })
	damaged := slices.DeleteFunc(slices.Clone(closed), func(c *chordv1.ClosedArc) bool { return len(c.GetDamaged()) == 0 })
	if len(damaged) > 0 {
		a.Note("Corrupt blocks on %s affect %s. Writes that no running replica can read will be lost, and deleted keys can reappear. %s\n"+
			"If the index of a file is corrupt, its intact records are discarded too. Without another replica, prefer a backup.",
			strings.Join(damagedIn(damaged), ", "), shareOfKeys(shareWithin(damaged, within)), damagedShareNote)
	}
	question := "Continue? [y/N] "
	if len(damaged) < len(closed) || len(missedIn(closed)) > 0 {
		a.Note("Unavailable: %s. Missing servers: %s.\nData that exists only on the missing servers will be lost, and %s will start empty.",
			shareOfKeys(shareWithin(closed, within)), cmp.Or(strings.Join(missedIn(closed), ", "), "unknown"), shareOfKeys(shareWithin(lost, within)))
		if len(lost) > 0 {
			a.Note("Keys of which a running server has an older copy may continue with that copy instead. Deleted keys can then reappear.")
		}
		question = "The ring will continue without the missing servers, even if they are still running.\n" + question
	}
	if !a.stdinTTY {
		return unconfirmable()
	}
	fmt.Fprint(a.ErrPage(), question)
	return a.readConfirmation()
}

func shareWithin(closed []*chordv1.ClosedArc, within ring.Arc) (share float64) {
	for _, c := range closed {
		share += forced.Share(arcOfWire(c.GetArc()).Overlap(within))
	}
	return min(share, 1)
}

// shareOfKeys describes a fraction of the ring.
func shareOfKeys(share float64) string {
	switch {
	case share == 0:
		return "no keys"
	case share < 0.001:
		return "less than 0.1% of all keys"
	case share > 0.9999:
		return "all keys"
	}
	return fmt.Sprintf("%.1f%% of all keys", 100*share)
}

// warnOfKeys prints a heading and a list of keys, unless the list is empty.
func (a *app) warnOfKeys(keys [][]byte, heading string) {
	if len(keys) == 0 {
		return
	}
	text := []byte(heading)
	for _, key := range keys {
		text = fmt.Appendf(text, "\n    %q", key)
	}
	fmt.Fprintf(a.ErrPage(), "%s\n", text)
}
