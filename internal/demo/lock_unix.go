//go:build unix

package demo

import (
	"os"
	"syscall"
)

// tryLock locks f exclusively until it is closed. It returns false if another process holds the lock.
func tryLock(f *os.File) bool {
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
}
