package env

import (
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node/kv"
)

// An RPC holds its records until it ends, so these limits bound the memory that longer timeouts cost beside a slow
// replica. Above maxTransitBytes, new RPCs get the usual timeout.
const (
	maxTransitBytes = 128 << 20
	maxTransitDelay = 6 * time.Second
)

// transit counts the bytes of the large values in a server's RPCs to replicas. On a slow network, those RPCs outlast
// Config.ReplicaTimeout, and so do the small ones that wait behind them.
type transit struct{ bytes atomic.Int64 }

// Begin counts the large values among the records of an RPC. The caller must pass the result to End.
func (t *transit) Begin(records []kv.Record) (bytes int) {
	for i := range records {
		if n := len(records[i].Value); n > dataformat.LargeTransfer {
			t.bytes.Add(int64(n))
			bytes += n
		}
	}
	return bytes
}

// BeginParts is Begin for the records of several parts.
func (t *transit) BeginParts(parts []kv.Part) (bytes int) {
	for i := range parts {
		bytes += t.Begin(parts[i].Records)
	}
	return bytes
}

// End undoes Begin when the RPC has ended.
func (t *transit) End(bytes int) {
	if bytes > 0 {
		t.bytes.Add(-int64(bytes))
	}
}

// Delay returns what a data RPC that starts now must add to its timeout.
func (t *transit) Delay() time.Duration {
	bytes := t.bytes.Load()
	if bytes > maxTransitBytes {
		return 0
	}
	return min(dataformat.TransferTime(int(bytes)), maxTransitDelay)
}
