package drill

import (
	"os"
	"os/exec"
	"syscall"
)

// lockFile takes an exclusive lock that lasts until the file is closed or this process exits.
func lockFile(lock *os.File) error {
	return syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
}

// killWithParent makes the child die with this process, however it ends. Only this process receives Ctrl-C.
func killWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
