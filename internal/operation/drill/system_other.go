//go:build !linux

package drill

import "os/exec"

// Other systems start no programs, so there is nothing to kill.
func killWithParent(*exec.Cmd) {}
