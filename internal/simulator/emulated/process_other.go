//go:build !linux

package emulated

import "syscall"

// killWithParent is supported only on Linux.
func killWithParent() *syscall.SysProcAttr { return nil }
