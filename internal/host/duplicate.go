package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// A copy of a data directory votes as the original, but lacks the original's later writes and promises. If it kept
// trying to join, it would succeed as soon as the original is down. Exiting is not enough either, because a supervisor
// restarts it. A starting server that meets its own identity therefore marks its directory, and only an operator removes
// the mark. The server cannot tell which of the two is the original, so it keeps its data.

// duplicateName is the file in the data directory that holds the mark. It says where and when the other server responded.
const duplicateName = "duplicate"

// duplicateError means that another server has been running with the identity of a data directory.
type duplicateError struct{ dir, evidence string }

func (e *duplicateError) Error() string {
	return fmt.Sprintf("%v (%s), so one of the two data directories is a copy. This server stays out of the ring, because outdated data could undo "+
		"acknowledged writes. To add it as a new server, give it an empty data directory. To let it replace the other server, stop that server "+
		"for good, make sure that all remaining servers are up and in sync, and delete %s", node.ErrTaken, e.evidence, filepath.Join(e.dir, duplicateName))
}

func (e *duplicateError) Unwrap() error { return node.ErrTaken }

// checkNotDuplicate fails if an earlier start has marked the data directory.
func checkNotDuplicate(cfg Config) error {
	if cfg.Store == StoreMemory {
		return nil
	}
	path := filepath.Join(cfg.Data, duplicateName)
	_, err := os.Lstat(path)
	if platform.IsIOError(err) {
		return fmt.Errorf("check whether the data directory is a copy: %w", err)
	}
	if err != nil {
		return nil // if the directory is unusable, opening it gives the better message
	}
	evidence, err := os.ReadFile(path)
	if err != nil {
		return &duplicateError{cfg.Data, "no details: " + err.Error()}
	}
	return &duplicateError{cfg.Data, strings.TrimSpace(string(evidence))}
}

// enterUnlessDuplicate runs a Joiner until it ends, or until a handshake reveals a server with the same identity.
func (m *member) enterUnlessDuplicate(ctx context.Context, joiner *node.Joiner) error {
	if m.data.dir == nil {
		return joiner.Enter(ctx)
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	watch := duplicateWatch{m, abort}
	joiner.Around = watch
	watch.greetFormerAddr(ctx)
	err := ctx.Err()
	if err == nil {
		err = joiner.Enter(ctx)
	}
	var found *duplicateError
	if !errors.As(context.Cause(ctx), &found) {
		return err
	}
	return m.markDuplicate(found)
}

// markDuplicate keeps the server out of the ring from now on, and returns the error with which it must stop.
func (m *member) markDuplicate(found *duplicateError) error {
	if err := m.data.keep(duplicateName, []byte(found.evidence+"\n")); err != nil {
		return fmt.Errorf("%w. That file could not be written, so do not restart this server: %w", found, err)
	}
	return found
}

// duplicateWatch is the node.Surroundings of a server that is starting. Its only evidence is the response of a live
// process, because routing tables and gossip also remember this server's former addresses.
type duplicateWatch struct {
	*member
	abort context.CancelCauseFunc
}

// Look adds the address at which the previous attempt to join has found this server's ring position taken.
func (w duplicateWatch) Look(ctx context.Context) node.Lookout {
	l := w.member.Look(ctx)
	var taken *node.TakenError
	if why := w.why.Load(); why != nil && errors.As(*why, &taken) && !slices.Contains(l.Addrs, taken.Addr) {
		l.Addrs = append(slices.Clip(l.Addrs), taken.Addr)
	}
	return l
}

// Hello implements node.Surroundings.
func (w duplicateWatch) Hello(ctx context.Context, addr string) (rpc.Hello, error) {
	h, err := w.member.Hello(ctx, addr)
	if err == nil {
		w.judge(addr, h)
	}
	return h, err
}

// formerAddrTimeout limits how long a lone server that has moved waits for its former address, which may drop packets.
const formerAddrTimeout = 2 * time.Second

// greetFormerAddr looks for the original of a lone server, which has no peers that could lead to it. It calls as a
// client, because another ring may have the address by now, and would report a server's handshake as a second ring.
func (w duplicateWatch) greetFormerAddr(ctx context.Context) {
	addr := w.formerAddr()
	if addr == "" || addr == w.local.Addr || len(w.data.peers()) > 0 {
		return
	}
	cfg := rpc.DefaultClientConfig(addr)
	cfg.BackoffMin, cfg.BackoffMax = time.Millisecond, time.Millisecond // a refused connection must not delay the start
	if guard := w.encryption.guard; guard != nil {
		cfg.Access = guard.Certificates().Pass()
	}
	client, err := rpc.NewClient(cfg)
	if err != nil {
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, formerAddrTimeout)
	defer cancel()
	if h, err := client.Hello(ctx); err == nil {
		w.judge(addr, h)
	}
}

// judge aborts the start if the response from addr comes from another process with this server's identity.
func (w duplicateWatch) judge(addr string, h rpc.Hello) {
	cluster, known := w.data.dir.Cluster()
	sameRing := known && h.Cluster == cluster || !known && h.Member // the copy may be older than the original's first join
	sameIdentity := sameRing && h.Process.Process == w.local.Identity.Process
	// A seed can be another name of this server, and a copy can advertise the address of its original.
	otherProcess := h.Addr != w.local.Addr || h.Member
	if sameIdentity && otherProcess && !w.core.Ready() {
		w.abort(&duplicateError{w.cfg.Data, fmt.Sprintf("it responded from %s at %s", addr, time.Now().UTC().Format(time.RFC3339))})
	}
}
