package server

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/self"
)

// revokedKey is the key under which the ring stores the revocation list, as JSON. The list has one entry per name, so
// revoking a name repeatedly does not make it grow.
const revokedKey = access.Reserved + "revoked"

// A revocation must take effect everywhere within 10 seconds, but the owner of the list must not be called by all
// servers. Only the servers that have the owner in a successor list read the key. Each other server asks the next hop of
// a lookup for its copy. Every hop is closer to the key, so the servers form a tree of depth O(log N). A copy carries
// its age, so ages do not add up along the way. A server whose next hop fails, or runs an older build, reads the key.
//
// Under severe overload, most next hops respond late. If all their callers kept reading the key, its replicas would stay
// too overloaded to serve any of them. A server whose copy is overdue, or that has none yet, therefore gives its next hop
// more time until the overload ends. Any other server keeps its schedule, because it can still meet the 10 seconds.

const (
	// revokeWithin is the time in which a revocation must take effect.
	revokeWithin = 10 * time.Second
	// A copy of the age sharedCopyAge is refreshed when another server asks for it, so that the whole tree soon shares one
	// read.
	sharedCopyAge = 3 * time.Second
	// nextHopTrips is the number of round trips for which a server waits for the next hop. readTrips then remain for the
	// key. That read may need a lookup and the owner, each on a new connection, and the lookup may first wait for the same hop.
	nextHopTrips, readTrips = 4, 22
	// maxRoundTrip limits the round trip with which a server plans, so that its copy gets older than sharedCopyAge.
	maxRoundTrip = 260 * time.Millisecond
	// While a server is patient, it refreshes its copy at the age patientPoll, and waits patientWait for the next hop.
	patientPoll, patientWait = 5 * time.Second, 5 * time.Second
	// deniedHopPause spares the audit log of a next hop that runs an older build, and so denies the request.
	deniedHopPause = 10 * time.Minute
	// firstRevocationPoll is the interval until the first read succeeds. It is short, because tokens may have been
	// revoked while the server was down. A patient server uses patientFirstPoll.
	firstRevocationPoll, patientFirstPoll = 100 * time.Millisecond, time.Second
	// maxRevokeTries limits the retries when concurrent revocations conflict.
	maxRevokeTries = 10
)

// revocationCopy is the revocation list as it was at some time.
type revocationCopy struct {
	list []access.Revocation
	at   time.Time // zero if other servers must not rely on the copy
}

// syncRevocations polls the revocation list until the server stops, and closes connections whose tokens are no longer
// valid. While the list is unavailable, the last known list applies.
func (s *Server) syncRevocations() {
	for pause := firstRevocationPoll; ; {
		since := time.Now()
		recent, err := s.recentRevocations(s.running)
		if err == nil {
			pause, _ = s.revocationSchedule()
		} else if s.patient.Load() {
			pause = max(pause, patientFirstPoll)
		}
		if !recent.at.IsZero() {
			since = recent.at
		}
		s.opts.Access.Sweep()
		if client.Pause(s.running, pause-time.Since(since)) != nil {
			return
		}
	}
}

// revocationSchedule returns the age at which the server refreshes its copy, and the age up to which it waits for the
// next hop.
func (s *Server) revocationSchedule() (poll, nextHopUntil time.Duration) {
	if s.patient.Load() {
		return patientPoll, patientPoll + patientWait
	}
	var roundTrip time.Duration
	if s.links != nil {
		roundTrip = min(s.links.LongestRoundTrip(), maxRoundTrip)
	}
	nextHopUntil = revokeWithin - max(readTrips*roundTrip, time.Second)
	return nextHopUntil - max(nextHopTrips*roundTrip, time.Second), nextHopUntil
}

// recentRevocations returns this server's copy of the list, which it refreshes and applies if necessary.
func (s *Server) recentRevocations(ctx context.Context) (revocationCopy, error) {
	p, err := s.process()
	if err != nil {
		return revocationCopy{}, err
	}
	if err := s.refreshing.Acquire(ctx, 1); err != nil {
		return revocationCopy{}, err
	}
	defer s.refreshing.Release(1)
	now := time.Now()
	age := node.Elapsed(s.revoked.at, now)
	if age < sharedCopyAge {
		return s.revoked, nil
	}
	s.patient.Store((s.patient.Load() || age >= revokeWithin) && lateness.Severe(self.LatenessOf(s.local)))
	var fresh revocationCopy
	online := s.online(p)
	if online {
		fresh = s.askNextHop(ctx, p)
	}
	if fresh.at.IsZero() {
		if fresh.list, _, err = s.readRevocations(ctx, p); err != nil {
			return revocationCopy{}, err
		}
		if online && s.online(p) {
			fresh.at = now
		}
	}
	s.revoked = fresh
	s.opts.Access.Revoke(fresh.list)
	return fresh, nil
}

