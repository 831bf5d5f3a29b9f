package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/ring"
)

// A server can have the records of a ring but no promises, after a restore from a backup or an upgrade from a data
// format before 6. If the ring is still running on other servers, the server joins it, and repair brings the records up
// to date. If all servers are in this state, they re-create the ring with the bootstrap protocol (see Assembly).
//
// A server agrees to a list of founders only after it has fetched the newest version of every record that it will
// store, and has saved the other founders' addresses. No server serves requests until all have agreed. Until then,
// versions alone determine which record is newest, and a server that crashes can simply start over.

// Legacy describes the ring to which a server previously belonged. A Legacy is needed when the server's store contains
// records but no election state. (The election state says which servers own and replicate the records.) The state is
// missing after a restore from a backup, and after an upgrade from a release that did not store it. The old ring's
// servers then have to re-create the ring by bootstrapping together.
type Legacy struct {
	Cluster ClusterID // the ring's cluster ID
	Peers   []string  // addresses of the ring's other servers
	WasAt   string    // this server's former address in the ring; empty if unknown or unchanged
	// Note is a callback that must durably store a list of server addresses. Just before the ring is re-created, the
	// Joiner calls it with the addresses of the other servers that take part.
	Note func([]string) error
	// Founders lists the servers with which this server has already started to re-create the ring. It is nil if the
	// re-creation has not started.
	Founders []Candidate
	// Followed lists the key ranges for which this server held an up-to-date replica in the old ring. Each entry
	// includes the ballot of the owner with which the replica was in sync. That owner may have been this server itself.
	Followed []OwnedRange
	// Confirmed is true if the store comes from a successful call of [Process.Backup]. If the store comes from any
	// other snapshot, the Followed field may be outdated: it may name this server as the owner of a key range that
	// another server had already taken over.
	Confirmed bool
	// Linked reports whether a record is linked, which means that it is valid only together with other records of its
	// key range. An example is a record that holds part of a large collection. Linked records are restored only from
	// the backup of the range's owner. For all other records, the restore uses the newest version that any server has.
	// If Linked is nil, no record is linked.
	Linked func(*Record) bool
	// Merged is an optional callback. It receives the key ranges whose owner's backup was not available. The records of
	// those ranges were merged from several backups, so records that belong together (see the Linked field) may be
	// inconsistent.
	Merged func([]ring.Arc)
	// Rejoining is an optional callback. If the ring is still running, the Joiner calls it before the server becomes a
	// new replica, whose records the ring replaces. After an error, the server does not join.
	Rejoining func(context.Context) error
}

// recreateQuiet is how long the known servers wait for further servers before they re-create the ring. Each new arrival
// restarts the wait.
const recreateQuiet = time.Second

// ErrLeftOut means that the other servers have started the ring without this server. Joiner.Enter returns it in two
// cases. In the first case, this server has data from an old ring, and the other servers have re-created that ring
// without it. In the second case, this server began to bootstrap a ring, and the other servers completed the bootstrap
// without it. This server must start over with an empty store.
var ErrLeftOut = errors.New("the ring was re-created without this server")

// recreateRing connects a server that has records but no promises to its ring. It re-creates the ring together with the
// other servers, or joins the ring if the ring is still running.
func (j *Joiner) recreateRing(ctx context.Context) error {
	p, old := j.Process, j.Legacy
	if old.Founders != nil {
		if old.Cluster.IsZero() {
			p.env.SetPlacement(j.Placement)
		}
		j.Around.Announce(FoundedWith(old.Founders, old.Cluster))
		return j.foundRing(old.Cluster, old.Founders)
	}
	h := recreation{j: j, a: NewAssembly(Candidate{Process: p.env.Identity, Addr: p.env.Address, WasAt: old.WasAt}, j.Expect), quiet: p.env.Runtime.Now()}
	h.a.old, h.a.Placement = old.Cluster, p.env.Placement()
	h.a.followed, h.a.confirmed = old.Followed, old.Confirmed
	h.a.want(old.Peers)
	j.Around.Announce(h.a)
	p.replica.Refounds.Store(true)
	defer p.replica.Refounds.Store(false)
	base, err := h.a.gather(ctx, p.env.Runtime, p.env.Config.RingTimeout, j.Around.Hello, h.seeds, func(answers []Greeting) error { return h.evaluate(ctx, answers) })
	var exists *RingExistsError
	switch {
	case err == nil:
		return j.foundRing(old.Cluster, base)
	case !errors.As(err, &exists):
		return err
	case exists.Cluster != old.Cluster:
		return ErrLeftOut
	}
	if old.Rejoining != nil {
		if err := old.Rejoining(ctx); err != nil {
			return err
		}
	}
	// The ring is still running. The server has lost its promises, so it must join as a new replica. As the old
	// replica, it could accept a ballot that it had promised to reject (mutant SameAfterLoss).
	if err = p.replica.Born(replica.AnotherBirth(p.env.Runtime)); err == nil {
		err = j.Around.SetCluster(old.Cluster, nil)
	}
	if err != nil {
		return err
	}
	return j.join(ctx)
}

// recreation is the state of a server that is waiting to re-create a ring.
type recreation struct {
	j     *Joiner
	a     *Assembly
	heard [2]int    // the numbers of known and missing servers in the previous round
	quiet time.Time // when those numbers last changed
}

