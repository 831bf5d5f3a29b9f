package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// ForcedElections returns the forced elections that the live servers report, each once.
func ForcedElections(v View) (all []ForcedElection) {
	seen := map[uint64]bool{}
	for _, p := range v.Processes {
		for _, e := range p.Forced {
			if p.State == Alive && !seen[e.ID] {
				all, seen[e.ID] = append(all, e), e.Lasting()
			}
		}
	}
	return all
}

// isIncompleteStore reports whether an entry stands for a salvaged or missing store. An election covers the whole ring
// only if one virtual node is left, and it has then missed replicas, or found keys without an intact replica.
func (e ForcedElection) isIncompleteStore() bool {
	return e.Share == 1 && len(e.Damaged) == 1 && len(e.Missed) == 0 && e.EmptyShare == 0 && e.SalvagedShare == 0
}

// isUnreadableRecord reports whether an entry stands for a record of past losses that a server could not read.
func (e ForcedElection) isUnreadableRecord() bool {
	return e.Share == 1 && len(e.Damaged) == 0 && len(e.Missed) == 0 && e.EmptyShare == 0 && e.SalvagedShare == 0
}

// splitLosses returns the elections, and the addresses of the servers with a salvaged or missing store.
func splitLosses(all []ForcedElection) (elections []ForcedElection, incomplete []string) {
	for _, e := range all {
		if e.isIncompleteStore() {
			incomplete = append(incomplete, e.Damaged...)
		} else if !e.isUnreadableRecord() {
			elections = append(elections, e)
		}
	}
	return elections, distinct(incomplete)
}

// DescribeForced says what forced elections, and salvaged or missing stores, may have lost.
func DescribeForced(all []ForcedElection) string {
	elections, incomplete := splitLosses(all)
	var parts []string
	if len(incomplete) > 0 {
		parts = append(parts, "a salvaged or missing store on "+list(incomplete)+" may have lost writes to any key")
	}
	if len(elections) > 0 {
		parts = append(parts, describeElections(elections))
	}
	if slices.ContainsFunc(all, ForcedElection.isUnreadableRecord) {
		parts = append(parts, "a server could not read its record of past losses")
	}
	return strings.Join(parts, "; ")
}

func describeElections(all []ForcedElection) string {
	var share, empty, salvaged float64
	for _, e := range all {
		share, empty, salvaged = share+e.Share, empty+e.EmptyShare, salvaged+e.SalvagedShare
	}
	text := fmt.Sprintf("%s may have lost writes to %s", count(len(all), "forced election"), part(share))
	if empty > 0 {
		text += fmt.Sprintf("; %s started empty", part(empty))
	}
	if salvaged > 0 {
		text += fmt.Sprintf("; %s had no intact replica", part(salvaged))
	}
	return text
}

// forcedElections reports all forced elections in one finding, however many servers have left.
func forcedElections(x *exam) []Finding {
	all := ForcedElections(x.View)
	if len(all) == 0 {
		return nil
	}
	f := Finding{
		Why: `the ring continued with the records that "chordd salvage" could read, or with an empty store in place of a missing one`,
		Do:  []Step{{Text: "write missing or outdated keys again, or restore a backup"}},
	}
	if elections, incomplete := splitLosses(all); len(elections) > 0 {
		f = x.explainElections(elections)
	} else if len(incomplete) == 0 {
		f.Why = "its losses.json had no intact copy; that destroys no keys, but the file may have listed a loss that nobody has acknowledged"
		f.Do = []Step{{Text: `search the servers' logs for "losses.json" to find the disk, and for "forced election" and "salvaged" to find earlier losses`}}
	}
	f.What = DescribeForced(all)
	if slices.ContainsFunc(all, ForcedElection.Lasting) {
		text := "then acknowledge the loss to clear this finding"
		if x.peerToPeer() {
			text = "if this finding remains, acknowledge the loss to clear it"
		}
		f.Do = append(f.Do, x.members[0].chord(text, "recover --acknowledge-loss"))
	} else {
		f.Severity = Note
	}
	return []Finding{f}
}

// explainElections returns the cause and the first step of the finding.
func (x *exam) explainElections(all []ForcedElection) Finding {
	last := slices.MaxFunc(all, func(a, b ForcedElection) int { return cmp.Compare(a.At, b.At) })
	f := Finding{
		Why: fmt.Sprintf("--forget-dead or an operator gave up on a majority of the replicas, most recently %s ago", about(max(x.At.Sub(last.At), 0))),
		Do:  []Step{{Text: "write the affected keys again if you need them; each election is in the log of the server that won it"}},
	}
	if x.peerToPeer() {
		f.Do = []Step{{Text: "start the peers that are still away, which then give their writes back and clear this finding; write keys again only if a disk is gone for good"}}
	}
	if len(last.Missed) > 0 {
		f.Why += " (" + list(last.Missed) + ")"
	}
	var damaged []string
	for _, e := range all {
		damaged = append(damaged, e.Damaged...)
	}
	if len(damaged) > 0 {
		f.Why += "; corrupt records on " + list(distinct(damaged)) + " were given up"
	}
	return f
}

// setAside reports the servers that have returned after a forced election.
func setAside(x *exam) (found []Finding) {
	for _, p := range x.members {
		if p.SetAside == 0 || p.Replaying > 0 && p.ReplayError == "" { // a replay may add more
			continue
		}
		why := "the ring continued without this server's replicas, and does not merge their records"
		if p.Conflicts > 0 {
			why = "a key that was written again while the ring was split or a disk was away keeps only its newest value, and the older one is set aside; that value may just be outdated, and a large one takes many records; \"chord conflicts\" lists the values of all peers"
		}
		found = append(found, Finding{
			Process: p.ID, Addr: p.Addr,
			What: fmt.Sprintf("%s has set %s aside", p.Addr, count(int(p.SetAside), "record")),
			Why:  why,
			Do: []Step{
				p.chord("export the records if you need them", fmt.Sprintf("export set-aside-%.8s.jsonl --set-aside", p.ID)),
				p.chord("then discard them to free their space", "recover --discard-set-aside"),
			},
		})
	}
	return found
}

// replaying reports the peers whose records the ring does not have yet.
func replaying(x *exam) (found []Finding) {
	for _, p := range x.members {
		if p.Replaying == 0 {
			continue
		}
		f := Finding{
			Process: p.ID, Addr: p.Addr,
			What: fmt.Sprintf("%s is replaying %s, whose keys may be missing or stale until it has finished", p.Addr, count(int(p.Replaying), "record")),
			Why:  "the ring continued without this peer's replicas",
			Do:   []Step{{Text: "keep the peer running"}},
		}
		if p.ReplayError != "" {
			f.Why += "; the last attempt failed: " + p.ReplayError
		}
		found = append(found, f)
	}
	return found
}

// peerToPeer reports whether all members run with --peer-to-peer.
func (x *exam) peerToPeer() bool {
	return len(x.members) > 0 && !slices.ContainsFunc(x.members, func(p *Process) bool { return !p.isPeer() })
}
