package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/job"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

const (
	fenceVariable = "CHORD_LOCK_FENCE"
	minLease      = time.Second // a third of it remains for killing the command
	maxLease      = 24 * time.Hour

	// The exit codes of shells.
	exitCannotRun = 126
	exitNoCommand = 127
)

const lockLong = `Wait for the lock NAME, run COMMAND, and release the lock. It is the lock of the Go package: it uses
the keys NAME and NAME:lease in database 0, always with a quorum. Waiters are not served in order.
Deleting these keys lets a waiter start before the holder notices.

chord renews the lock's lease while COMMAND runs. If it cannot, it kills COMMAND and its children
before the lease can expire. They are also killed if chord itself is killed or, except on Windows,
paused for too long. On Unix, the process lock-guard does that, so do not kill it. Processes that
COMMAND leaves behind are killed after two seconds. On Unix, chord cannot kill a process of another
user, or one that has left both its parent and its process group, as a daemon does.

If the whole machine is paused, COMMAND can outlive its lease. To protect another system, send it
the fencing token in CHORD_LOCK_FENCE. The token is the version of the key NAME, and is newer than
that of every earlier holder.

COMMAND receives the signals HUP, INT, QUIT, TERM, USR1 and USR2. Ctrl-Z is ignored.

The exit code is that of COMMAND, or 128+N if signal N has ended it. Otherwise it is 4 if the lock
is still held after --wait, 1 if the lock was lost, 126 if COMMAND cannot be run, 127 if COMMAND was
not found, or another of the codes in "chord --help". On Unix, chord ends with SIGINT in place of the
code 130, so that Ctrl-C also stops the calling script. If COMMAND has used the terminal, its code 130
always counts as Ctrl-C.`

func newLock(a *app) *cobra.Command {
	var lease, wait time.Duration
	cmd := &cobra.Command{
		Use:        "lock NAME -- COMMAND [ARG...]",
		Short:      "Run a command while holding a lock",
		SuggestFor: []string{"flock", "mutex"},
		Long:       lockLong,
		Example: `  chord lock migrations -- ./migrate up
  chord lock nightly --wait 0 -- sh -c 'report >report.txt'`,
		Args: func(cmd *cobra.Command, args []string) error {
			return cli.Args(func(*cobra.Command, []string) error {
				if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
					return errors.New(`give the lock's name, then "--", and then the command`)
				}
				return nil
			})(cmd, args[:min(len(args), 2)]) // the command's own arguments may be anything
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case lease < minLease || lease > maxLease:
				return cli.Usagef("--lease must be between 1s and 24h, but is %v", lease)
			case wait < 0:
				return cli.Usagef("--wait must not be negative, but is %v", wait)
			}
			request := lock.Request{Key: args[0], Lease: lease, FailOffline: true}
			if cmd.Flags().Changed("wait") {
				request.GiveUp = time.Now().Add(wait)
			}
			return a.runLocked(cmd.Context(), request, args[1:])
		},
	}
	cmd.Flags().DurationVar(&lease, "lease", lock.DefaultLease, "how long the lock stays taken after its holder has failed")
	cmd.Flags().DurationVar(&wait, "wait", 0, "give up if the lock is not free within this time; 0 tries once (default: wait forever)")
	cli.AlsoCalled(cmd, "lease", "ttl")
	hintAtFlagErrors(cmd, func(error) string {
		if cmd.Flags().NArg() < 2 { // the flag precedes the command, so it is meant for chord
			return ""
		}
		return `Put "--" before the command, so that its flags are not read as those of chord: chord lock NAME -- COMMAND`
	})
	return cmd
}

