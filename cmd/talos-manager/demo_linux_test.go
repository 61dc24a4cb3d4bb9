package main

import (
	"os/exec"
	"syscall"
)

// giveOwnCPUShare puts cmd in its own session, because Linux can divide CPU time among sessions first; see autogroup
// in sched(7). A demo runs the manager and all nodes, which miss their timeouts on a fraction of one package's share.
func giveOwnCPUShare(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setsid = true
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL // Ctrl-C does not reach another session
}
