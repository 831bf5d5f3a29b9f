package replica

import (
	"cmp"
	"context"
	"errors"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Exchange implements Process.Exchange, which is phase 2b of Paxos for a batch. Each part either reads or writes, under
// its own ballot, and gets its own answer. The writes of all parts go to the store in one call, so they share one disk
// sync.
func (r *Replica) Exchange(ctx context.Context, to kv.Member, parts []kv.Part) []kv.PartAnswer {
	answers := make([]kv.PartAnswer, len(parts))
	var expanded int64
	for i := range parts {
		if part := &parts[i]; len(part.Wants) > 0 {
			answers[i].Found, answers[i].Err = r.Fetch(ctx, to, part.By, part.Wants)
		} else {
			answers[i].Err = r.checkIncoming(to, part.Records)
		}
		if answers[i].Err == nil {
			answers[i].Err = r.expandDeltas(parts[:i+1], &expanded)
		}
	}
	r.applyParts(parts, answers)
	if expanded > 0 {
		r.expandedBytes.Add(-expanded)
	}
	for i := range parts {
		if answers[i].Err == nil {
			if mutant.TombstoneEarly.On() {
				r.forgetDeletes(parts[i].Records)
			}
			r.Remember(parts[i].Records)
		}
	}
	return answers
}

// checkIncoming validates received records, computes their ring positions, and advances the clock past their versions.
// It fails if the records are addressed to another replica, or if a version is too far in the future.
func (r *Replica) checkIncoming(to kv.Member, records []kv.Record) error {
	if err := r.checkAddressee(to); err != nil {
		return err
	}
	if err := r.placeRecords(records); err != nil {
		return err
	}
	newest := newestOf(records)
	err := r.Clock.Observe(newest)
	if err != nil && r.Config.PeerToPeer { // The sender may have a later time, which this peer must adopt.
		r.RecheckClock()
	}
	if err != nil && r.Events.ClockAhead != nil {
		r.Events.ClockAhead(hlc.Ahead(newest.Time, r.Clock.Wall()))
	}
	return err
}

// newestOf returns the newest version among records. Advancing the clock past that version covers all the others, and
// reads the wall clock only once.
func newestOf(records []kv.Record) (newest kv.Version) {
	for i := range records {
		if v := records[i].Version; v.Newer(newest) {
			newest = v
		}
	}
	return newest
}

// applyParts checks the ballots of the parts that have no error in answers yet, and stores the records of those that
// pass. A promise that is made meanwhile waits until these records are stored.
//
// Each part is checked against its own ballot, because one message can carry parts of several key ranges. A valid
// ballot for one range says nothing about another (mutant FirstBallotForAll).
func (r *Replica) applyParts(parts []kv.Part, answers []kv.PartAnswer) {
	defer r.Promises.Inflight.Leave(r.Promises.Inflight.Enter())
	var records []kv.Record
	accepted := 0
	for i := range parts {
		part, by := &parts[i], parts[i].By
		if mutant.FirstBallotForAll.On() {
			by = parts[0].By
		}
		if answers[i].Err == nil {
			answers[i].Err = r.acceptsAll(by, part.Records)
		}
		if answers[i].Err != nil || len(part.Records) == 0 {
			continue
		}
		accepted++
		if accepted == 1 {
			// Use the first part's slice without a copy. Its capacity is clipped so that append cannot overwrite it.
			records = part.Records[:len(part.Records):len(part.Records)]
		} else {
			if accepted == 2 {
				records = append(recycle.Records.Get(len(records) + recordsIn(parts[i:]))[:0], records...)
			}
			records = append(records, part.Records...)
		}
	}
	if accepted > 1 {
		defer recycle.Records.Put(records) // a store does not keep the slice that it gets
	}
	if accepted == 0 {
		return
	}
	versions, err := r.apply(records)
	for i := range parts {
		a, n := &answers[i], len(parts[i].Records)
		switch {
		case a.Err != nil || n == 0:
		case err == nil:
			a.Versions, versions = versions[:n:n], versions[n:]
		case accepted == 1:
			a.Err = err
		default:
			// The combined write has failed. Retry each part separately, because a single record may be the cause, or
			// the store may have space only for deletes.
			a.Versions, a.Err = r.apply(parts[i].Records)
		}
	}
}

// recordsIn returns the total number of records in parts.
func recordsIn(parts []kv.Part) (n int) {
	for i := range parts {
		n += len(parts[i].Records)
	}
	return n
}

// ExchangeWith sends the parts of client operations to a replica, which may be this server. It returns one answer for
// each part.
func (r *Replica) ExchangeWith(to kv.Member, parts []kv.Part) []kv.PartAnswer {
	answers := make([]kv.PartAnswer, len(parts))
	switch part, a := &parts[0], &answers[0]; {
	case len(parts) > 1 && to.Addr != r.Address:
		return r.exchangeAll(to, parts)
	case len(part.Wants) > 0:
		a.Found, a.Err = r.FetchFrom(to, part.By, part.Wants)
	case to.Addr != r.Address:
		a.Versions, a.Err = r.ApplyAt(to, part.By, part.Records)
	default:
		r.applyParts(parts, answers)
	}
	return answers
}

// exchangeAll sends several parts to another server in one message.
func (r *Replica) exchangeAll(to kv.Member, parts []kv.Part) []kv.PartAnswer {
	began := r.Runtime.Now()
	asked := len(parts[0].Wants) > 0
	large := r.Transit.BeginParts(parts)
	defer r.Transit.End(large)
	answers := r.Peers.Exchange(r.RecordDeadlines.Get(r.Env), to, parts)
	if err := answers[0].Err; asked && (err == nil || errors.Is(err, context.DeadlineExceeded)) {
		r.RoundTrips.Observe(to.Addr, r.Runtime.Now().Sub(began))
	}
	for i := range answers {
		a := &answers[i]
		if a.Err != nil || i == 0 {
			a.Err = r.JudgeRecords(kv.RefOf(to), r.RecordDeadlines.Timeout, a.Err)
		}
		if a.Err == nil && asked {
			a.Err = cmp.Or(checkFound(parts[i].Wants, a.Found), r.placeFound(a.Found))
		}
	}
	return answers
}
