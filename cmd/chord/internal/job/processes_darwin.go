package job

import "golang.org/x/sys/unix"

// adoptOrphans does nothing, because macOS gives all orphans to launchd.
func adoptOrphans() {}

// processes returns the process table, by ID.
func processes() (map[int]process, error) {
	all, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	table := make(map[int]process)
	states := map[int8]byte{4: 'T', 5: 'Z'} // SSTOP and SZOMB
	for _, p := range all {
		table[int(p.Proc.P_pid)] = process{
			parent: int(p.Eproc.Ppid), group: int(p.Eproc.Pgid), name: unix.ByteSliceToString(p.Proc.P_comm[:]), state: states[p.Proc.P_stat],
		}
	}
	return table, err
}
