package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

const (
	// patience ends a wait that has hung. It is generous because the machine may be busy.
	patience = 3 * time.Minute
	// warmUp lets the applications finish the tasks that were submitted while their workers were starting.
	warmUp = 3 * time.Second
	// aftermath is how long the applications are observed once the system has recovered from a fault.
	aftermath = 10 * time.Second
)

// trial is the state of one system while it undergoes one fault.
type trial struct {
	paths
	system       system
	dir          string
	net          network
	machines     [servers][]*process
	processes    []*process // all that were started
	applications []*application
}

// runTrial measures one fault in one system. Starting programs takes much CPU time, so the fault begins only after all
// trials of the group have started.
func runTrial(ctx context.Context, p paths, s system, f fault, group *sync.WaitGroup) (result, error) {
	name := s.name + "-" + f.name
	t := &trial{paths: p, system: s, dir: filepath.Join(p.state, name), net: newNetwork(name)}
	defer t.close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sending, stopSending := context.WithCancel(ctx)
	defer stopSending()

	victim, err := t.setUp(ctx, sending)
	group.Done()
	if err != nil {
		return result{}, err
	}
	group.Wait()
	if err := sleep(ctx, warmUp); err != nil {
		return result{}, err
	}
	if err := t.checkConnections(victim); err != nil {
		return result{}, err
	}

	begin := time.Now()
	if err := t.disrupt(ctx, f, victim); err != nil {
		return result{}, err
	}
	var r result
	for _, a := range t.applications {
		r.outages = append(r.outages, a.outage(begin, time.Now()))
	}
	stopSending()
	r.writes, r.jobs, err = t.countLosses(ctx)
	return r, err
}

func (t *trial) close() {
	for _, p := range t.processes {
		p.kill()
	}
	t.net.remove()
}

// setUp starts the servers and the applications, and returns the machine that the applications are connected to.
func (t *trial) setUp(ctx, sending context.Context) (primary int, err error) {
	if err := t.net.create(); err != nil {
		return 0, err
	}
	for i := range servers {
		if err := t.system.servers.configure(t.machineDir(i), i); err != nil {
			return 0, err
		}
		if err := t.boot(i); err != nil {
			return 0, err
		}
	}
	if primary, err = t.settle(ctx); err != nil {
		return 0, err
	}
	env, err := t.connect(primary)
	if err != nil {
		return 0, err
	}
	for _, d := range drivers {
		a, err := t.startApplication(ctx, sending, d, env)
		if err != nil {
			return 0, err
		}
		t.applications = append(t.applications, a)
	}
	for _, a := range t.applications {
		if !poll(ctx, patience, func() bool { return a.exited() || a.progressedSince(time.Time{}) }) || a.exited() {
			return 0, fmt.Errorf("%s has not started", a.title)
		}
	}
	return primary, nil
}

// disrupt causes a fault, ends it, and waits until the system and the applications have recovered.
func (t *trial) disrupt(ctx context.Context, f fault, victim int) error {
	t.logf("%s of %s begins", f.name, address(victim))
	if err := f.begin(t, victim); err != nil {
		return err
	}
	if err := sleep(ctx, faultDuration); err != nil {
		return err
	}
	t.logf("%s ends", f.name)
	if err := f.end(t, victim); err != nil {
		return err
	}
	if _, err := t.settle(ctx); err != nil {
		return err
	}
	if err := sleep(ctx, aftermath); err != nil {
		return err
	}
	// An application that is stuck now must get the time to break the limit, unless it has already done so.
	now := time.Now()
	for _, a := range t.applications {
		poll(ctx, f.limit+time.Second, func() bool {
			return a.exited() || a.progressedSince(now) || !a.progressedSince(time.Now().Add(-f.limit))
		})
	}
	return ctx.Err()
}