// seeds returns the discovered addresses, and those of the old ring's missing servers. The Surroundings can exclude the
// latter, so that a rehearsed restore stays apart from the ring that was backed up.
func (h *recreation) seeds(ctx context.Context) []string {
	seeds := h.j.seeds(ctx)
	if around, ok := h.j.Around.(interface{ AvoidsOldRing() bool }); ok && around.AvoidsOldRing() {
		return seeds
	}
	return slices.Concat(seeds, h.a.missing())
}

// evaluate runs after each round of handshakes. If enough servers are present, it prepares this server to re-create the
// ring with them. Otherwise it reports what the server is waiting for.
func (h *recreation) evaluate(ctx context.Context, answers []Greeting) error {
	p, list, missing := h.j.Process, h.a.list(), h.a.missing()
	if len(answers) > 0 && p.env.Events.Greeted != nil {
		p.env.Events.Greeted(answers)
	}
	if slices.ContainsFunc(answers, func(g Greeting) bool { return g.Err == nil && g.Member && g.Cluster == h.a.old }) {
		return nil // the ring is still running, which Assembly.round has reported
	}
	var asked []string
	empty := 0 // servers that respond at a missing server's address, but have no records
	errs := []error{ErrNotReady}
	for _, g := range answers {
		asked = append(asked, g.Asked)
		if !g.Cluster.IsZero() && g.Cluster != h.a.old && g.Was != h.a.old && slices.Contains(h.j.Seeds, g.Asked) {
			return fmt.Errorf("join %s: %w: that server belongs to cluster %v, but this server belongs to %v", g.Asked, ErrWrongCluster, g.Cluster, h.a.old)
		}
		if slices.Contains(missing, g.Asked) {
			if g.Err == nil && !g.OfOldRing() {
				empty++
			}
			errs = append(errs, fmt.Errorf("%s: %w", g.Asked, cmp.Or(g.Err, errNoPart)))
		}
	}
	for _, addr := range missing {
		if !slices.Contains(asked, addr) {
			errs = append(errs, fmt.Errorf("%s: no known server has the data of the server that had this address", addr))
		}
	}
	if heard := [2]int{len(list), len(missing)}; heard != h.heard {
		h.heard, h.quiet = heard, p.env.Runtime.Now()
	}
	rest := p.env.Runtime.Now().Sub(h.quiet)
	// The ring may be re-created without the missing servers in two cases. In the first, the operator has set the
	// number of servers, and that many are present. In the second, every missing server has come back empty, and they
	// are too few to have held all replicas of a write. An acknowledged write is assumed to be on two servers, whatever
	// the number of replicas, unless Config.WriteQuorum is set.
	write := cmp.Or(p.env.Config.WriteQuorum, 2)
	expectedPresent := h.j.Expect > 0 && len(list) >= h.j.Expect
	fewLost := empty == len(missing) && empty < write
	enough := expectedPresent || fewLost
	var why error
	switch waits, ready := h.a.others(list); {
	case len(missing) > 0 && enough && rest < p.env.Config.Grace:
		why = fmt.Errorf("the ring will be re-created without the missing servers and their data unless those servers return within %v: %w", (p.env.Config.Grace - rest).Round(time.Second), errors.Join(errs...))
	case len(missing) > 0 && !enough:
		why = fmt.Errorf("the ring cannot be re-created from its data until all its servers are running. Start the missing servers, and list them in --join if their addresses have changed. If they are permanently lost, restart the others with --bootstrap-expect set to the number of servers that remain. Missing servers: %w", errors.Join(errs...))
	case len(answers) > 0 && rest < recreateQuiet:
	case !ready:
		why = h.prepare(ctx, list)
	case len(waits) > 0:
		why = errlike.New(ErrNotReady, "the ring will be re-created once these servers have fetched the newest records: %v", waits)
	}
	if why != nil && p.env.Events.Outside != nil && ctx.Err() == nil {
		p.env.Events.Outside(asked, why)
	}
	return nil
}

// errNoPart means that a server responds at the address of a missing server, but has no data of the ring.
var errNoPart = errors.New("the server at this address holds no data of this ring")

// prepare fetches the records that this server will store in the re-created ring from the servers in list. It then
// marks this server as agreeing to the list.
func (h *recreation) prepare(ctx context.Context, list []Candidate) error {
	p := h.j.Process
	members, err := NewMembership(membersOf(list))
	if err != nil {
		return err
	}
	backups, err := h.backupsOf(ctx, list)
	if err != nil {
		return err
	}
	var merged []ring.Arc
	for _, d := range p.owner.KeptIn(members) {
		for _, arc := range splitByBackups(d.Arc, backups) {
			owner, err := h.restore(ctx, arc, backups)
			if err != nil {
				return err
			}
			if !owner {
				merged = append(merged, arc)
			}
		}
	}
	if len(merged) > 0 && h.j.Legacy.Merged != nil {
		h.j.Legacy.Merged(merged)
	}
	var peers []string
	for _, c := range list {
		if c.Process.Process != p.env.Identity.Process {
			peers = append(peers, c.Addr)
		}
	}
	// Save the peers before agreeing. If this server crashes, the others may complete the ring, and it must find them
	// again.
	if err := h.j.Legacy.Note(peers); err != nil {
		return err
	}
	h.a.prepared(list)
	return nil
}
