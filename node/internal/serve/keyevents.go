package serve

import "github.com/chordkv/chord/node/kv"

// reportGone tells that a write has deleted its key, or was the first to come after the key's time.
func (w *write) reportGone() {
	first := w.stage != parallel || w.position >= 0 // of several at once, one
	expired := first && w.previous.Exists() && !w.answer.Existed
	deleted := w.Kind == kv.OpDelete && w.answer.Existed
	if !w.duplicate && (expired || deleted) && w.server.Events.TellsGone() {
		w.server.Events.Gone(w.Key, expired)
	}
}
