package access

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Revocation refuses the tokens of somebody that were made until then.
type Revocation struct {
	Name   string    `json:"name,omitempty"` // client:NAME or operator:NAME; empty: everybody
	Before time.Time `json:"before"`         // in whole seconds, as tokens have them
}

// CheckID returns what is wrong with the name of a revocation.
func CheckID(id string) error {
	role, name, _ := strings.Cut(id, ":")
	if id == "" || (role == Client.String() || role == Operator.String()) && checkName(name) == nil {
		return nil
	}
	return fmt.Errorf("%q: want client:NAME or operator:NAME", id)
}

// RevokedError is an ErrLogin of somebody who was revoked.
type RevokedError struct {
	Who string // client "web"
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

// MergeRevocations returns the newest revocation of each name, in the order of the names.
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

// Recall takes over what was revoked when the process stopped last. From now on save is called with the whole list
// whenever it has changed.
func (g *Guard) Recall(revoked []Revocation, save func([]Revocation)) {
	g.Revoke(revoked)
	g.saving.Lock()
	defer g.saving.Unlock()
	g.save = save
}

// Revoked returns all revocations that the process has heard of, the newest of each name.
func (g *Guard) Revoked() []Revocation {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.revoked)
}

// Revoke adds revocations to those that are known. Whoever is concerned is turned out.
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
