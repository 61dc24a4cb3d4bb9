//go:build !unix

package up

import "os/exec"

func detach(*exec.Cmd) {}
