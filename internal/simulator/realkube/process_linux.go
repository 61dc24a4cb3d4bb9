package realkube

import "syscall"

// dieWithParent keeps a server from outliving a test that is killed, and from getting Ctrl-C before the test does.
func dieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
