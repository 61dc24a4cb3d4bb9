//go:build !linux

package drill

import (
	"os"
	"os/exec"
)

// Other systems start no programs, so there is nothing to lock or kill.
func lockFile(*os.File) error { return nil }

func killWithParent(*exec.Cmd) {}
