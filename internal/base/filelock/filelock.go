// Package filelock locks open files against other processes. A lock ends when its file is closed or its process exits, so a crash
// leaves none behind. Systems other than Unix have no locks: there, every file counts as free.
package filelock

import "os"

// TryLock locks f exclusively. It returns false if the file is locked already.
func TryLock(f *os.File) bool { return lockExclusive(f) }

// IsLocked reports whether the file is locked. If it is not, TryLock fails for others until f is closed.
func IsLocked(f *os.File) bool { return isLocked(f) }
