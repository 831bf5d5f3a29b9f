package host

import (
	"time"

	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// lastSnapshot returns the time of the ring's last snapshot, or the zero time if this server has no replica of that
// record. It reads only the local store, so a scrape sends no messages and needs no quorum.
func (p *process) lastSnapshot() (time.Time, error) {
	open := p.localClient.enter() // keeps the store from being closed
	if !open {
		return time.Time{}, node.ErrNotReady
	}
	defer p.localClient.calls.Done()
	cluster, joined := p.local.Cluster()
	placement := p.core.Placement()
	if !joined || placement == ring.Unplaced {
		return time.Time{}, node.ErrNotReady
	}
	key := []byte(lastsave.Key)
	record, found, err := p.data.records.GetAt(placement.Of(key), key)
	if err != nil || !found || record.Tombstone {
		return time.Time{}, err
	}
	return lastsave.Parse(record.Value, cluster.String())
}
