package job

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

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
		var state string
		var p process
		afterName := stat[bytes.LastIndexByte(stat, ')')+1:]
		if _, err := fmt.Sscan(string(afterName), &state, &p.parent, &p.group); err == nil {
			table[id] = p
		}
	}
	return table, nil
}
