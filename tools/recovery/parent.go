//go:build !linux

package main

import "syscall"

// endsWithParent does nothing on systems that cannot kill a child process when its parent exits.
func endsWithParent() *syscall.SysProcAttr { return nil }
