package job

import "golang.org/x/sys/unix"

// processes returns the process table, by ID.
func processes() (map[int]process, error) {
	all, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	table := make(map[int]process)
	for _, p := range all {
		table[int(p.Proc.P_pid)] = process{parent: int(p.Eproc.Ppid), group: int(p.Eproc.Pgid)}
	}
	return table, err
}
