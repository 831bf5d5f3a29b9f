//go:build unix

package job

import (
	"errors"
	"fmt"
	"maps"
	"syscall"

	"golang.org/x/sys/unix"
)

// groups is the set of a job's process groups. There can be several, because programs such as timeout create their own.
type groups map[int]bool

// process is an entry of the system's process table.
type process struct {
	parent, group int
	name          string
	state         byte // as ps shows it: T is stopped, t is stopped by a tracer, and Z has ended
}

// noAdopter is the adopter for a caller that leaves orphans alone.
const noAdopter = -1

// addDescendants adds the groups of all descendants of the groups' members, and reports whether there were new ones.
// The children of the guard adopter count as descendants. A guard's child in another session is a daemon, and never does.
func (g groups) addDescendants(adopter int) (added bool, err error) {
	table, err := processes()
	if err != nil {
		return false, fmt.Errorf("list the command's children: %w", err)
	}
	initial := len(g)
	for before := -1; len(g) > before; {
		before = len(g)
		for id, p := range table {
			parent := table[p.parent]
			if (p.parent == adopter || parent.name == guardName) && session(id) != session(p.parent) {
				continue
			}
			if (p.parent == adopter || g[parent.group]) && p.group > 1 { // to kill(2), the groups 0 and 1 mean far more
				g[p.group] = true
			}
		}
	}
	return len(g) > initial, nil
}

func session(pid int) int {
	id, _ := unix.Getsid(pid) // -1 if the process has ended
	return id
}

// signalGroup also resumes the group, because a stopped process handles no signal. It does nothing if the group is empty.
func signalGroup(id int, s syscall.Signal) {
	_ = syscall.Kill(-id, s)
	_ = syscall.Kill(-id, syscall.SIGCONT)
}

// dropEmpty forgets the groups that have no members, because the system may reuse their IDs.
func (g groups) dropEmpty() {
	maps.DeleteFunc(g, func(id int, _ bool) bool { return errors.Is(syscall.Kill(-id, 0), syscall.ESRCH) })
}

// kill kills all members and their descendants. It stops them first, so that none can start another group unnoticed.
func (g groups) kill(adopter int) (err error) {
	const maxRounds = 10 // a process of another user cannot be stopped
	// If a group is stopped while its parent exits, the system sends it SIGHUP, and its children lose their parents.
	_, _ = g.addDescendants(adopter)
	for round, added := 0, true; added && round < maxRounds; round++ {
		for id := range g {
			_ = syscall.Kill(-id, syscall.SIGSTOP) // SIGKILL fails for the same reasons
		}
		added, err = g.addDescendants(adopter)
	}
	for id := range g {
		failed := syscall.Kill(-id, syscall.SIGKILL)
		if failed != nil && !errors.Is(failed, syscall.ESRCH) {
			err = fmt.Errorf("kill process group %d: %w", id, failed)
		}
	}
	return err
}
