//go:build !linux

package main

import "os/exec"

func giveOwnCPUShare(*exec.Cmd) {}
