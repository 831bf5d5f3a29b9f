package proof

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// History is what is written down when an answer was wrong: all that is known of the key, as JSON. Keys and values are
// in it as hashes.
type History struct {
	Format    int       `json:"chord_history"` // 1
	Key       string    `json:"key"`           // 16 hexadecimal digits
	Written   time.Time `json:"written"`
	Rule      Rule      `json:"rule"`  // that was broken
	Wrong     [2]int    `json:"wrong"` // numbers of the notes that contradict each other, as in Wrong
	Processes []Process `json:"processes"`
	Notes     []Note    `json:"notes"`    // At is since 1970
	Untold    []Version `json:"untold"`   // versions of whose origin not everything is known; the zero one: of deletes
	Happened  []Event   `json:"happened"` // in the ring meanwhile, in the order of time
}

// Process is one of those that took the notes.
type Process struct {
	Number  uint64 `json:"number,string"` // Note.Process
	Addr    string `json:"addr"`
	Version string `json:"version,omitempty"` // of its program
}

// Event is what a process has noticed: that another one had died, or that it became the owner of keys.
type Event struct {
	At   time.Time `json:"at"`
	Addr string    `json:"addr"` // of who noticed
	What string    `json:"what"`
}

const historyFormat = 1

// NewHistory returns the history of a key of which Check, with the same arguments, has found something wrong.
func NewHistory(wrong *Wrong, notes []Note, told func(Version) bool) History {
	h := History{Format: historyFormat, Rule: wrong.Rule, Notes: notes, Wrong: [2]int{slices.Index(notes, wrong.A), slices.Index(notes, wrong.B)}}
	if !told(Version{}) {
		h.Untold = append(h.Untold, Version{})
	}
	for _, n := range notes {
		if !told(n.Version) && !slices.Contains(h.Untold, n.Version) {
			h.Untold = append(h.Untold, n.Version)
		}
	}
	return h
}

// Judge is Check for the notes of the history.
func (h *History) Judge() *Wrong {
	return Check(h.Notes, func(v Version) bool { return !slices.Contains(h.Untold, v) })
}

// IsHistory reports whether a text is meant to be a History, even if it is damaged.
func IsHistory(text []byte) bool { return bytes.Contains(text, []byte(`"chord_history"`)) }

// ParseHistory reads a History.
func ParseHistory(text []byte) (*History, error) {
	h := new(History)
	if err := json.Unmarshal(text, h); err != nil {
		return nil, fmt.Errorf("not a key history file: %w", err)
	}
	switch {
	case h.Format == 0:
		return nil, errors.New("not a key history file: the chord_history field is missing")
	case h.Format != historyFormat:
		return nil, fmt.Errorf("the history has format %d, but this program reads format %d; use a newer version", h.Format, historyFormat)
	}
	for _, i := range h.Wrong {
		if i < 0 || i >= len(h.Notes) {
			return nil, fmt.Errorf("the history is corrupt: it has %d notes, but refers to note %d", len(h.Notes), i)
		}
	}
	for i, n := range h.Notes {
		if n.Kind > Built {
			return nil, fmt.Errorf("the history is corrupt: entry %d has kind %d, but the kind must be between 0 and %d", i, n.Kind, Built)
		}
	}
	return h, nil
}
