package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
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
	fenceVariable   = "CHORD_LOCK_FENCE"
	holdersVariable = "_CHORD_LOCK_HOLDERS"  // the IDs of the locks under which a command runs
	minLease        = time.Second            // a third of it remains for killing the command
	maxGrace        = 500 * time.Millisecond // between SIGTERM and SIGKILL
	maxLease        = 24 * time.Hour

	// The exit codes of shells.
	exitCannotRun = 126
	exitNoCommand = 127
)

const lockLong = `Wait for the lock NAME, run COMMAND, and release the lock. It is the lock of the Go package: it uses
the keys NAME and NAME:lease in database 0, always with a quorum. Waiters are not served in order.
Deleting these keys lets a waiter start before the holder notices.

With --min-hold, the lock stays taken for at least that long, even if COMMAND fails, although chord
exits with COMMAND. Together with --wait 0, a job that cron starts on several machines runs only once.

chord renews the lock's lease while COMMAND runs. If it cannot, COMMAND and its children get SIGTERM,
and SIGKILL half a second later (sooner if --lease is below 3s), before the lease can expire. They
are also killed if chord itself is killed or, except on Windows, paused for too long. On Unix, the
process lock-guard does that, so do not kill it. Processes that COMMAND leaves behind are killed
after two seconds, with a warning. On Unix, chord cannot kill a process of another user, or one
that has left both its parent and its process group, as a daemon does.

If the whole machine is paused, COMMAND can outlive its lease. To protect another system, send it
the fencing token in CHORD_LOCK_FENCE. The token is the version of the key NAME, and is newer than
that of every earlier holder.

COMMAND receives the signals HUP, TERM, USR1 and USR2. The rest of its process group receives HUP and
TERM once COMMAND has ended. INT and QUIT go to the whole group. Ctrl-Z is ignored.

The exit code is that of COMMAND, or 128+N if signal N has ended it. Otherwise it is 4 if the lock
is still held after --wait or by an enclosing "chord lock", 1 if the lock was lost, 126 if COMMAND
cannot be run, 127 if COMMAND was not found, or another of the codes in "chord --help". On Unix, chord
ends with SIGINT in place of the code 130, so that Ctrl-C also stops the calling script. If COMMAND
has used the terminal, its code 130 always counts as Ctrl-C.`

func newLock(a *app) *cobra.Command {
	var lease, wait, minHold time.Duration
	cmd := &cobra.Command{
		Use:        "lock NAME -- COMMAND [ARG...]",
		Short:      "Run a command while holding a lock",
		SuggestFor: []string{"flock", "mutex"},
		Long:       lockLong,
		Example: `  chord lock migrations -- ./migrate up
  chord lock nightly --wait 0 --min-hold 5m -- sh -c 'report >report.txt'`,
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
			case minHold < 0 || minHold > maxLease:
				return cli.Usagef("--min-hold must be between 0 and 24h, but is %v", minHold)
			}
			request := lock.Request{Key: args[0], Lease: lease, Grace: min(lease/6, maxGrace), MinHold: minHold, FailOffline: true}
			if cmd.Flags().Changed("wait") {
				request.GiveUp = time.Now().Add(wait)
			}
			return a.runLocked(cmd.Context(), request, args[1:])
		},
	}
	cmd.Flags().DurationVar(&lease, "lease", lock.DefaultLease, "about how long the lock stays taken after its holder has failed")
	cmd.Flags().DurationVar(&wait, "wait", 0, "give up if the lock is not free within this time; 0 tries once (default: wait forever)")
	cmd.Flags().DurationVar(&minHold, "min-hold", 0, "keep the lock for at least this long, even if the command ends sooner")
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
	relative := errors.Is(err, exec.ErrDot) && runtime.GOOS != "windows" // on Unix, PATH itself names that directory
	if err != nil && !relative {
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
	request.Description = describeHolder(path, request.MinHold)
	held, err := a.acquire(ctx, c, request)
	if err != nil {
		return err
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { // of an outer lock
		return strings.HasPrefix(v, fenceVariable+"=") || strings.HasPrefix(v, holdersVariable+"=")
	})
	env = append(env, fenceVariable+"="+held.Fence().String(), holdersVariable+"="+held.ID()+" "+os.Getenv(holdersVariable))
	result, err := job.Run(ctx, job.Command{Path: path, Args: args, Env: env, Grace: request.Grace}, held)
	if len(result.Killed) > 0 { // also with --quiet
		fmt.Fprintf(a.ErrPage(), "Warning: killed the processes that the command left running: %s\n", strings.Join(result.Killed, ", "))
	}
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
		return lockLost(request.Key, fmt.Errorf("the lock was no longer held when the command exited with code %d", result.Code))
	case result.Code != 0:
		return errSilent{result.Code}
	}
	return nil
}

// describeHolder omits the command's arguments, which may be secret.
func describeHolder(path string, minHold time.Duration) string {
	host, _ := os.Hostname() // the rest is useful without it
	text := fmt.Sprintf("%s, process %d on %s", filepath.Base(path), os.Getpid(), host)
	if minHold > 0 {
		text += fmt.Sprint(", with --min-hold ", minHold)
	}
	return text
}

// acquire waits for the lock, and says who holds it.
func (a *app) acquire(ctx context.Context, c client, request lock.Request) (*lock.Lock, error) {
	nested := errors.New("this command already runs under the lock, so it would wait for itself")
	var holder string
	request.Held = func(id, description string) error {
		if slices.Contains(strings.Fields(os.Getenv(holdersVariable)), id) {
			return nested
		}
		first := holder == ""
		holder = "a program that gives no name"
		if description != "" {
			holder = strconv.Quote(description)
		}
		if first && !a.JSON() && (request.GiveUp.IsZero() || time.Now().Before(request.GiveUp)) {
			a.Note("Waiting for the lock %q, which is held by %s.", request.Key, holder)
		}
		return nil
	}
	held, err := lock.Acquire(ctx, c, new(lock.Queues), request)
	switch {
	case errors.Is(err, nested):
		return nil, &cli.Failure{Exit: cli.ExitPrecondition, Code: "LOCKED", Message: err.Error()}
	case errors.Is(err, lock.ErrHeld) && ctx.Err() == nil:
		f := &cli.Failure{Exit: cli.ExitPrecondition, Code: "LOCKED", Message: err.Error(), Retryable: true}
		if holder != "" { // an attempt that loses a race does not learn the winner
			f.Hint = "It is held by " + holder + "."
		}
		return nil, f
	case errors.Is(err, node.ErrCondition): // scripts take ExitPrecondition for a busy lock, and try again later
		return nil, cli.Usagef("%v", err).WithHint("Choose another name.")
	}
	return held, err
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
