package serve

import "github.com/chordkv/chord/node/kv"

// reportGone calls Events.Gone if a successful write has deleted its key, or is the first write after the key expired.
// A duplicate of an earlier attempt reports nothing.
func (w *write) reportGone() {
	first := w.stage != parallel || w.position >= 0 // among concurrent plain writes, only one reports the expiry
	expired := first && w.previous.Exists() && !w.answer.Existed
	deleted := w.Kind == kv.OpDelete && w.answer.Existed
	if !w.duplicate && (expired || deleted) && w.server.Events.TellsGone() {
		w.server.Events.Gone(w.Key, expired)
	}
}
