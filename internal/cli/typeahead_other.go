//go:build !unix

package cli

func hasInput(int) bool { return false }
