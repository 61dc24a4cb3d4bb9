//go:build !unix

package store

// ChownToDirOwner does nothing on this platform.
func ChownToDirOwner(string) {}