func (a *app) runLocked(ctx context.Context, request lock.Request, args []string) error {
	path, err := exec.LookPath(args[0])
	if err != nil {
		return cannotRun(err)
	}
	c, hello, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if risk := a.lockRisk(ctx, c, hello); risk != "" { // also with --quiet
		fmt.Fprintf(a.ErrPage(), "Warning: locks are not safe in this ring, because %s. Two commands may run at once.\n", risk)
	}
	held, err := lock.Acquire(ctx, c, new(lock.Queues), request)
	if err != nil {
		return notAcquired(ctx, err)
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, fenceVariable+"=") }) // of an outer lock
	code, err := job.Run(ctx, job.Command{
		Path: path, Args: args, Env: append(env, fenceVariable+"="+held.Fence().String()), Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
	}, held)
	released := held.Unlock()
	if released != nil && !errors.Is(released, lock.ErrDeposed) {
		a.Note("The lock stays taken until its lease expires: %v", released)
	}
	var start *fs.PathError
	switch {
	case errors.Is(err, job.ErrExpired):
		return lockLost(request.Key, err)
	case errors.As(err, &start) && start.Path == path:
		return cannotRun(err)
	case err != nil:
		return err
	case errors.Is(released, lock.ErrDeposed):
		return lockLost(request.Key, fmt.Errorf("the lock was no longer held when the command exited with code %d", code))
	case code != 0:
		return errSilent{code}
	}
	return nil
}

func notAcquired(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, lock.ErrHeld) && ctx.Err() == nil:
		return &cli.Failure{Exit: cli.ExitPrecondition, Code: "LOCKED", Message: err.Error(), Retryable: true}
	case errors.Is(err, node.ErrCondition): // scripts take ExitPrecondition for a busy lock, and try again later
		return cli.Usagef("%v", err).WithHint("Choose another name.")
	}
	return err
}

// adviseLock replaces advice that does not apply to locks.
func (a *app) adviseLock(f *cli.Failure) {
	if a.command == "lock" && strings.Contains(f.Hint, "--consistency") {
		f.Hint = `A lock needs a quorum. Run "chord doctor" to see which servers are missing.`
	}
}

func lockLost(name string, err error) error {
	return &cli.Failure{
		Exit: cli.ExitOther, Code: "LOCK_LOST", Message: fmt.Sprintf("lock %q: %v", name, err),
		Hint: `Check the command's work, and run "chord doctor". A longer --lease survives longer outages.`,
	}
}

func cannotRun(err error) error {
	f := &cli.Failure{Exit: exitCannotRun, Code: "CANNOT_RUN", Message: "lock: " + err.Error()}
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		f.Exit = exitNoCommand
	}
	return f
}

// lockRisk returns why the ring may forget that a lock is held, or "" if the server's settings show no reason.
func (a *app) lockRisk(ctx context.Context, c client, hello rpc.Hello) string {
	rules := strings.Split(hello.Evict, ",") // DB=BYTES and a policy for each database, in ascending order
	switch {
	case hello.PeerToPeer:
		return "it uses --peer-to-peer"
	case 2*min(hello.WriteQuorum, hello.ReadQuorum) <= hello.Replicas:
		return "its --write-quorum or --read-quorum is not a majority"
	case len(rules) > 1 && strings.HasPrefix(rules[0], "0=") && rules[1] != "noeviction":
		return "it evicts keys from database 0"
	case a.identity != nil && a.identity.Token.Grant.Role == access.Client: // the server would deny and log the call below
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()
	// A failure only costs the warning, and must not keep the command from running.
	report, _ := c.Observe(ctx, hello.Addr, &chordv1.ObserveRequest{After: math.MaxUint64, SamplesAfterMs: math.MaxInt64, Inventory: &chordv1.InventoryRequest{}})
	switch settings := report.GetSettings(); {
	case report.GetInventory().GetForgetDeadMs() > 0:
		return "it uses --forget-dead"
	case report.GetStatus().GetStore() == "memory":
		return "it uses --store memory"
	case settings["sync"] != "" && settings["sync"] != "always": // older servers do not report it
		return "it uses --sync " + settings["sync"]
	}
	return ""
}
