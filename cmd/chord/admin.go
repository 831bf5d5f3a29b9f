package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// adminConn is AdminService of one process.
type adminConn struct {
	operatorClient
	io.Closer
	addr   string
	status *chordv1.StatusResponse // what the process said first
}

// withAdmin runs f with AdminService of one process: that at --admin, or that at --server. Should another come to
// answer there meanwhile, it refuses the calls that f makes with its ctx.
func (a *app) withAdmin(ctx context.Context, f func(ctx context.Context, c adminConn) error) error {
	c, err := a.findAdmin(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(rpc.ForProcess(ctx, c.status.GetProcess()), c)
}

func (a *app) findAdmin(ctx context.Context) (adminConn, error) {
	if err := a.identify(); err != nil {
		return adminConn{}, err
	}
	if a.globals.admin != "" {
		return a.openAdmin(ctx, a.globals.admin)
	}
	if len(a.globals.servers) > 1 && a.globals.serverNamed {
		return adminConn{}, cli.Usagef("this command is for one process: name one --server, or its --admin listener")
	}
	var server string
	var hello rpc.Hello
	var err error
	for _, server = range slices.Clone(a.globals.servers) { // a context knows several, of which the first that answers will do
		a.globals.servers = []string{server}
		err = a.withClient(ctx, func(ctx context.Context, c client) (err error) {
			hello, err = c.Hello(ctx)
			return err
		})
		if err == nil || ctx.Err() != nil || explain(err).Exit != cli.ExitUnavailable {
			break
		}
	}
	if err != nil {
		return adminConn{}, err
	}
	c, err := a.openAdmin(ctx, server)
	if status.Code(err) == codes.Unimplemented {
		return a.openLegacyAdmin(ctx, server, hello)
	}
	return c, err
}

// checkNamed refuses to change a process that somebody has not named: a context leaves open which one it is.
func (a *app) checkNamed() error {
	if err := a.identify(); err != nil {
		return err
	}
	if a.identity != nil && a.identity.Name != "" && !a.globals.serverNamed && a.globals.admin == "" {
		return cli.Usagef("%s: which process? Name it with --server", a.command)
	}
	return nil
}

// openAdmin connects to the process at addr and asks it who it is.
func (a *app) openAdmin(ctx context.Context, addr string) (adminConn, error) {
	service, closer, err := a.dialAdmin(addr, a.pass())
	if err != nil {
		return adminConn{}, cli.Usagef("%s: %v", addr, err)
	}
	c := adminConn{operatorClient: service, Closer: closer, addr: addr}
	if c.status, err = call(ctx, c, a.command, a.globals.timeout, c.Status, &chordv1.StatusRequest{}); err != nil {
		c.Close()
		return adminConn{}, err
	}
	return c, nil
}

// openLegacyAdmin connects to a process of a version that offers AdminService at its admin listener alone. The address that
// it tells of that is one of its own machine, most of the time loopback: here it may be another process's, or nobody's.
func (a *app) openLegacyAdmin(ctx context.Context, server string, hello rpc.Hello) (adminConn, error) {
	elsewhere := func(why string) *cli.Failure {
		f := &cli.Failure{Exit: cli.ExitUnavailable, Code: codeWrongProcess, Attempted: []string{server}}
		f.Message = fmt.Sprintf("%s is of an older version, which takes this only at its admin listener, and %s: nothing was done", server, why)
		return f.WithHint("Run this on the machine of that process, or name its admin listener with --admin.")
	}
	host, port, err := net.SplitHostPort(hello.AdminAddr)
	if err != nil {
		return adminConn{}, elsewhere("does not say where that is")
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host, _, _ = net.SplitHostPort(server) // it listens on all interfaces; completeAddr has made server valid
	}
	addr := net.JoinHostPort(host, port)
	c, err := a.openAdmin(ctx, addr)
	switch {
	case ctx.Err() != nil:
		return adminConn{}, err
	case err != nil:
		return adminConn{}, elsewhere(fmt.Sprintf("that is not reached from here at %s", addr))
	case !bytes.Equal(c.status.GetProcess(), hello.Process.Process[:]):
		c.Close()
		return adminConn{}, elsewhere(fmt.Sprintf("%s, where that is on its machine, is another process here", addr))
	}
	return c, nil
}

// call makes one call with a deadline and words its failure.
func call[Req, Res any](ctx context.Context, c adminConn, op string, timeout time.Duration,
	method func(context.Context, *Req, ...grpc.CallOption) (*Res, error), req *Req,
) (*Res, error) {
	start := time.Now()
	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := method(callCtx, req)
	if err == nil {
		return res, nil
	}
	return nil, c.failure(ctx, op, start, err)
}

// failure words the failure of a call that began at start.
func (c adminConn) failure(ctx context.Context, op string, start time.Time, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if answer := rpc.Answered(c.addr, err); answer != nil {
		f := failureOf(answer)
		f.Message = fmt.Sprintf("%s: %v (after %s)", op, answer, roundDuration(time.Since(start)))
		switch {
		case errors.Is(answer, access.ErrLogin):
			f.Message = answer.Message
		case errors.Is(answer, access.ErrDenied):
			f.Message = op + ": " + answer.Message
		case errors.Is(answer, node.ErrUnreachable):
			f.Hint = `Another process does not answer: "chord ring" shows which. Try again when the ring has closed over it.`
		}
		return f
	}
	oe := &rpc.OpError{Op: op, Attempted: []string{c.addr}, Attempts: 1, Elapsed: time.Since(start), Err: err}
	f := &cli.Failure{Exit: cli.ExitOther, Code: "OTHER", Attempted: oe.Attempted, Err: oe}
	detail, took := status.Convert(err).Message(), roundDuration(oe.Elapsed)
	switch status.Code(err) {
	case codes.Unavailable:
		f.Exit, f.Code, f.Retryable = cli.ExitUnavailable, "UNAVAILABLE", true
		f.Message = fmt.Sprintf("%s: cannot reach %s: %s (after %s)", op, c.addr, detail, took)
		f.Hint = "Is the process running?"
	case codes.DeadlineExceeded:
		f.Exit, f.Code, f.Retryable = cli.ExitUnknown, "TIMEOUT", true
		f.Message = fmt.Sprintf("%s: no answer from %s within %s", op, c.addr, took)
		f.Hint = "It may still be at work: look with \"chord status\"."
	case codes.Unimplemented:
		if op == "access" || op == "revoke" { // AccessService is missing
			f.Exit, f.Code = cli.ExitPrecondition, "PLAINTEXT"
			f.Message = op + ": this ring is not encrypted: everybody who reaches it has access"
			break
		}
		f.Exit, f.Code = cli.ExitUnavailable, "NOT_CHORD"
		f.Message = fmt.Sprintf("%s: %s %v's admin listener", op, c.addr, errNotChord)
		f.Hint = "--admin is the --admin address of a chordd (default port 7402)."
	case codes.Unauthenticated: // plaintext, where TLS is spoken
		f.Exit, f.Code, f.Message = cli.ExitPermission, codeLogin, detail
	case codes.PermissionDenied:
		f.Exit, f.Code = cli.ExitPermission, "PERMISSION"
		f.Message = fmt.Sprintf("%s: %s: %s", op, c.addr, detail)
	default:
		f.Message = fmt.Sprintf("%s: %s: %s (after %s)", op, c.addr, detail, took)
	}
	return f
}

// refOfWire reads a Ref of a message; one that is missing or malformed is zero.
func refOfWire(r *chordv1.Ref) ring.Ref {
	var id ring.ID
	if len(r.GetId()) != len(id) {
		return ring.Ref{}
	}
	return ring.Ref{ID: ring.ID(r.GetId()), Addr: r.GetAddr()}
}

func refsOfWire(refs []*chordv1.Ref) []ring.Ref {
	out := make([]ring.Ref, len(refs))
	for i, r := range refs {
		out[i] = refOfWire(r)
	}
	return slices.DeleteFunc(out, ring.Ref.IsZero)
}