// online reports whether the server reads the ring's list, rather than the copy of a peer that works offline.
func (s *Server) online(p *process) bool {
	offline := s.offline.Load()
	return p.Ready() && (offline == nil || (*offline).Idle())
}

// askNextHop returns the copy of the next server on the way to the list's key. The result is zero if this server has to
// read the key. The caller holds s.refreshing.
func (s *Server) askNextHop(ctx context.Context, p *process) revocationCopy {
	_, nextHopUntil := s.revocationSchedule()
	left := nextHopUntil - node.Elapsed(s.revoked.at, time.Now())
	if s.patient.Load() {
		left = patientWait
	}
	if s.links == nil || left <= 0 || time.Since(s.hopDenied) < deniedHopPause {
		return revocationCopy{}
	}
	step, err := p.Route(ring.ID{}, p.Placement().Of([]byte(revokedKey)), nil)
	if err != nil || step.Covered || len(step.Nodes) == 0 {
		return revocationCopy{}
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	asked := time.Now()
	m, err := s.links.Revocations(ctx, step.Nodes[0].Addr)
	if errors.Is(err, access.ErrDenied) {
		s.hopDenied = asked
	}
	if err != nil {
		return revocationCopy{}
	}
	theirs := revocationCopy{at: asked.Add(-time.Duration(m.GetAgeMs()) * time.Millisecond)}
	for _, r := range m.GetRevocations() {
		theirs.list = append(theirs.list, revocationFromProto(r))
	}
	return theirs
}

type revocationService struct {
	chordv1.UnimplementedRevocationServiceServer
	s *Server
}

// Revocations returns this server's copy of the list to a server that is farther from the key.
func (r revocationService) Revocations(ctx context.Context, _ *chordv1.RevocationsRequest) (*chordv1.RevocationsResponse, error) {
	arrived := time.Now()
	recent, err := r.s.recentRevocations(ctx)
	if err != nil {
		return nil, err
	}
	if recent.at.IsZero() {
		return nil, node.ErrNotReady
	}
	age := max(arrived.Sub(recent.at), 0)
	return &chordv1.RevocationsResponse{Revocations: revocationsToProto(recent.list), AgeMs: uint32(age.Milliseconds())}, nil
}

// readRevocations returns the ring's revocation list, and the result of the read for use in a compare-and-set.
// A peer that works offline reads its own copy, which may be newer than the list that it has last polled.
func (s *Server) readRevocations(ctx context.Context, p *process) (list []access.Revocation, r node.Result, err error) {
	ctx, cancel := s.bounded(ctx, uint32(revokeWithin.Milliseconds()))
	defer cancel()
	r, err = s.doForClient(ctx, p, node.Op{Kind: node.OpGet, Key: []byte(revokedKey)})
	if err != nil || !r.Found {
		return nil, r, err
	}
	// The value cannot be trusted to be valid, because any client could write it while the ring was in plaintext. For
	// the same reason, entries far in the future are ignored.
	if err := json.Unmarshal(r.Value, &list); err != nil {
		s.opts.Logger.Warn().Err(err).Msg("the revocation list is corrupt; the next \"chord revoke\" will start a new list")
		return nil, r, nil
	}
	late := s.opts.Access.Now().Add(24 * time.Hour)
	return slices.DeleteFunc(list, func(r access.Revocation) bool { return r.Before.After(late) }), r, nil
}

// revoke adds an entry to the ring's revocation list, and returns the new list. It also adds the entries that this
// server knows but the list lacks, as after a restore from a backup.
func (s *Server) revoke(ctx context.Context, added access.Revocation) ([]access.Revocation, error) {
	p, err := s.process()
	if err != nil {
		return nil, err
	}
	for range maxRevokeTries {
		list, was, err := s.readRevocations(ctx, p)
		if err != nil {
			return nil, err
		}
		list = access.MergeRevocations(s.opts.Access.Revoked(), append(list, added))
		value, err := json.Marshal(list)
		if err != nil {
			return nil, err
		}
		op := node.Op{Kind: node.OpPut, Key: []byte(revokedKey), Value: value, If: node.IfAbsent, Request: client.NewRequestID()}
		if was.Found {
			op.If, op.Version = node.IfVersion, was.Version
		}
		_, err = p.Do(ctx, op)
		if err == nil {
			s.opts.Access.Revoke(list)
			return list, nil
		}
		if !errors.Is(err, node.ErrCondition) {
			return nil, err
		}
	}
	return nil, &access.Refusal{Text: "other revocations kept changing the revocation list; try again", Err: node.ErrConsistency}
}
