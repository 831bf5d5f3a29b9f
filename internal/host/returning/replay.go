package returning

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/chunk"
)

// newReplayer returns the setaside.Keeper of a peer.
func (r *Replica) newReplayer() *setaside.Replayer {
	sizes := collection.SizesFor(r.MaxValueBytes)
	sizes.Upgrade = r.Upgrade
	return setaside.NewReplayer(r.Data.Aside, setaside.Server{
		Ring: r.Core.Internal(contract.InModule{}).Replays(), Runtime: r.Live, Ready: r.Core.Ready, Placement: r.Core.Placement,
		Sizes: sizes, MergeAccess: mergeRevocations, Report: r.replayed, Discarding: r.cannotReplay,
	})
}

// replay runs the replayer until the server stops.
func (r *Replica) replay(ctx context.Context) {
	r.replayer.Run(ctx)
	if s := r.replayer.Status(); s.Replaying+s.Kept > 0 {
		r.Log.Warn().Int64("replaying", s.Replaying).Int64("set_aside", s.Kept).Msg("stopping with records that may have no other copy; keep the data directory, and start this peer again")
	}
}

// confirmEvery is how often a peer looks for a replay to confirm.
const confirmEvery = 2 * time.Second

// confirmReplays tells the ring which forced elections this peer has replayed its records for, and whether it needs
// a hold, until the server stops.
func (r *Replica) confirmReplays(ctx context.Context) {
	server := r.Core.Internal(contract.InModule{}).Replays()
	updateHold := func() { r.Losses.Ledger.SetHold(server.Disk(), r.Local.Addr, r.replayer.KeepsManifest()) }
	// Bound: the loop ends when ctx does.
	for r.Live.Sleep(ctx, confirmEvery) == nil {
		r.Losses.Ledger.Confirm(server.Disk(), func(loss *forced.Loss) bool {
			replayed := r.replayer.Confirms(ctx, loss)
			updateHold() // The hold spreads with the confirmation, so the blocks are protected at every moment.
			return replayed
		})
		updateHold()
	}
}

func (r *Replica) abandoning(epoch uint64, partners []forced.Disk) {
	r.Losses.Ledger.AddPartners(epoch, partners)
	r.Losses.Flush()
}

// cannotReplay notes that some records of this peer will never reach the ring, so that the loss stays reported.
func (r *Replica) cannotReplay() {
	r.Losses.Ledger.AddLostRecords(uint64(time.Now().UnixMilli()) << 16) // Epochs start from the clock, like versions.
	r.Losses.Flush()
}

func (r *Replica) replayed(report setaside.Report) {
	if report.Restored > 0 {
		r.Log.Info().Int("records", report.Restored).Msg("replayed records that the ring lacked")
	}
	if report.Conflicts > 0 {
		r.Log.Warn().Int("values", report.Conflicts).Msg(`some values have lost against newer writes, and stay set aside; "chord conflicts" lists them`)
	}
	raced := errors.Is(report.Err, node.ErrCondition) // with a client or another peer, which is normal
	if report.Err != nil && !raced && !errors.Is(report.Err, context.Canceled) {
		r.throttle.Do("replay", func() {
			r.Log.Warn().Err(report.Err).Int("records", report.Waiting).Msg("cannot replay some records yet; retrying")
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

// maxOverwritten is the capacity of overwrittenValues. "chord gc-chunks" frees the blocks of the values that do not fit.
const maxOverwritten = 1024

// overwrittenValues is a queue of the chunked values that replayed offline writes have replaced. Their clients could not
// free the blocks, because the ring needed them until the replay.
type overwrittenValues chan overwrittenValue

type overwrittenValue struct{ key, manifest []byte }

// add implements setaside.Peer.Overwritten.
func (q overwrittenValues) add(key, manifest []byte) {
	if collection.Large(manifest) { // the page sweep frees its pages
		return
	}
	select {
	case q <- overwrittenValue{bytes.Clone(key), bytes.Clone(manifest)}:
	default:
	}
}

// freeOverwritten deletes the blocks of the queued values until life ends.
func (r *Replica) freeOverwritten(life context.Context, client func() (*rpc.Client, error)) {
	for {
		select {
		case <-life.Done():
			return
		case v := <-r.overwritten:
			if err := v.free(life, client); err != nil && life.Err() == nil {
				r.Log.Warn().Err(err).Msg(`cannot delete all blocks of a chunked value that was overwritten offline; "chord gc-chunks" deletes the rest`)
			}
		}
	}
}

func (v overwrittenValue) free(ctx context.Context, client func() (*rpc.Client, error)) error {
	old, err := chunk.ParseManifest(v.manifest)
	if err != nil {
		return err
	}
	c, err := client()
	if err != nil {
		return err
	}
	defer c.Close()
	// An import can bring a value back with the same blocks.
	now, err := c.Get(ctx, v.key, node.LevelQuorum)
	if err != nil {
		return err
	}
	if current, err := chunk.ParseManifest(now.Value); now.Manifest && err == nil && current.Upload == old.Upload {
		return nil
	}
	return chunk.Free(ctx, c, v.key, old)
}

// maxReplaced is the capacity of replacedCollections. The page sweep frees the collections that do not fit.
const maxReplaced = 256

// replacedCollections is a queue of the large collections that were deleted or overwritten while this peer owned them.
type replacedCollections chan replacedCollection

type replacedCollection struct {
	key, head []byte
	pages     collection.Ring
}

// add implements forced.Hooks.FreePages.
func (q replacedCollections) add(key, head []byte, pages func([]node.Op) []node.Answer) {
	select {
	case q <- replacedCollection{bytes.Clone(key), bytes.Clone(head), pages}:
	default:
	}
}

// free deletes the pages of the queued collections until life ends.
func (q replacedCollections) free(life context.Context) {
	for {
		select {
		case <-life.Done():
			return
		case c := <-q:
			_ = collection.Free(c.key, c.head, c.pages) // the page sweep finds what a failure leaves
		}
	}
}
