package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/cmd/chord/internal/job"
	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

func main() {
	if guarded := job.Guard(os.Args[1:]); guarded {
		return
	}
	ctx, _ := cli.Interruptible(context.Background())
	a, stderr := newApp(), cli.NewStderr()
	a.Stderr = stderr
	code := a.run(ctx, os.Args[1:])
	stderr.Flush()
	if code == cli.ExitInterrupted && a.command == "lock" { // the other commands promise an exit code
		job.Interrupt()
	}
	os.Exit(code)
}

// newApp returns the app of the real process.
func newApp() *app {
	a := &app{
		Console: cli.NewConsole(), stdin: os.Stdin, stdinTTY: cli.IsTTY(os.Stdin),
		readHidden:     func(ctx context.Context) (string, error) { return connect.ReadHidden(ctx, os.Stdin) },
		dial:           dialRing,
		diagnose:       prober{platform.Dial, diagnoseTimeout}.diagnose,
		refreshTimeout: time.Second,
		contexts:       access.UserContexts(),
		serverConfig:   connect.InstalledFile(),
	}
	a.dialAdmin = func(addr string, pass *access.Pass) (operatorClient, io.Closer, error) {
		return dialAdmin(addr, pass, rpc.WithRelays(pass, a.gateways()...))
	}
	return a
}

func dialAdmin(addr string, pass *access.Pass, more ...grpc.DialOption) (operatorClient, io.Closer, error) {
	conn, err := rpc.NewConn(addr, append(rpc.WithPass(pass), more...)...)
	if err != nil {
		return nil, nil, err
	}
	return struct {
		chordv1.AdminServiceClient
		chordv1.AccessServiceClient
		chordv1.FormatServiceClient
		chordv1.SetAsideServiceClient
		chordv1.LossServiceClient
	}{
		chordv1.NewAdminServiceClient(conn), chordv1.NewAccessServiceClient(conn), chordv1.NewFormatServiceClient(conn),
		chordv1.NewSetAsideServiceClient(conn), chordv1.NewLossServiceClient(conn),
	}, conn, nil
}

// run executes one command line and returns the exit code.
func (a *app) run(ctx context.Context, args []string) int {
	out := cli.NewOutput(a.Stdout)
	a.Stdout, a.offline = out, new(atomic.Bool)
	err := cli.Execute(ctx, newRoot(a), out, args)
	var silent errSilent
	switch {
	case err == nil:
		a.refreshContext(ctx)
		return cli.ExitOK
	case errors.As(err, &silent):
		return silent.exit
	}
	f := explain(err)
	if ctx.Err() != nil && f.Code == "UNAVAILABLE" { // the interruption has canceled a connection attempt
		f = explain(ctx.Err())
	}
	f = a.enrich(ctx, f)
	a.advisePeers(f)
	a.adviseLock(f)
	switch {
	case f.Code == "UNAVAILABLE" && a.choice.IfUnreachable != "":
		f.Hint = strings.Replace(f.Hint, hintUnavailable, a.choice.IfUnreachable, 1)
	case f.Code == codeLogin && a.identity == nil && a.choice.IfRefused != "":
		f.Hint = a.choice.IfRefused
	}
	if servers, _ := a.LookupEnv(cli.EnvName(program, "server")); servers != "" && f.Code == "UNAVAILABLE" && !slices.ContainsFunc(args, namesServer) {
		f.Hint = "This address comes from CHORD_SERVER. " + f.Hint
	}
	return a.Fail(f, program, args)
}

// namesServer reports whether an argument is --server.
func namesServer(arg string) bool {
	return strings.HasPrefix(arg, "--server") || strings.HasPrefix(arg, "-s")
}

// maxDiagnosed bounds the addresses that a command looks at after it has failed.
const maxDiagnosed = 3

// enrich looks at the addresses that could not be reached and says what is there, in a second of a command that has
// failed anyway.
func (a *app) enrich(ctx context.Context, f *cli.Failure) *cli.Failure {
	var oe *rpc.OpError // what addresses were asked for
	if f.Exit != cli.ExitUnavailable && f.Exit != cli.ExitUnknown || len(f.Attempted) == 0 || !errors.As(f.Err, &oe) {
		return f
	}
	looked := f.Attempted[:min(len(f.Attempted), maxDiagnosed)]
	var reasons []string
	for _, addr := range looked {
		err := a.diagnose(ctx, addr, a.pass())
		if g := a.wrongRingFailure(addr, err); g != nil {
			return g
		}
		switch {
		case errors.Is(err, errNotChord) && f.Exit == cli.ExitUnavailable:
			g := explain(fmt.Errorf("%s%s %w", opPrefix(oe), addr, err))
			g.Attempted = f.Attempted
			return g
		case errors.Is(err, errNoListener):
			reasons = append(reasons, addr+": "+err.Error())
		case err != nil:
			f.Hint = addr + " " + err.Error() + ". " + f.Hint
		}
	}
	if f.Exit == cli.ExitUnavailable && len(reasons) == len(f.Attempted) {
		if f.Code != "UNAVAILABLE" {
			f.Code, f.Hint = "UNAVAILABLE", hintUnavailable
		}
		f.Message = fmt.Sprintf("%scannot reach %s (after %s)", opPrefix(oe), strings.Join(reasons, ", "), roundDuration(oe.Elapsed))
	}
	return f
}

// dialRing returns a client for a command, which usually sends a single operation.
func dialRing(cfg rpc.ClientConfig) (client, error) {
	c, err := rpc.NewClient(cfg)
	if err != nil {
		return nil, err
	}
	c.Internal(contract.InModule{}).UseOneConnection()
	return c, nil
}
