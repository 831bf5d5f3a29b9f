package sim

import (
	"context"
	"fmt"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// installForcedHooks connects a starting server to its machine. A peer also gets the replayer of chordd, whose archive
// is a part of the host's disk.
func (h *Host) installForcedHooks(p *node.Process) {
	server, hooks := p.Internal(contract.InModule{}), forced.Hooks{Refuses: h.refuses}
	if o := &h.w.options; o.Config.PeerToPeer && !o.Bare {
		t := h.trait()
		if t.archive == nil {
			m := setaside.InMemory(func() node.Store { return store.NewMemory() })
			t.archive, _ = setaside.Open(setaside.Media{Unmerged: m, Pending: m, Conflicts: m, Offline: m}) // nothing is opened yet
		}
		replayer := setaside.NewReplayer(t.archive, setaside.Server{
			Ring: server.Replays(), Runtime: hostRuntime{h}, Ready: p.Ready, Placement: p.Placement, Sizes: smallSizes,
			Report: func(setaside.Report) {},
			Discarding: func() {
				t.partners = t.partners.With(uint64(hostRuntime{h}.Now().UnixMilli())<<16, forced.LostRecords)
			},
		})
		hooks.SetAside = func(ctx context.Context, arc ring.Arc) error {
			_, err := replayer.Add(ctx, h.serverStore(), arc)
			return err
		}
		hooks.Electing = func(e forced.Election) { h.w.losses = append(h.w.losses, &possibleLoss{Loss: e.Loss}) }
		hooks.Abandoning = func(epoch uint64, partners []forced.Disk) { t.partners = t.partners.With(epoch, partners...) }
		t.replayer = replayer
		h.Go(func() { replayer.Run(context.Background()) })
		if o.lossesCleared != nil {
			h.Go(func() { h.confirmReplays(replayer, server.Replays()) })
		}
	}
	server.SetForcedHooks(hooks)
}

// replaying returns an error while the host's server has records to give back.
func (h *Host) replaying() error {
	if !h.Running() || h.traits == nil || h.traits.replayer == nil {
		return nil
	}
	if s := h.traits.replayer.Status(); s.Replaying > 0 {
		return fmt.Errorf("%s is still replaying %d records (last error: %v)", h.addr, s.Replaying, s.Err)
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
