//go:build !linux && !darwin

package term

func flushInput(int) error { return nil }
