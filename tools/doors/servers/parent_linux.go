package servers

import "syscall"

// endsWithParent makes the kernel kill a child process when this one exits, even if a test times out and skips its
// cleanup.
func endsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
