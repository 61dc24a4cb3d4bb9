//go:build !unix

package demo

import "os"

// tryLock always succeeds on this OS. The user must avoid running two demos in one directory.
func tryLock(*os.File) bool { return true }
