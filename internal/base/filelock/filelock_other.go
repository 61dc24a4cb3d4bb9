//go:build !unix

package filelock

import "os"

func lockExclusive(*os.File) bool { return true }

func isLocked(*os.File) bool { return false }
