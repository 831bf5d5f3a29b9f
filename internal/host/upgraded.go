package host

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

const (
	// upgradeWait limits how long the first check of the other servers' releases may delay the frontends.
	upgradeWait = time.Second
	// smallRing is the number of peers up to which every server surveys the ring itself.
	smallRing = 32
)

// upgradeRing implements upgrade.Ring.
type upgradeRing struct {
	p        *process
	throttle telemetry.Throttle
	waiting  bool // the log says that another server is old
}

// watchReleases makes the tracker check each server that becomes a ring neighbor.
func (p *process) watchReleases(events *node.Events) {
	next := events.NeighborsChanged
	events.NeighborsChanged = func(before, after ring.View) {
		next(before, after)
		succs := after.Succs
		if p.gossipShowsOldServers() || p.awaitsSurvey() {
			succs = succs[:min(len(succs), 1)]
		}
		for _, r := range append([]ring.Ref{after.Pred}, succs...) {
			if r.Addr != "" && r.Addr != p.local.Addr && r != before.Pred && !slices.Contains(before.Succs, r) {
				p.upgrade.Hint(r.Addr)
			}
		}
	}
}

// gossipShowsOldServers reports whether the tracker only has to notice an old server that enters the ring, and hears of
// that by gossip. If the old server does not gossip, its nearest neighbors still check it.
func (p *process) gossipShowsOldServers() bool {
	step := p.upgrade.Step()
	return p.gossipListener != nil && p.upgrade.Complete() && step.Stable() && step.Format() == dataformat.Current
}

// awaitsSurvey reports whether the server is one of many founders whose survey has not finished. The survey greets every
// server anyway. If each founder also greeted all its successors, most pairs of servers would connect.
func (p *process) awaitsSurvey() bool {
	return p.cfg.Bootstrap > smallRing && p.local.Identity.Incarnation == 1 && !p.upgrade.Complete()
}

// checkUpgrade lets the first Redis commands run at the owner and in the current data format, if all servers support
// that and respond promptly.
func (p *process) checkUpgrade(ctx context.Context) {
	if !p.upgrade.Complete() || !p.upgrade.Step().Stable() {
		ctx, cancel := context.WithTimeout(ctx, upgradeWait)
		defer cancel()
		p.upgrade.Check(ctx)
	}
}

func (r *upgradeRing) Greet(ctx context.Context, addrs []string) []node.Greeting {
	return r.p.member.Greet(ctx, addrs)
}

// Known names only the successors while the server awaits the survey. The tracker asks one of them each second for the
// result, and any other server would need a new connection.
func (r *upgradeRing) Known() (addrs []string) {
	if !r.p.awaitsSurvey() {
		return r.p.core.Known()
	}
	for _, n := range r.p.core.Nodes() {
		view, _ := r.p.core.Neighbors(n.ID) // empty while the node is outside the ring
		if i := slices.IndexFunc(view.Succs, func(s ring.Ref) bool { return s.Addr != n.Addr }); i >= 0 {
			addrs = append(addrs, view.Succs[i].Addr)
		}
	}
	return addrs
}

// Surveys chooses the owner of position 0 in a large ring.
func (r *upgradeRing) Surveys() bool {
	return len(r.p.core.Known()) <= smallRing || slices.ContainsFunc(r.p.core.Nodes(), func(n ring.Ref) bool {
		view, err := r.p.core.Neighbors(n.ID)
		return err == nil && view.Arc().Contains(ring.ID{})
	})
}

func (r *upgradeRing) Backoff() time.Duration {
	return lateness.SevereGrace(r.p.local.Internal(contract.InModule{}).Lateness())
}

func (r *upgradeRing) Changed(state upgrade.State) {
	switch waiting := len(state.Old) > 0; {
	case waiting && !r.waiting:
		r.waiting = true
		r.p.log.Info().Str("peer", state.Old[0].Addr).Msg("another server runs an older build; Redis commands run on the server that receives them until all servers are upgraded")
	case state.Complete && (r.waiting || r.p.local.Identity.Incarnation > 1): // a new server has nothing to upgrade
		r.waiting = false
		r.p.log.Info().Msg("all servers are upgraded; Redis commands now run at the owner of their keys")
	}
	r.p.data.SaveUpgradeState(state)
}

func (r *upgradeRing) Stepped(step dataformat.Step) error {
	if err := r.p.data.SaveFormatStep(step); err != nil {
		r.throttle.Do("format", func() { r.p.log.Error().Err(err).Msg("cannot save the ring's data format") })
		return fmt.Errorf("save the ring's data format: %w", err)
	}
	stage := step.Stage()
	switch {
	case step.Format() > r.p.upgrade.Format() && r.p.local.Identity.Incarnation > 1: // a new server has nothing to upgrade
		r.p.log.Info().Msgf("the ring now uses data format %d, and refuses servers that cannot read it", step.Format())
	case stage == dataformat.Held:
		r.p.log.Info().Msgf(`the ring is held at data format %d, and admits older servers; "chord data-format %d" undoes that`, step.Format(), dataformat.Current)
	default:
		r.p.log.Debug().Stringer("stage", stage).Msg("the ring is switching its data format")
	}
	return nil
}

func (r *upgradeRing) Limits() dataformat.Limits { return r.p.cfg.limits(r.p.budget) }

func (r *upgradeRing) Members(ctx context.Context) ([]string, error) { return r.p.member.Members(ctx) }

