package serve

import (
	"fmt"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// While a ring has servers that know only data format 7, its journals must have that format. The value of such a
// journal is a request ID, followed by operations in the encoding of an OpTxn. There is one operation for each key that
// the transaction has used, with the version that it has read. The record of operation i gets the request ID
// partOf(request, i), and whichever owner writes it chooses its version.

// SetDataFormat implements Process.SetDataFormat.
func (s *Server) SetDataFormat(current func() int) { s.dataFormat.Store(&current) }

// writesFormat8 reports whether every server of the ring can read a journal in format 8.
func (s *Server) writesFormat8() bool {
	current := s.dataFormat.Load()
	return current != nil && (*current)() >= redo.Format
}

// encodeFormat7 returns the value of the turn's journal.
func (t *turn) encodeFormat7() ([]byte, error) {
	if t.previous != nil { // the format has changed during the turn
		t.queue.stalled = true
		return nil, fmt.Errorf("%w: the previous journal has another format", kv.ErrCondition)
	}
	parts := make([]kv.Op, len(t.cells))
	for i, c := range t.cells {
		part := kv.Op{Kind: kv.OpGet, Key: c.Key, Version: c.Version}
		switch r := c.next; {
		case r == nil:
		case r.Tombstone:
			part.Kind = kv.OpDelete
		default:
			part.Kind = kv.OpPut
			part.Value, part.Flags, part.Form, part.Expires = r.Value, r.Flags, r.Form, r.Expires
		}
		parts[i] = part
	}
	if err := kv.CheckTxnBytes(parts, 0, t.server.portableValueBytes()); err != nil {
		return nil, fmt.Errorf("%w, or finish the upgrade to data format 8", err)
	}
	return kv.AppendParts(append([]byte(nil), t.request[:]...), parts), nil
}

// decodeFormat7 decodes the value of a journal.
func decodeFormat7(journal []byte) (request kv.RequestID, parts []kv.Op, err error) {
	n := copy(request[:], journal)
	parts, err = (&kv.Op{Value: journal[n:]}).Parts()
	return request, parts, err
}

// recoverFormat7 is recoverJournal for a journal in format 7. If any key has been changed by another write, the
// transaction was completed long ago, and the journal is deleted without being applied.
func (t *turn) recoverFormat7() error {
	s := t.server
	request, parts, err := decodeFormat7(t.journal.Value)
	if err != nil {
		return errJournalMalformed
	}
	keys := make([]cell, len(parts))
	for i := range parts {
		part, key := &parts[i], &keys[i]
		part.Request = partOf(request, i)
		if err := t.load(key, ring.BySlot.Of(part.Key), part.Key); err != nil {
			return err
		}
		// The version is zero if the key was deleted or has expired, and its tombstone has been purged.
		unchanged := key.Version == part.Version || key.Version.IsZero()
		if !unchanged && (part.Reads() || key.Request != part.Request) {
			return t.dropObsoleteJournal()
		}
	}
	var records []kv.Record
	for i := range parts {
		part, key := &parts[i], &keys[i]
		if part.Reads() {
			continue
		}
		record := key.Record
		if key.Request != part.Request {
			part.If = kv.Always
			if _, err := s.build(&record, part, &key.Record, recordOptions{history: continueHistory, receipts: s.inheritReceipts(&key.Record)}); err != nil {
				return err
			}
		}
		records = append(records, record)
	}
	if err := t.replay(records); err != nil {
		return err
	}
	return t.setJournal(nil, t.journal.Receipts)
}

// dropObsoleteJournal deletes a journal of which it is no longer possible to tell whether its programs were applied.
// Their receipts stay but lose their replies, so a retry reports an unknown outcome instead of running again.
func (t *turn) dropObsoleteJournal() error {
	table, err := decodeReceipts(t.journal.Receipts)
	if err != nil {
		return err
	}
	table.loseReplies(1)
	return t.setJournal(nil, table.encode())
}
