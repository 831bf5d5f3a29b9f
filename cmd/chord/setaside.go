package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/conflict"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// This file exports and discards the records that a server has set aside after a forced election.

// setAsideClient reads the records that one server has set aside, in place of the ring's.
type setAsideClient struct {
	client
	app       *app
	server    adminConn
	timeout   time.Duration
	allValues bool // a scan yields every value of a key, and not only the newest
}

func (c setAsideClient) Close() error { return errors.Join(c.server.Close(), c.client.Close()) }

func (c setAsideClient) read(ctx context.Context, request *chordv1.ReadSetAsideRequest) (records []node.Record, err error) {
	response, err := call(rpc.ForProcess(ctx, c.server.status.GetProcess()), c.server, "export", c.timeout, c.server.ReadSetAside, request)
	for _, r := range response.GetRecords() {
		records = append(records, node.Record{
			Key: r.GetKey(), Value: r.GetValue(), Version: node.Version{Time: r.GetVersion().GetTime(), Origin: r.GetVersion().GetOrigin()},
			Expires: r.GetExpires(), Manifest: r.GetManifest(), Flags: r.GetFlags(), Form: node.Form(r.GetForm()),
		})
	}
	return records, explainSetAside(c.server, err)
}

// Do serves the gets with which an export assembles collections and chunked values.
func (c setAsideClient) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind != node.OpGet {
		return node.Result{}, fmt.Errorf("%w: records that are set aside can only be read", node.ErrInvalid)
	}
	records, err := c.read(ctx, &chordv1.ReadSetAsideRequest{Key: op.Key})
	if len(records) == 0 && err == nil && keyspace.KindOf(op.Key) == keyspace.Block { // another key range has it, or it was replayed
		return c.client.Do(ctx, op)
	}
	if len(records) == 0 {
		return node.Result{}, err
	}
	r := records[0]
	return node.Result{Found: true, Value: r.Value, Version: r.Version, Expires: r.Expires, Manifest: r.Manifest, Flags: r.Flags, Form: r.Form}, nil
}

// Scan always covers the whole ring.
func (c setAsideClient) Scan(ctx context.Context, _ ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(node.Record) error) error {
	request := &chordv1.ReadSetAsideRequest{After: after.Key}
	if c.allValues {
		request.AfterVersion = new(chordv1.Version)
	}
	// A checkpoint does not say how many values of its last key have been written, but the first one has.
	written := after.Key
	// Bound: each page advances the cursor.
	for {
		records, err := c.read(ctx, request)
		if err != nil {
			return err
		}
		if len(records) == 0 {
			return c.addOrphans(ctx, opts.Only, fn)
		}
		for _, r := range records {
			if bytes.Equal(r.Key, written) {
				written = nil
				continue
			}
			if keyspace.KindOf(r.Key).Hidden() || !opts.Only(r.Key) {
				continue
			}
			if err := fn(r); err != nil {
				return err
			}
		}
		last := &records[len(records)-1]
		request.After = last.Key
		if c.allValues {
			request.AfterVersion = &chordv1.Version{Time: last.Version.Time, Origin: last.Version.Origin}
		}
	}
}

// addOrphans adds the conflicts of peers that are not running. A file with one value for each key has no place for them.
func (c setAsideClient) addOrphans(ctx context.Context, only func(key []byte) bool, fn func(node.Record) error) error {
	hello, err := c.Hello(ctx)
	if err != nil || !hello.PeerToPeer || !c.allValues {
		return err
	}
	// Only each request has a timeout, because a long list can take much longer.
	all, err := conflict.List(ctx, c.client)
	if err != nil { // The server's own records need no quorum.
		c.app.Note("The export has only this peer's records, because the ring's conflicts cannot be listed: %v", err)
		return ctx.Err()
	}
	return c.app.scanOrphans(ctx, c.client, all, only, fn)
}

func (a *app) discardSetAside(ctx context.Context, yes bool, wait time.Duration) error {
	if err := a.checkNamed(); err != nil {
		return err
	}
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		if err := a.confirm(c.status, yes, "The records that this server has set aside will be deleted. There may be no other copy."); err != nil {
			return err
		}
		response, err := call(ctx, c, "recover", wait, c.DiscardSetAside, &chordv1.DiscardSetAsideRequest{})
		if err != nil {
			return explainSetAside(c, err)
		}
		return a.done(c.status, "discarded", c.status.GetAddr()+" has discarded "+cli.Plural(response.GetRecords(), "record"))
	})
}

func explainSetAside(c adminConn, err error) error {
	// An encrypted server denies a method that it does not know. It names the method only in that case, and not if the
	// caller lacks a permission.
	unknown := errors.Is(err, access.ErrDenied) && strings.Contains(err.Error(), chordv1.SetAsideService_ServiceDesc.ServiceName)
	if status.Code(err) != codes.Unimplemented && !unknown {
		return err
	}
	return &cli.Failure{Exit: cli.ExitPrecondition, Code: codeTooOld, Message: c.addr + " runs an older version, which does not set records aside"}
}

// checkNothingAway returns an error if blocks may only look orphaned, because their value is on a peer's disk that is
// away, or has been set aside. A peer that keeps a chunked value as a conflict opens a hold for this check.
func (a *app) checkNothingAway(ctx context.Context, c client) error {
	view, err := dash.Collect(ctx, a.globals.servers, c)
	if err != nil {
		return err
	}
	holds := func(p doctor.Process) bool {
		return p.SetAside+p.Replaying+p.Offline.Waiting > 0 || slices.ContainsFunc(p.Forced, doctor.ForcedElection.Lasting)
	}
	if away := holdsOfAbsentPeers(view); len(away) > 0 {
		return &cli.Failure{
			Exit: cli.ExitPrecondition, Code: "BLOCKS_IN_USE",
			Message: "gc-chunks: nothing was deleted, because " + describeHolds(away),
			Hint:    `When that peer is back, export and discard its conflicts. If it has none left, or is permanently lost, run "chord recover --acknowledge-loss".`,
		}
	}
	if !slices.ContainsFunc(view.Processes, holds) {
		return nil
	}
	return &cli.Failure{
		Exit: cli.ExitPrecondition, Code: "BLOCKS_IN_USE",
		Message: "gc-chunks: nothing was deleted, because the blocks may belong to values that are set aside, or on a peer that is away",
		Hint:    `When all peers are back, follow the advice of "chord doctor" on forced elections and set-aside records, and then try again.`,
	}
}

// holdsOfAbsentPeers returns the holds, each once, except for those of the peers that report their conflicts themselves.
func holdsOfAbsentPeers(view doctor.View) (away []doctor.Hold) {
	for _, p := range view.Processes {
		for _, h := range p.Holds {
			reports := func(p doctor.Process) bool { return p.Addr == h.Addr && p.Conflicts > 0 }
			if !slices.Contains(away, h) && !slices.ContainsFunc(view.Processes, reports) {
				away = append(away, h)
			}
		}
	}
	return away
}

func describeHolds(holds []doctor.Hold) string {
	var addrs []string
	for _, h := range holds {
		addrs = append(addrs, h.Addr)
	}
	return "a chunked value is set aside on a peer that is away (" + strings.Join(addrs, ", ") + ")"
}
