//go:build unix

package cli

import "golang.org/x/sys/unix"

// hasInput reports whether a read from a terminal would return at once.
func hasInput(fd int) bool {
	var fds unix.FdSet
	fds.Set(fd)
	n, err := unix.Select(fd+1, &fds, nil, nil, &unix.Timeval{})
	return err == nil && n > 0
}
