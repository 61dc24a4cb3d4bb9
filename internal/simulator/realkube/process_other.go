//go:build !linux

package realkube

import "syscall"

func dieWithParent() *syscall.SysProcAttr { return nil }
