package realrun

import "syscall"

// endsWithParent makes the kernel kill a server even if chordsim has no chance to do so.
func endsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
