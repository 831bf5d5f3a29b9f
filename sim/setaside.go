package sim

import (
	"context"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// installForcedHooks connects a starting server to its machine. A peer also gets chordd's code for replays and offline
// work, whose archive is a part of the host's disk.
func (h *Host) installForcedHooks(p *node.Process) {
	server, hooks := p.Internal(contract.InModule{}), forced.Hooks{Refuses: h.refuses}
	if o := &h.w.options; o.Config.PeerToPeer && !o.Bare {
		t := h.trait()
		if t.archive == nil {
			clear(t.waiting[:])
			m := setaside.InMemory(func() node.Store { return store.NewMemory() })
			pending := setaside.InMemory(func() node.Store {
				t.waiting[0] = store.NewMemory()
				return t.waiting[0]
			})
			offline := setaside.InMemory(func() node.Store {
				t.waiting[1] = store.NewMemory()
				return offlineDisk{t.waiting[1], h}
			})
			t.archive, _ = setaside.Open(setaside.Media{Unmerged: m, Pending: pending, Conflicts: m, Offline: offline, Replaced: m}) // nothing is opened yet
		}
		replayer := setaside.NewReplayer(t.archive, setaside.Server{
			Ring: server.Replays(), Runtime: hostRuntime{h}, Ready: p.Ready, Placement: p.Placement, Sizes: smallSizes,
			Report: func(setaside.Report) {},
			Discarding: func() {
				t.partners = t.partners.With(uint64(hostRuntime{h}.Now().UnixMilli())<<16, forced.LostRecords)
			},
		})
		hooks.SetAside = func(ctx context.Context, arc ring.Arc, inherited bool) error {
			add := replayer.Add
			if inherited {
				add = replayer.AddInherited
			}
			_, err := add(ctx, h.serverStore(), arc)
			if o.settingAside != nil {
				o.settingAside(h)
			}
			return err
		}
		hooks.Electing = func(e forced.Election) {
			h.w.losses = append(h.w.losses, &possibleLoss{Loss: e.Loss})
			if o.forcing != nil {
				o.forcing(h, e)
			}
		}
		hooks.Abandoning = func(epoch uint64, partners []forced.Disk) { t.partners = t.partners.With(epoch, partners...) }
		shown := make(map[string]node.Version)
		do := func(ctx context.Context, op node.Op) (node.Result, error) {
			r, err := p.Do(ctx, op)
			if err == nil && r.Version.Newer(shown[string(op.Key)]) {
				shown[string(op.Key)] = r.Version
			}
			return r, err
		}
		offline := setaside.NewOffline(replayer, setaside.Peer{
			Copy: server.Copy(), Do: do, Borrow: hostPeers{h}.borrow, Report: func(setaside.Report) {},
			Overwritten: func(_, _ []byte) {}, // no workload writes chunked values
		})
		t.replayer, t.offline, t.shown, hooks.Shared = replayer, offline, shown, offline.Shared
		h.Go(func() { replayer.Run(context.Background()) })
		h.Go(func() { offline.Run(context.Background()) })
		if o.lossesCleared != nil {
			h.Go(func() { h.confirmReplays(replayer, server.Replays()) })
		}
	}
	if delay, record := h.w.options.electing, hooks.Electing; delay != nil {
		hooks.Electing = func(e forced.Election) {
			if record != nil {
				record(e)
			}
			delay(h)
		}
		hooks.Elected = func(forced.Election) { delay(h) }
	}
	server.SetForcedHooks(hooks)
}

// offlineDisk is the store of a peer's offline writes.
type offlineDisk struct {
	*store.Memory
	h *Host
}

// Replace implements node.Store.
func (d offlineDisk) Replace(records []node.Record, expected []node.Version) ([]bool, error) {
	replaced := make([]node.Record, len(records))
	for i, r := range records {
		replaced[i], _, _ = d.GetAt(r.Place, r.Key) // a store in memory never fails
	}
	done, err := d.Memory.Replace(records, expected)
	for i := range done {
		if written := d.h.w.options.wroteOffline; done[i] && written != nil {
			written(d.h, &records[i], &replaced[i])
		}
	}
	return done, err
}

// borrow implements setaside.Peer.Borrow. It counts as a Fetch without a key.
func (p hostPeers) borrow(ctx context.Context, addr string, q *forced.BorrowRequest) (forced.BorrowResponse, error) {
	a, err := p.data(ctx, MethodFetch, ring.Ref{Addr: addr}, dataRequest{borrow: q})
	a.lent.Records = slices.Clone(a.lent.Records)
	return a.lent, err
}

// offline returns what serves the clients of the host's server, or nil if they use the ring directly at present.
func (h *Host) offline() *setaside.Offline {
	if h.traits == nil || h.traits.offline == nil || h.traits.offline.Idle() {
		return nil
	}
	return h.traits.offline
}

// do executes a client's operation, on a task of the host.
func (h *Host) do(ctx context.Context, op node.Op) (node.Result, error) {
	if o := h.offline(); o != nil {
		return o.Do(ctx, op)
	}
	return h.process.Do(ctx, op)
}

// replaying returns an error while the host's server has records to give back.
func (h *Host) replaying() error {
	if !h.Running() || h.traits == nil || h.traits.replayer == nil {
		return nil
	}
	if s := h.traits.replayer.Status(); s.Replaying > 0 {
		return fmt.Errorf("%s is still replaying %d records (last error: %v)", h.addr, s.Replaying, s.Err)
	}
	if s := h.traits.offline.Status(); s.Active || s.Waiting > 0 {
		return fmt.Errorf("%s has %d offline writes to replay (working offline: %v, last error: %v)", h.addr, s.Waiting, s.Active, s.Err)
	}
	return nil
}

// setAside returns the records in the host's archive.
func (h *Host) setAside() (all []node.Record) {
	for after := (node.Record{}); h.traits != nil && h.traits.archive != nil; after = all[len(all)-1] {
		page, _ := h.traits.archive.Page(after) // a store in memory never fails
		if all = append(all, page...); len(page) == 0 {
			break
		}
	}
	return all
}
