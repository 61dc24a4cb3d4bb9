package emulated

import "syscall"

// killWithParent makes a process die with the thread that started it, so that a killed test leaves no machine behind.
func killWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
