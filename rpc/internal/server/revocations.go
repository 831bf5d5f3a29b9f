package server

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/client"
)

// revokedKey is the key under which the ring stores the revocation list, as JSON. The list has one entry per name, so
// revoking a name repeatedly does not make it grow.
const revokedKey = access.Reserved + "revoked"

const (
	// revocationPoll is how often each server reads the list, so that a revocation takes effect everywhere within 10
	// seconds.
	revocationPoll = 9 * time.Second
	// firstRevocationPoll is the interval until the first read succeeds. It is short, because tokens may have been
	// revoked while the server was down.
	firstRevocationPoll = 100 * time.Millisecond
	// maxRevokeTries limits the retries when concurrent revocations conflict.
	maxRevokeTries = 10
)

// syncRevocations polls the revocation list until the server stops, and closes connections whose tokens are no longer
// valid. While the list is unavailable, the last known list applies.
func (s *Server) syncRevocations() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s.tasks.Go(func() {
		<-s.stopping
		cancel()
	})
	pause := firstRevocationPoll
	tick := time.NewTicker(pause)
	defer tick.Stop()
	for {
		if p, err := s.process(); err == nil {
			if list, _, err := s.readRevocations(ctx, p); err == nil {
				s.opts.Access.Revoke(list)
				if pause != revocationPoll {
					pause = revocationPoll
					tick.Reset(pause)
				}
			}
		}
		s.opts.Access.Sweep()
		select {
		case <-tick.C:
		case <-s.stopping:
			return
		}
	}
}

// readRevocations returns the ring's revocation list, and the result of the read for use in a compare-and-set.
// A peer that works offline reads its own copy, which may be newer than the list that it has last polled.
func (s *Server) readRevocations(ctx context.Context, p *process) (list []access.Revocation, r node.Result, err error) {
	ctx, cancel := s.bounded(ctx, uint32(revocationPoll.Milliseconds()))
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
