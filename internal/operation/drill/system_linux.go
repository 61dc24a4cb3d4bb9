package drill

import (
	"os/exec"
	"syscall"
)

// killWithParent makes the child die with this process, however it ends. Only this process receives Ctrl-C.
func killWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
