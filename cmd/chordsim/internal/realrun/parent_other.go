//go:build !linux

package realrun

import "syscall"

func endsWithParent() *syscall.SysProcAttr { return nil }
