//go:build unix

package job

import (
	"errors"
	"fmt"
	"maps"
	"syscall"
)

// groups is the set of a job's process groups. There can be several, because programs such as timeout create their own.
type groups map[int]bool

// process is an entry of the system's process table.
type process struct{ parent, group int }

// addDescendants adds the groups of all descendants of the groups' members, and reports whether there were new ones.
func (g groups) addDescendants() (added bool, err error) {
	table, err := processes()
	if err != nil {
		return false, fmt.Errorf("list the command's children: %w", err)
	}
	initial := len(g)
	for before := 0; len(g) > before; {
		before = len(g)
		for _, p := range table {
			if g[table[p.parent].group] && p.group > 1 { // to kill(2), the groups 0 and 1 mean far more
				g[p.group] = true
			}
		}
	}
	return len(g) > initial, nil
}

// dropEmpty forgets the groups that have no members, because the system may reuse their IDs.
func (g groups) dropEmpty() {
	maps.DeleteFunc(g, func(id int, _ bool) bool { return errors.Is(syscall.Kill(-id, 0), syscall.ESRCH) })
}

// kill kills all members and their descendants. It stops them first, so that none can start another group unnoticed.
func (g groups) kill() (err error) {
	const maxRounds = 10 // a process of another user cannot be stopped
	for round, added := 0, true; added && round < maxRounds; round++ {
		for id := range g {
			_ = syscall.Kill(-id, syscall.SIGSTOP) // SIGKILL fails for the same reasons
		}
		added, err = g.addDescendants()
	}
	for id := range g {
		failed := syscall.Kill(-id, syscall.SIGKILL)
		if failed != nil && !errors.Is(failed, syscall.ESRCH) {
			err = fmt.Errorf("kill process group %d: %w", id, failed)
		}
	}
	return err
}