func (t *trial) countLosses(ctx context.Context) (writes loss, jobs []loss, err error) {
	poll(ctx, 5*time.Second, func() bool {
		for _, a := range t.applications {
			if !a.exited() && a.unfinished().lost > 0 {
				return false
			}
		}
		return true
	})
	primary, err := t.settle(ctx)
	if err != nil {
		return loss{}, nil, err
	}
	for _, a := range t.applications {
		jobs = append(jobs, a.unfinished())
		if a.queue {
			continue
		}
		acknowledged := a.acknowledgedTasks() // before the read, which need not contain later writes
		stored, err := t.ask(primary, dataPort, "smembers", "writes")
		if err != nil {
			return loss{}, nil, err
		}
		writes = countLoss(acknowledged, setOf(strings.Fields(stored)))
	}
	return writes, jobs, nil
}

func (t *trial) machineDir(machine int) string { return filepath.Join(t.dir, address(machine)) }

// boot starts the programs of a server's machine.
func (t *trial) boot(machine int) error {
	t.machines[machine] = nil
	for _, args := range t.system.servers.commands(t.paths) {
		cmd := t.net.command(machine, args...)
		cmd.Dir = t.machineDir(machine)
		p, err := t.start(cmd, address(machine))
		if err != nil {
			return err
		}
		t.machines[machine] = append(t.machines[machine], p)
	}
	return nil
}

// settle waits until the system is healthy, and returns the machine that all Sentinels name.
func (t *trial) settle(ctx context.Context) (primary int, err error) {
	var crashed error
	poll(ctx, patience, func() bool {
		crashed = t.checkServers()
		if primary, err = t.primary(); err == nil {
			err = t.system.servers.settled(t, primary)
		}
		return err == nil || crashed != nil
	})
	if err := errors.Join(crashed, err); err != nil {
		return 0, fmt.Errorf("wait for the servers to settle: %w", err)
	}
	t.logf("settled, with %s as the primary", address(primary))
	return primary, nil
}

func (t *trial) checkServers() error {
	for i, processes := range t.machines {
		for _, p := range processes {
			if p.exited() {
				return fmt.Errorf("a server on %s has exited", address(i))
			}
		}
	}
	return nil
}

func (t *trial) primary() (int, error) {
	named := map[string]bool{}
	for i := range servers {
		reply, err := t.ask(i, sentinelPort, "sentinel", "get-master-addr-by-name", "mymaster")
		if err != nil {
			return 0, err
		}
		host, _, _ := strings.Cut(reply, "\n")
		named[host] = true
	}
	for i := range servers {
		if len(named) == 1 && named[address(i)] {
			return i, nil
		}
	}
	return 0, fmt.Errorf("the Sentinels do not name one server: %v", named)
}

// ask sends a Redis command from the applications' machine, and returns the reply.
func (t *trial) ask(machine int, port string, command ...string) (string, error) {
	args := []string{"timeout", "10", "redis-cli", "-e", "-h", address(machine), "-p", port}
	if port == dataPort {
		args = append(args, "--no-auth-warning", "-a", password)
	}
	return output(t.net.command(client, append(args, command...)...))
}

// script returns a command that calls a function of scripts/applications/programs.sh on the applications' machine.
func (t *trial) script(function string, args ...string) *exec.Cmd {
	call := []string{
		"bash", "-c", `dir=$1 drivers=$2; . "$drivers/programs.sh"; "${@:3}"`,
		"bash", t.programs, filepath.Join(t.state, "drivers"), function,
	}
	cmd := t.net.command(client, append(call, args...)...)
	cmd.Dir = t.dir
	return cmd
}

// start starts a process that ends with the trial at the latest.
func (t *trial) start(cmd *exec.Cmd, log string, env ...string) (*process, error) {
	p, err := start(cmd, filepath.Join(t.dir, log+".log"), env...)
	if err == nil {
		t.processes = append(t.processes, p)
	}
	return p, err
}

// logf records a step of the trial, for comparison with the programs' logs.
func (t *trial) logf(format string, args ...any) {
	file, err := os.OpenFile(filepath.Join(t.dir, "steps.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return // the result does not depend on the log
	}
	defer file.Close()
	fmt.Fprintln(file, time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// poll reports whether a condition becomes true within the timeout.
func poll(ctx context.Context, timeout time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !condition() {
		if sleep(ctx, 500*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
