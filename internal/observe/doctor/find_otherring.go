package doctor

import (
	"fmt"
	"slices"
	"time"

	basenet "github.com/chordkv/chord/internal/base/network"
)

// The kinds of Trouble of a server whose contact with a server of another ring was refused.
const (
	CalledByOtherRing = "called-by-other-ring"
	ReachedOtherRing  = "reached-other-ring"
)

// otherRing returns the servers that report the given kind of contact with another ring, and their peers in that ring.
func (x *exam) otherRing(kind string) (ours, theirs []string) {
	for _, p := range x.members {
		for _, t := range p.Troubles {
			if t.Kind == kind && x.net.reporters[t.Addr] == nil { // otherwise the peer has joined this ring since
				ours, theirs = append(ours, p.Addr), append(theirs, t.Addr)
			}
		}
	}
	return distinct(ours), distinct(theirs)
}

// secondRing reports servers that take a server of another ring for a member of their own. Only the operator knows
// which ring is the original one, so both rings get the same advice. The severity is not Now, because the cause may be
// a wrong --join in an unrelated ring, which affects no client.
func secondRing(x *exam) (all []Finding) {
	advice := func(callers, called []string) []Step {
		return []Step{
			{Text: "if a server has lost its data directory and created a second ring, keep clients away from that ring, and export any keys that you need from it. " +
				"Then stop its servers, move their data directories away, and start them with --join and the addresses of the original ring"},
			{Text: fmt.Sprintf("if the rings are meant to be separate, remove %s from --join on %s", list(called), list(callers))},
		}
	}
	if ours, theirs := x.otherRing(ReachedOtherRing); len(theirs) > 0 {
		all = append(all, Finding{
			What: "a different ring responds at " + list(theirs),
			Why:  list(ours) + " expected a server of this ring there; clients that connect there do not see this ring's keys",
			Do:   advice(ours, theirs),
		})
	}
	if ours, theirs := x.otherRing(CalledByOtherRing); len(theirs) > 0 {
		all = append(all, Finding{
			What: "a different ring expects one of its servers at " + list(ours),
			Why:  "calls from " + list(theirs) + " were refused; clients of that ring that connect here do not see its keys",
			Do:   advice(theirs, ours),
		})
	}
	return all
}

// oldSecret reports the latest replacement of the secret that the reporting servers may have missed. If they serve all
// keys, it is more likely that the other server has missed a later one.
func oldSecret(x *exam) []Finding {
	cutOff := func(p *Process) bool { return p.Offline.Active || p.RelayError != "" || len(p.Closed) > 0 }
	if !slices.ContainsFunc(x.members, cutOff) {
		return nil
	}
	var latest Process
	for _, p := range x.Processes {
		if p.SecretReplaced > latest.SecretReplaced && !basenet.IsGuest(p.Addr) { // nobody can join through a guest
			latest = p
		}
	}
	if latest.SecretReplaced == 0 {
		return nil
	}
	return []Finding{latest.found("has a different ring secret",
		"its secret was replaced on "+time.UnixMilli(int64(latest.SecretReplaced)).UTC().Format("2006-01-02 at 15:04:05 UTC")+", and a server that missed the replacement needs a new token",
		Step{On: latest.machine(), Text: `create a join token with "chordd token"`},
		Step{Text: fmt.Sprintf(`if %s still has the old secret, stop it, run "chordd secret --replace" on its data directory, and start it with --join %s and the token in CHORDD_TOKEN; it keeps its data and its offline writes`,
			names(x.members), latest.Addr)},
	)}
}
