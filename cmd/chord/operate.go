package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func newLeave(a *app) *cobra.Command {
	var (
		yes, undo bool
		wait      time.Duration
	)
	cmd := &cobra.Command{
		Use:        "leave",
		Short:      "Hand off a server's data and remove it from the ring",
		SuggestFor: []string{"stop", "shutdown"},
		Long: `Make the server at --server hand off its data, leave the ring, and stop. If no other server can take
over the data, the command fails and the server keeps running.

A server that has left stays out of the ring even if it is restarted, for example by systemd or
Kubernetes. To let it rejoin, run this command with --undo.

You do not need this command to restart a server. Just stop the server with SIGTERM and start it
again.`,
		Example: `  chord leave --server 10.0.0.3:7400
  chord leave --server 10.0.0.3:7400 --yes --wait 1h
  chord leave --server 10.0.0.3:7400 --undo`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if wait <= 0 {
				return cli.Usagef("--wait must be positive, but is %v", wait)
			}
			if undo {
				return a.rejoin(cmd.Context())
			}
			return a.leave(cmd.Context(), yes, wait)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&undo, "undo", false, "let a server that has left rejoin the ring")
	cmd.Flags().DurationVar(&wait, "wait", 10*time.Minute, "timeout for the handoff")
	return cmd
}

func (a *app) leave(ctx context.Context, yes bool, wait time.Duration) error {
	if err := a.checkNamed(); err != nil {
		return err
	}
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		s := c.status
		if err := a.confirm(s, yes, "This server will hand off its data, leave the ring, and stop."); err != nil {
			return err
		}
		start := time.Now()
		if _, err := call(ctx, c, "leave", wait, c.Leave, &chordv1.LeaveRequest{}); err != nil {
			return leaveError(s, err, time.Since(start))
		}
		return a.done(s, "left", fmt.Sprintf("%s left the ring after %s", s.GetAddr(), roundDuration(time.Since(start))))
	})
}

// rejoin makes a server that has left the ring join it again.
func (a *app) rejoin(ctx context.Context) error {
	if err := a.checkNamed(); err != nil {
		return err
	}
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		s := c.status
		if s.GetReady() || s.GetOutside() == "" { // one of an older version would take this for a leave
			return &cli.Failure{Exit: cli.ExitPrecondition, Code: "CONDITION", Message: s.GetAddr() + " has not left the ring, so there is nothing to undo"}
		}
		if _, err := call(ctx, c, "leave", a.globals.timeout, c.Leave, &chordv1.LeaveRequest{Undo: true}); err != nil {
			return err
		}
		return a.done(s, "joining", s.GetAddr()+" is rejoining the ring")
	})
}

// leaveError is the failure of a leave after a time. The process answered a moment ago: that the connection broke may
// mean that it left and stopped.
func leaveError(s *chordv1.StatusResponse, err error, after time.Duration) error {
	f := explain(err)
	if f.Code == "CONSISTENCY" {
		f.Retryable = false
		f.Hint = "The server is still running. To stop the server without removing it from the ring, send it SIGTERM or press Ctrl-C in its terminal. A server that is stopped this way keeps its data and its position on the ring."
	}
	if f.Code == "UNAVAILABLE" {
		f.Exit, f.Code, f.Retryable, f.Attempted = cli.ExitUnknown, "OUTCOME_UNKNOWN", false, nil
		f.Message = fmt.Sprintf("leave: the connection broke after %s, so %s may or may not have left", roundDuration(after), s.GetAddr())
		f.Hint = `To find out, run "chord ring" against another server.`
	}
	return f
}

func newDrain(a *app) *cobra.Command {
	var yes, undo bool
	cmd := &cobra.Command{
		Use:   "drain",
		Short: "Make a server reject clients, for maintenance",
		Long: `Make the server at --server reject new client requests, so that clients move to other servers. The
server stays in the ring and keeps its data. It accepts clients again when you run this command with
--undo, or when it restarts.`,
		Example: `  chord drain --server 10.0.0.3:7400
  chord drain --server 10.0.0.3:7400 --undo`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.drain(cmd.Context(), yes, undo) },
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&undo, "undo", false, "accept clients again")
	return cmd
}

func (a *app) drain(ctx context.Context, yes, undo bool) error {
	if err := a.checkNamed(); err != nil {
		return err
	}
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		// To take clients again harms nobody.
		s := c.status
		if err := a.confirm(s, yes || undo, `This server will reject clients until you run "chord drain --undo" or restart it.`); err != nil {
			return err
		}
		if _, err := call(ctx, c, "drain", a.globals.timeout, c.Drain, &chordv1.DrainRequest{Undo: undo}); err != nil {
			return err
		}
		if undo {
			return a.done(s, "undrained", s.GetAddr()+" is accepting clients again")
		}
		return a.done(s, "drained", s.GetAddr()+" is rejecting clients")
	})
}

// confirm shows which process is meant and what it holds, and asks unless yes. A script that cannot be asked must say
// --yes.
func (a *app) confirm(s *chordv1.StatusResponse, yes bool, consequence string) error {
	if yes {
		return nil
	}
	if !a.stdinTTY {
		return unconfirmable()
	}
	share := 0.0
	for _, n := range s.GetNodes() {
		share += n.GetShare()
	}
	fmt.Fprintf(a.ErrPage(), "%s: %s, %.2f%% of the ring, %s, %s.\n%s\nContinue? [y/N] ", s.GetAddr(), cli.Plural(int64(len(s.GetNodes())), "virtual node"), 100*share,
		storeText(s), pluralReplicas(int64(s.GetReplicas()))+" per key", consequence)
	return a.readConfirmation()
}

// readConfirmation reads the response to a prompt, and returns an error unless it is yes.
func (a *app) readConfirmation() error {
	answer, err := bufio.NewReader(a.stdin).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return nil
	}
	return &cli.Failure{Exit: cli.ExitOther, Code: "NOT_CONFIRMED", Message: "the operation was not confirmed, so nothing was done"}
}

func unconfirmable() error {
	return cli.Usagef("this command requires confirmation, but standard input is not a terminal").WithHint("Add --yes to confirm.")
}

// done reports what a process was made to do.
func (a *app) done(s *chordv1.StatusResponse, state, text string) error {
	if a.JSON() {
		return a.PrintJSON(map[string]string{"addr": s.GetAddr(), "state": state})
	}
	a.Printf("%s\n", text)
	return nil
}
