package job

import (
	"bytes"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process the parent of its descendants whose parents end. If the leader of a terminal's
// session is killed, SIGHUP may end the command before the guard has listed its children.
func adoptOrphans() {
	_ = os.WriteFile("/proc/self/comm", []byte(guardName), 0) // an enclosing job recognizes a guard by this name
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

// processes returns the process table, by ID.
func processes() (map[int]process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	table := make(map[int]process)
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, err := os.ReadFile("/proc/" + e.Name() + "/stat")
		if err != nil { // it has ended, or is hidden from this user
			continue
		}
		var p process
		nameEnd := bytes.LastIndexByte(stat, ')')
		if _, err := fmt.Sscanf(string(stat[nameEnd+1:]), " %c %d %d", &p.state, &p.parent, &p.group); err == nil {
			p.name = string(stat[bytes.IndexByte(stat, '(')+1 : nameEnd])
			table[id] = p
		}
	}
	return table, nil
}
