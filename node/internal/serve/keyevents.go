package serve

import "github.com/chordkv/chord/node/kv"

// farewell tells that a write has deleted its key, or was the first to come after the key's time.
func (w *write) farewell() {
	first := w.stage != parallel || w.turn >= 0 // of several at once, one
	expired := first && w.was.Exists() && !w.answer.Existed
	deleted := w.Kind == kv.OpDelete && w.answer.Existed
	if !w.known && (expired || deleted) && w.server.Events.TellsGone() {
		w.server.Events.Gone(w.Key, expired)
	}
}
