package self

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// This file keeps old servers out of a ring that may use a data format which they cannot read. It blocks both
// directions, because an old server could win an election as a caller, and vote or store records as a callee.

const (
	// stepKey is the metadata key for the calling server's dataformat.Step. Clients, and servers before format 8, omit it.
	stepKey = "chord-format-step"
	// readsKey is the metadata key for the newest format that the calling server can read, from format 9 on.
	readsKey = "chord-format-reads"
	// refusalKey is the metadata key for dataformat.SizeSwitch.Refusal in a Hello.
	refusalKey = "chord-format-refusal-bin"
	// fenceSuffix, and then the required format, follow the cluster ID in the RPCs of a server that refuses old servers.
	// An old server cannot parse such an ID, so it rejects the RPC.
	fenceSuffix = "/data-format-"
)

// withoutFence returns the cluster ID in the mark of an RPC. It leaves a fence that this build cannot pass.
func withoutFence(mark string) string {
	mark = strings.TrimSuffix(mark, guestsFence)
	return strings.TrimSuffix(strings.TrimSuffix(mark, fenceSuffix+"8"), fenceSuffix+"9")
}

// Limits returns the server's size limits, and the step that selects among them.
func Limits(l *Local) (dataformat.Limits, dataformat.Step) {
	format, ok := l.Format.(dataformat.SizeSwitch)
	if !ok {
		sizes := dataformat.Sizes{Key: l.Config.MaxKeyBytes, Value: l.Config.MaxValueBytes}
		return dataformat.Limits{Format8: sizes, Format9: sizes, Affordable: sizes.Value}, l.step()
	}
	return format.Limits(), format.Step()
}

func (l *Local) step() dataformat.Step {
	if l.Format == nil {
		return 0
	}
	return l.Format.Step()
}

// Carried returns the metadata of an RPC to another server. The method is empty for a frames stream.
func Carried(l *Local, method string) metadata.MD {
	step := l.step()
	md := metadata.Pairs(stepKey, strconv.FormatUint(uint64(step), 10), readsKey, strconv.Itoa(dataformat.Current))
	hello := method == chordv1.RingService_Hello_FullMethodName
	if id, ok := l.Cluster(); ok {
		mark := id.String()
		if step.Required() > dataformat.Oldest && !hello { // a Hello tells an old server from a foreign one
			mark += fenceSuffix + strconv.Itoa(step.Required())
		}
		if RingHasGuests(l) && !hello {
			mark += guestsFence
		}
		md.Set(clusterKey, mark)
	}
	if format, ok := l.Format.(dataformat.SizeSwitch); ok && hello && step.Stage() == dataformat.Draining {
		md.Set(refusalKey, format.Refusal())
	}
	return md
}

// DialOptions returns interceptors that attach the result of Carried to every RPC on a connection, and that
// exchange the state of a restore.
func DialOptions(l *Local) []grpc.DialOption {
	options := carry(func(method string) metadata.MD { return Carried(l, method) })
	return append(options, grpc.WithChainUnaryInterceptor(l.exchangeRestore))
}

// CallerFormat returns the newest data format that both this server and the server that has sent an RPC can read.
func CallerFormat(ctx context.Context) int {
	switch {
	case len(metadata.ValueFromIncomingContext(ctx, readsKey)) > 0:
		return dataformat.Current
	case len(metadata.ValueFromIncomingContext(ctx, stepKey)) > 0:
		return redo.Format
	}
	return dataformat.Oldest
}

// AdmitFormat returns the error for an RPC of a server with that CallerFormat, or nil if the ring admits such servers.
// The error makes a starting server exit if this server is one of its seeds.
func AdmitFormat(l *Local, format int) error {
	required := l.step().Required()
	if format >= required {
		return nil
	}
	return errlike.New(wire.ErrWrongCluster, `%s refuses this server, because the ring uses data format %d, which this server's build cannot read. `+
		`Start this server with the newer build. To downgrade the ring, first run "chord data-format %d" while all servers run the newer build`,
		l.Addr, required, format)
}

// AdmitServer checks the data format of the server that has sent an RPC, and adopts its step. Admit must have accepted
// the RPC.
func AdmitServer(ctx context.Context, l *Local, method string) error {
	sent := metadata.ValueFromIncomingContext(ctx, stepKey)
	if len(sent) == 0 {
		return AdmitFormat(l, dataformat.Oldest)
	}
	n, err := strconv.ParseUint(sent[0], 10, 63)
	if err != nil {
		return wire.Invalid(wire.BadField(stepKey, "%.40q is not a step", sent[0]))
	}
	_, joined := l.Cluster()
	sameRing := joined && len(metadata.ValueFromIncomingContext(ctx, clusterKey)) > 0
	if l.Format == nil || !sameRing {
		return AdmitFormat(l, CallerFormat(ctx))
	}
	theirs := dataformat.Step(n)
	if err := l.Format.Adopt(theirs); err != nil {
		return fmt.Errorf("%w: %w", node.ErrNotReady, err)
	}
	reason := metadata.ValueFromIncomingContext(ctx, refusalKey)
	if format, ok := l.Format.(dataformat.SizeSwitch); ok && len(reason) > 0 && reason[0] != "" {
		format.Refuse(theirs, reason[0])
	}
	// The caller was unreachable while the ring switched back. Its records must not reach an old server. The
	// response to a Hello updates the caller.
	outdated := theirs.Format() > l.step().Required()
	if outdated && method != chordv1.RingService_Hello_FullMethodName {
		return errlike.New(node.ErrNotReady, "%s refuses the caller, which has not yet returned to data format %d", l.Addr, l.step().Format())
	}
	return AdmitFormat(l, CallerFormat(ctx))
}

// Greeted adopts the step in another server's response to a Hello. It returns an error if that server is refused.
func Greeted(l *Local, h *node.Hello) error {
	// The step comes first, because a downgraded server may bring the news that the ring admits it.
	if id, ok := l.Cluster(); ok && id == h.Cluster && l.Format != nil {
		if err := l.Format.Adopt(dataformat.Step(h.FormatStep)); err != nil {
			return err
		}
	}
	if max(h.DataFormat, dataformat.Oldest) < l.step().Required() {
		return tooOld(h.Addr)
	}
	if RingHasGuests(l) && !h.KnowsGuests {
		return ignorantOfGuests(h.Addr)
	}
	return nil
}

// ExplainFence replaces the error with which an old server rejects fenceSuffix or guestsFence, so that the server counts
// as down. The error quotes the cluster ID. Other errors are returned unchanged.
func ExplainFence(addr string, err error) error {
	if errors.Is(err, wire.ErrWrongCluster) && strings.Contains(err.Error(), guestsFence) {
		return ignorantOfGuests(addr)
	}
	if errors.Is(err, wire.ErrWrongCluster) && strings.Contains(err.Error(), fenceSuffix) {
		return tooOld(addr)
	}
	return err
}

func tooOld(addr string) error {
	return wire.Unreachable(addr, "the server runs an older build that cannot read the ring's data format", false)
}
