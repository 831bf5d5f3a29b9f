package serve

import (
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// A cache purges its tombstones early (owner/tombstones_early.go), and with them the receipts, the History and the
// request ID that they hold. A request that has left no evidence may therefore have been applied after all, if a
// tombstone that is newer than its first attempt has been purged. The checks in this file run in the request's turn,
// after the key has been read and the search for evidence has failed.
//
// Every replica takes part in every purge, so a server that has been a replica since the first attempt knows how far
// the purges have come. Any other server assumes that the previous owner has purged all of its tombstones.

// cached reports whether the job writes to a database whose tombstones may be purged early.
func (j *job) cached() bool {
	cache := j.server.Disposer()
	return cache != nil && cache.Caches(j.Key, j.Value)
}

// mayBePurged reports whether the evidence of an earlier attempt may have been purged. The caller has searched the
// writes of a record from version oldest on, which is zero if there is no record. age is the age of the request.
func (j *job) mayBePurged(oldest kv.Version, age time.Duration) bool {
	if !j.cached() {
		return false
	}
	r := j.server.replica
	floor := r.SentAfter(j.Issued, age).Time
	if !oldest.IsZero() && oldest.Time < floor {
		return false // the record has existed since before the first attempt
	}
	predatesOwner := j.keyRange.Since != 0 && floor <= j.keyRange.Since
	return r.PurgedSince(floor) || (predatesOwner && r.Younger(j.place, j.Issued, age))
}

// oldestListed returns the version of the oldest write that a record accounts for.
func oldestListed(r *kv.Record) kv.Version {
	if r.History.Len() > 0 {
		return r.History.At(0).Version
	}
	return r.Version
}

// mayHaveVanished reports whether an earlier attempt of a plain write was assigned a version that is newer than the
// key's record, and may have been applied, deleted and purged. own is the version in this server's request table.
func (w *write) mayHaveVanished(latest *kv.Record, own kv.Version) bool {
	newer := own.Newer(latest.Version) || (w.past != nil && w.past.given.Newer(latest.Version))
	return newer && w.mayBePurged(latest.Version, w.Age)
}

// checkPurged returns an error if a program that has no receipt may have lost it in a purge.
func (t *turn) checkPurged(j *job) error {
	if !j.cached() {
		return nil
	}
	age, err := t.repeatedAge(j), errStuck
	if j.Retry {
		err = errForgotten
	} else if age == 0 {
		return nil
	}
	if j.mayBePurged(t.find(j.Key).Version, age) || (t.journal != nil && j.mayBePurged(t.journal.Version, age)) {
		return err
	}
	if j.Retry {
		// The first attempt may still be in flight, and arrive after this attempt's receipt has been purged.
		t.server.replica.Requests().Refuse(j.Request)
	}
	return nil
}

// repeatedAge returns the age of a program that is a retry, or that was delayed for so long that its sender may have
// retried it. For other programs it returns 0.
func (t *turn) repeatedAge(j *job) time.Duration {
	if j.Retry {
		return j.age()
	}
	if j.Issued == 0 {
		return 0
	}
	now, known := t.server.Agreed()
	if age := now.Sub(time.UnixMilli(j.Issued)); known && age >= stuckAfter {
		return age
	}
	return 0
}

// markCached adds or removes the entry that lets the tombstone of a journal be purged early; see replica.CacheSender.
// The table must not have the receipts of the turn yet. Servers that know only data format 7 would keep the entry.
func (t *turn) markCached(table receiptTable, now int64) receiptTable {
	marked := len(table) > 0 && table[0].sender == replica.CacheSender
	if marked {
		table = slices.Clone(table[1:])
	}
	onlyCached := marked || len(table) == 0
	if !onlyCached || slices.ContainsFunc(t.jobs, func(j *job) bool { return j.Floor != 0 && !j.cached() }) {
		return table
	}
	if t.server.Disposer() == nil || !t.server.writesFormat8() {
		return table
	}
	return slices.Insert(table, 0, senderReceipts{sender: replica.CacheSender, time: now})
}
