//go:build !unix

package localmanager

import "os/exec"

func detach(*exec.Cmd) {}
