//go:build !linux && !darwin

package cli

func flushInput(int) error { return nil }
