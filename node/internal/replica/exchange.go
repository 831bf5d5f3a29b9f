package replica

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Exchange is Process.Exchange: it stores the records of some parts in one step, and reads what the others want.
func (r *Replica) Exchange(ctx context.Context, to kv.Member, parts []kv.Part) []kv.PartAnswer {
	answers := make([]kv.PartAnswer, len(parts))
	for i := range parts {
		if part := &parts[i]; len(part.Wants) > 0 {
			answers[i].Found, answers[i].Err = r.Fetch(ctx, to, part.By, part.Wants)
		} else {
			answers[i].Err = r.checkIncoming(to, part.Records)
		}
	}
	r.applyParts(parts, answers)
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

// checkIncoming returns an error if records are meant for another member, or their versions lie too far in the future.
func (r *Replica) checkIncoming(to kv.Member, records []kv.Record) error {
	if err := r.checkAddressee(to); err != nil {
		return err
	}
	if err := r.placeRecords(records); err != nil {
		return err
	}
	for i := range records {
		if err := r.observe(records[i].Version); err != nil {
			return err
		}
	}
	return nil
}

// applyParts stores the records of those parts that have no error in answers yet: records that an owner has decided
// or passes on. Each part is checked by its own ballot. A promise that is given meanwhile waits until all records
// that have passed the check are stored.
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
			records = part.Records[:len(part.Records):len(part.Records)]
		} else {
			if accepted == 2 { // records are large, so they are copied only once
				records = slices.Grow(records, recordsIn(parts[i:]))
			}
			records = append(records, part.Records...)
		}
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
		default: // one record may be the reason, or there is room only for deletes
			a.Versions, a.Err = r.apply(parts[i].Records)
		}
	}
}

func recordsIn(parts []kv.Part) (n int) {
	for i := range parts {
		n += len(parts[i].Records)
	}
	return n
}

// ExchangeWith hands parts over to a member, for the operations of clients.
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

// exchangeAll is ExchangeWith for several parts in one message.
func (r *Replica) exchangeAll(to kv.Member, parts []kv.Part) []kv.PartAnswer {
	began := r.Runtime.Now()
	asked := len(parts[0].Wants) > 0
	answers := r.Peers.(kv.Exchanger).Exchange(r.RecordDeadlines.Get(r.Env), to, parts)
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
