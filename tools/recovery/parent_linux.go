package main

import "syscall"

// endsWithParent makes the kernel kill a child process when this one exits, even after SIGKILL.
func endsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
