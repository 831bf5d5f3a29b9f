package replication

import (
	"cmp"
	"slices"
	"time"
)

// State says why a replica does not count as in sync.
type State string

// The states of a replica that is not in sync.
const (
	Unchecked State = "unchecked" // it has not been compared since a restart, a broken connection or a change of owner
	Down      State = "down"      // the owner cannot reach it
	Missed    State = "missed"    // it has missed writes
	Filling   State = "filling"   // it is receiving the records that it needs to become a replica or an owner
)

// Or returns the state to report for a server that is in both states, in different key ranges.
func (s State) Or(other State) State {
	order := []State{Unchecked, Down, Missed, Filling}
	if slices.Index(order, other) > slices.Index(order, s) {
		return other
	}
	return s
}

// StallTime is how long a copy may make no progress before it counts as stalled.
const StallTime = time.Minute

// Lag describes a server whose replicas are not in sync.
type Lag struct {
	Addr   string  `json:"addr"`
	State  State   `json:"state"`
	Share  float64 `json:"share"`           // the fraction of the ring in which it is behind
	Copied int64   `json:"copied,string"`   // records, since it fell behind
	Left   int64   `json:"left,string"`     // records; an estimate, which can grow
	LeftMS int64   `json:"left_ms"`         // at the rate so far; 0 if unknown
	IdleMS int64   `json:"idle_ms"`         // since the copy last advanced; 0 while the server is down
	Error  string  `json:"error,omitempty"` // of the last attempt to copy

	// BlockedBy is the address of the server that has caused Error, unless that is the server at Addr or is unknown.
	BlockedBy string `json:"blocked_by,omitempty"`
}

// Stalled reports whether the copy has stopped advancing.
func (l Lag) Stalled() bool { return l.IdleMS >= StallTime.Milliseconds() }

// Merge combines the reports of several owners into one for each address, sorted by address. The owners copy in
// parallel, so the slowest one determines the times.
func Merge(lags []Lag) []Lag {
	merged := []Lag{}
	for _, l := range lags {
		i, found := slices.BinarySearchFunc(merged, l.Addr, func(m Lag, addr string) int { return cmp.Compare(m.Addr, addr) })
		if !found {
			merged = slices.Insert(merged, i, l)
			continue
		}
		m := &merged[i]
		m.State = m.State.Or(l.State)
		if m.Error == "" || l.Error != "" && l.IdleMS > m.IdleMS {
			m.Error, m.BlockedBy = l.Error, l.BlockedBy
		}
		m.Share, m.Copied, m.Left = min(1, m.Share+l.Share), m.Copied+l.Copied, m.Left+l.Left
		m.LeftMS, m.IdleMS = max(m.LeftMS, l.LeftMS), max(m.IdleMS, l.IdleMS)
	}
	return merged
}
