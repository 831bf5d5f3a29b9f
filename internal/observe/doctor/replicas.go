package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
)

// replicas combines what the owners report about their replica sets. Shares are fractions of the ring.
type replicas struct {
	owners   []*Process        // the servers whose reports count
	behind   []replication.Lag // by address
	smallest int               // size of the smallest replica set that is too small; 0 if none is
	unowned  float64           // the share that no server is known to be serving
	silent   []*Process        // the live servers without a recent report
	older    []*Process        // the servers of an earlier version that report ranges as out of sync, without details
}

func (x *exam) newReplicas() (r replicas) {
	var reports []*replication.Status
	complete, isolated, wanted := true, x.net.isolated(), x.wantedReplicas()
	for i := range x.Processes {
		p := &x.Processes[i]
		switch {
		case p.State != Alive || p.Hangs || slices.Contains(isolated, p.Addr):
		case p.Seen == 0 || p.Error != "" && x.At.Sub(p.Seen) > grace:
			r.silent, complete = append(r.silent, p), false
		case p.Replication == nil:
			complete = false
			if p.Repair.Behind > 0 {
				r.older = append(r.older, p)
			}
		default:
			s := p.Replication
			r.owners, reports = append(r.owners, p), append(reports, s)
			r.behind = append(r.behind, s.Behind...)
			r.unowned += s.Ownerless
			if (!p.Alone || len(x.members) > 1) && s.Short(wanted) && (r.smallest == 0 || s.SmallestSet < r.smallest) {
				r.smallest = s.SmallestSet
			}
		}
	}
	r.behind = replication.Merge(r.behind)
	if complete && x.serving() { // This also finds the ranges whose owner has failed before the ring has noticed.
		r.unowned = replication.Unowned(reports)
	}
	return r
}

// of returns the state of the server at addr, if that server is behind.
func (r *replicas) of(addr string) (_ replication.Lag, behind bool) {
	if i := slices.IndexFunc(r.behind, func(l replication.Lag) bool { return l.Addr == addr }); i >= 0 {
		return r.behind[i], true
	}
	return replication.Lag{}, false
}

// where returns the owners whose reports satisfy f.
func (r *replicas) where(f func(*replication.Status) bool) []*Process {
	return slices.DeleteFunc(slices.Clone(r.owners), func(p *Process) bool { return !f(p.Replication) })
}

// reporting returns the owners that report the server at addr as behind.
func (r *replicas) reporting(addr string) []*Process {
	return r.where(func(s *replication.Status) bool {
		return slices.ContainsFunc(s.Behind, func(l replication.Lag) bool { return l.Addr == addr })
	})
}

// DescribeLag says why a server is behind, how far the copy has come, and how long it will take.
func DescribeLag(l replication.Lag) string {
	var text string
	switch l.State {
	case replication.Down:
		return "its replicas of " + part(l.Share) + " are unreachable"
	case replication.Unchecked:
		text = "its replicas of " + part(l.Share) + " have not been compared yet"
	case replication.Filling:
		text = "it is receiving its replicas of " + part(l.Share)
	default:
		text = "its replicas of " + part(l.Share) + " have missed writes"
	}
	switch total := l.Copied + l.Left; {
	case l.Left > 0 && total > 0:
		text += fmt.Sprintf("; %d%% of about %s copied", 100*l.Copied/total, records(total))
	case l.Copied > 0:
		text += "; " + records(l.Copied) + " copied"
	}
	switch left := time.Duration(l.LeftMS) * time.Millisecond; {
	case l.Stalled():
		text += "; no progress for " + count(int(l.IdleMS/time.Minute.Milliseconds()), "minute")
	case l.BlockedBy != "": // the rate so far predicts nothing
	case left > time.Minute:
		text += ", about " + about(left) + " left"
	case left > 0:
		text += ", about " + count(int((left+time.Second-1)/time.Second), "second") + " left"
	}
	if l.BlockedBy != "" {
		text += "; the last attempt failed because of " + l.BlockedBy + ": " + l.Error
	} else if l.Error != "" {
		text += "; the last attempt failed: " + l.Error
	}
	return readable(text)
}

func records(n int64) string {
	if n == 1 {
		return "one record"
	}
	return many(uint64(n)) + " records"
}

// DescribeShortSet says what follows from a replica set that has fewer members than it should.
func DescribeShortSet(size, replicas int) string {
	text := fmt.Sprintf("some keys have %s instead of %d", count(size, "replica"), replicas)
	if size == 2 {
		text += ", and need both to stay available"
	}
	return text
}
