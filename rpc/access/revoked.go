package access

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Revocation invalidates all tokens that were issued to one client or operator at or before a given time.
type Revocation struct {
	Name string `json:"name,omitempty"` // client:NAME or operator:NAME; empty matches everyone
	// Before is the cutoff: tokens issued at or before this time are invalid. Like the times in tokens, it is in whole
	// seconds.
	Before time.Time `json:"before"`
}

// CheckID validates the ID of a token holder, such as "client:web", for use in Revocation.Name. It returns an error if
// the ID is invalid.
func CheckID(id string) error {
	role, name, _ := strings.Cut(id, ":")
	if id == "" || (role == Client.String() || role == Operator.String()) && checkName(name) == nil {
		return nil
	}
	return fmt.Errorf("the name must have the form client:NAME or operator:NAME, but is %q", id)
}

// RevokedError means that a token has been revoked. It matches [ErrLogin].
type RevokedError struct {
	Who string // the token's holder, as returned by Grant.Who
	At  time.Time
}

// Error implements error.
func (e *RevokedError) Error() string {
	return fmt.Sprintf("%s: its token was revoked on %s", e.Who, Moment(e.At))
}

// Unwrap returns ErrLogin.
func (e *RevokedError) Unwrap() error { return ErrLogin }

// ends reports whether a token does not count any more. Times are in whole seconds, so a token that was made in the
// second of the revocation ends, too.
func (r *Revocation) ends(t *Token) bool {
	return (r.Name == "" || r.Name == t.Grant.ID()) && !t.Made.After(r.Before)
}

// MergeRevocations merges two lists of revocations, keeping the newest revocation for each token holder. The result is
// sorted by Revocation.Name.
func MergeRevocations(a, b []Revocation) []Revocation {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b Revocation) int {
		if a.Name == b.Name {
			return b.Before.Compare(a.Before)
		}
		return strings.Compare(a.Name, b.Name)
	})
	return slices.CompactFunc(all, func(a, b Revocation) bool { return a.Name == b.Name })
}

// Recall restores the revocations that were saved before a restart, and registers a callback for saving them. Whenever
// the list of revocations changes, the Guard passes the complete list to the callback, which should store it.
func (g *Guard) Recall(revoked []Revocation, save func([]Revocation)) {
	g.Revoke(revoked)
	g.saving.Lock()
	defer g.saving.Unlock()
	g.save = save
}

// Revoked returns the newest known revocation for each token holder (each value of Revocation.Name).
func (g *Guard) Revoked() []Revocation {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.revoked)
}

// Revoke adds revocations and disconnects the affected clients.
func (g *Guard) Revoke(revoked []Revocation) {
	g.saving.Lock()
	defer g.saving.Unlock()
	known := g.Revoked()
	all := MergeRevocations(known, revoked)
	if slices.EqualFunc(all, known, func(a, b Revocation) bool { return a.Name == b.Name && a.Before.Equal(b.Before) }) {
		return
	}
	g.mu.Lock()
	g.revoked = all
	g.mu.Unlock()
	g.save(slices.Clone(all))
	g.Sweep()
}