func (r *upgradeRing) Drain(ctx context.Context, format int) (clean bool, refusal string) {
	d := formatDrain{local: r.p.local, core: r.p.core, records: r.p.data.Records, localClient: r.p.localClient, limits: r.p.upgrade.Limits().Format8}
	var err error
	if format == redo.Format {
		clean, err = d.drainRedo(ctx)
	} else {
		clean, refusal, err = d.findOversized(ctx)
	}
	switch {
	case refusal != "":
		r.p.log.Warn().Str("reason", refusal).Msgf("the ring cannot return to data format %d", format-1)
	case err != nil && ctx.Err() == nil:
		r.throttle.Do("drain", func() {
			r.p.log.Warn().Err(err).Msgf("could not convert all records to data format %d; retrying", format-1)
		})
	}
	return clean && err == nil, refusal
}

const (
	drainBatch   = 256 // records that Drain examines at a time
	drainTimeout = time.Minute
)

// formatDrain removes the records of the current data format from a server's store, for a return to the previous format.
type formatDrain struct {
	local       *rpc.Local
	core        *node.Process
	records     node.Store
	localClient *localClient
	limits      dataformat.Sizes // of format 8
}

// drainRedo reads each key whose local record has format 8. That makes the key's owner finish the journal or write the
// log to the pages, and replicate the result.
func (d formatDrain) drainRedo(ctx context.Context) (clean bool, err error) {
	clean = true
	err = d.readSelected(ctx, func(e *node.Entry) (*node.Op, error) {
		record, ok, err := d.records.GetAt(e.Place, e.Key)
		if !ok || !dataformat.IsRedo(&record) {
			return nil, err
		}
		clean = false
		if node.IsJournal(e.Key) {
			return finishJournal(e)
		}
		return &node.Op{Kind: node.OpGet, Key: e.Key}, nil
	}, nil)
	return clean, err
}

// finishJournal returns a read that waits for the transaction of an entry, if the entry is a journal.
func finishJournal(e *node.Entry) (*node.Op, error) {
	if e.Tombstone || !node.IsJournal(e.Key) {
		return nil, nil
	}
	return &node.Op{Kind: node.OpGet, Key: keyspace.TagOfJournal(e.Key), Bare: true, Peek: true}, nil
}

// findOversized searches the local store for records that are too large for format 8. No server creates such records
// any more, but a journal may still hold some, so the search begins only when the current journals have been applied.
func (d formatDrain) findOversized(ctx context.Context) (clean bool, refusal string, err error) {
	if err := d.readSelected(ctx, finishJournal, nil); err != nil {
		return false, "", err
	}
	// Such a read can return while the last commit of its transaction is in flight. Also, the page of an element that
	// the user has just removed stays for a moment.
	if pace.Sleep(ctx, d.local.Config.ReplicaTimeout+collection.ReaderGrace) != nil {
		return false, "", ctx.Err()
	}
	clean = true
	found := dataformat.Oversized{Limits: d.limits}
	collections := make(map[string][]byte) // by the key of a page
	err = d.readSelected(ctx, func(e *node.Entry) (*node.Op, error) {
		record, ok, err := d.records.GetAt(e.Place, e.Key)
		if !ok || !found.Exceeds(e.Key, len(record.Value)) {
			return nil, err
		}
		if record.Tombstone {
			found.Add(e.Key, true)
			return nil, nil
		}
		if key, ok := collection.UserKey(record.Value); ok && keyspace.KindOf(e.Key) == keyspace.Page {
			collections[string(e.Key)] = bytes.Clone(key)
		}
		// The local record may be outdated or expired. It then only delays the switch, until it has been replaced.
		clean = false
		return &node.Op{Kind: node.OpGet, Key: e.Key, Bare: true, Peek: true}, nil
	}, func(key []byte, current *node.Result) (err error) {
		if !current.Found || !found.Exceeds(key, current.Size) {
			return nil
		}
		if named, isPage := collections[string(key)]; isPage {
			key, err = collection.CurrentKey(func(gets []node.Op) []node.Answer { return d.getAll(ctx, gets) }, key, named)
		}
		if err == nil {
			found.Add(key, false)
		}
		return err
	})
	if refusal = found.Refusal(); refusal != "" {
		refusal = d.local.Addr + " " + refusal
	}
	if err == nil && found.NeedsPurge() {
		err = errors.New("many long keys have been deleted, and their tombstones remain until --tombstone-grace has passed")
	}
	return clean, refusal, err
}

// readSelected passes each entry of the local store to choose, and executes the gets that it returns. It passes their
// results to got, unless that is nil. It continues after an error, and returns the first one.
func (d formatDrain) readSelected(
	ctx context.Context, choose func(*node.Entry) (*node.Op, error), got func(key []byte, current *node.Result) error,
) (failed error) {
	// Bound: each round continues after the previous one, until the store ends.
	for from, more := (node.Cursor{}), true; more && ctx.Err() == nil; {
		entries, err := d.core.List(ctx, ring.FullArc(), from, drainBatch)
		failed = cmp.Or(failed, err)
		var gets []node.Op
		for i := range entries {
			get, err := choose(&entries[i])
			if failed = cmp.Or(failed, err); get != nil {
				gets = append(gets, *get)
			}
		}
		for i, a := range d.getAll(ctx, gets) {
			if a.Err == nil && got != nil {
				a.Err = got(gets[i].Key, &a.Result)
			}
			failed = cmp.Or(failed, a.Err)
		}
		if more = len(entries) == drainBatch; more {
			from = node.Cursor{Key: entries[drainBatch-1].Key}
		}
	}
	return cmp.Or(failed, ctx.Err())
}

func (d formatDrain) getAll(ctx context.Context, gets []node.Op) []node.Answer {
	if len(gets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	return rpc.DoAll(ctx, d.localClient.doInRing, gets)
}
