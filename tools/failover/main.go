package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"sync"
	"syscall"
)

// paths are the directories that scripts/applications.sh has prepared.
type paths struct {
	root     string // the repository
	programs string // chordd and the installed applications
	state    string // the drivers, and a directory for each trial
}

func main() {
	var p paths
	flag.StringVar(&p.root, "root", "", "the repository's `directory`")
	flag.StringVar(&p.programs, "programs", "", "the `directory` with chordd and the applications")
	flag.StringVar(&p.state, "state", "", "the `directory` for data and logs, which contains the drivers")
	check := flag.Bool("check", false, "only check the arguments and the machine")
	flag.Parse()
	chosenSystems, chosenFaults, err := choose(flag.Args())
	if err := errors.Join(err, checkMachine()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if *check {
		return
	}
	if err := run(p, chosenSystems, chosenFaults); err != nil {
		fmt.Fprintf(os.Stderr, "\nFAILED:\n%v\n", err)
		os.Exit(1)
	}
}

// choose returns the named systems and faults. If no system or no fault is named, it returns all of them.
func choose(names []string) (chosenSystems []system, chosenFaults []fault, err error) {
	for i, name := range names {
		s := slices.IndexFunc(systems, func(s system) bool { return s.name == name })
		f := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
		switch {
		case slices.Contains(names[:i], name):
			return nil, nil, fmt.Errorf("%q is named twice", name)
		case s >= 0:
			chosenSystems = append(chosenSystems, systems[s])
		case f >= 0:
			chosenFaults = append(chosenFaults, faults[f])
		default:
			return nil, nil, fmt.Errorf("%q is neither a system nor a fault; see scripts/applications.sh --help", name)
		}
	}
	if chosenSystems == nil {
		chosenSystems = systems
	}
	if chosenFaults == nil {
		chosenFaults = faults
	}
	return chosenSystems, chosenFaults, nil
}

func checkMachine() error {
	var problems []error
	if os.Geteuid() != 0 {
		problems = append(problems, errors.New("only root can create network namespaces"))
	}
	for _, program := range []string{"ip", "ss", "nft", "curl", "redis-server", "redis-cli"} {
		if _, err := exec.LookPath(program); err != nil {
			problems = append(problems, fmt.Errorf("%s is not installed", program))
		}
	}
	return errors.Join(problems...)
}

func run(p paths, systems []system, faults []fault) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	version, err := exec.Command("redis-server", "--version").Output()
	if err != nil {
		return fmt.Errorf("run redis-server: %w", err)
	}
	fmt.Printf("%s\n%s\n", version, heading())
	var problems []error
	for _, f := range faults {
		results, errs := make([]result, len(systems)), make([]error, len(systems))
		var trials, started sync.WaitGroup
		started.Add(len(systems))
		for i, s := range systems {
			trials.Go(func() { results[i], errs[i] = runTrial(ctx, p, s, f, &started) })
		}
		trials.Wait()
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		for i, s := range systems {
			if errs[i] == nil {
				fmt.Println(results[i].row(f, s))
			}
			if errs[i] == nil && s.judged {
				errs[i] = results[i].judge(f.limit)
			}
			if errs[i] != nil {
				problems = append(problems, fmt.Errorf("%s, %s: %w", s.name, f.name, errs[i]))
			}
		}
	}
	if len(problems) > 0 {
		problems = append(problems, fmt.Errorf("the logs are in %s if the script was run with --dir", p.state))
	}
	return errors.Join(problems...)
}
