package host

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

// newReplayer returns the setaside.Keeper of a peer.
func (f *forcedElections) newReplayer() *setaside.Replayer {
	sizes := collection.SizesFor(f.cfg.MaxValueBytes)
	sizes.Upgrade = f.upgrade
	return setaside.NewReplayer(f.data.aside, setaside.Server{
		Ring: f.core.Internal(contract.InModule{}).Replays(), Runtime: f.live, Ready: f.core.Ready, Placement: f.core.Placement,
		Sizes: sizes, MergeAccess: mergeRevocations, Report: f.replayed, Discarding: f.cannotReplay,
	})
}

// replay runs the replayer until the server stops.
func (f *forcedElections) replay(ctx context.Context) {
	f.replayer.Run(ctx)
	if s := f.replayer.Status(); s.Replaying+s.Kept > 0 {
		f.log.Warn().Int64("replaying", s.Replaying).Int64("set_aside", s.Kept).Msg("stopping with records that may have no other copy; keep the data directory, and start this peer again")
	}
}

// confirmEvery is how often a peer looks for a replay to confirm.
const confirmEvery = 2 * time.Second

// confirmReplays tells the ring which forced elections this peer has replayed its records for, and whether it needs
// a hold, until the server stops.
func (f *forcedElections) confirmReplays(ctx context.Context) {
	server := f.core.Internal(contract.InModule{}).Replays()
	updateHold := func() { f.losses.SetHold(server.Disk(), f.local.Addr, f.replayer.KeepsManifest()) }
	// Bound: the loop ends when ctx does.
	for f.live.Sleep(ctx, confirmEvery) == nil {
		f.losses.Confirm(server.Disk(), func(loss *forced.Loss) bool {
			replayed := f.replayer.Confirms(ctx, loss)
			updateHold() // The hold spreads with the confirmation, so the blocks are protected at every moment.
			return replayed
		})
		updateHold()
	}
}

func (f *forcedElections) abandoning(epoch uint64, partners []forced.Disk) {
	f.losses.AddPartners(epoch, partners)
	f.flushLosses()
}

// cannotReplay records that some abandoned records of this peer will never reach the ring, so that the loss stays reported.
func (f *forcedElections) cannotReplay() {
	f.losses.AddLostRecords(uint64(time.Now().UnixMilli()) << 16) // Epochs start from the clock, like versions.
	f.flushLosses()
}

func (f *forcedElections) replayed(r setaside.Report) {
	if r.Restored > 0 {
		f.log.Info().Int("records", r.Restored).Msg("replayed records that the ring lacked")
	}
	if r.Conflicts > 0 {
		f.log.Warn().Int("values", r.Conflicts).Msg(`some values have lost against newer writes, and stay set aside; "chord doctor" shows how to export them`)
	}
	raced := errors.Is(r.Err, node.ErrCondition) // with a client or another peer, which is normal
	if r.Err != nil && !raced && !errors.Is(r.Err, context.Canceled) {
		f.logThrottle.Do("replay", func() {
			f.log.Warn().Err(r.Err).Int("records", r.Waiting).Msg("cannot replay some records yet; retrying")
		})
	}
}

// mergeRevocations implements setaside.Server.MergeAccess. As in every read of the list, an invalid value is empty.
func mergeRevocations(current, returned []byte) []byte {
	var all []access.Revocation
	for _, value := range [][]byte{current, returned} {
		var list []access.Revocation
		if err := json.Unmarshal(value, &list); err == nil {
			all = access.MergeRevocations(all, list)
		}
	}
	merged, _ := json.Marshal(all) // the entries have just been decoded
	return merged
}
