package term

import "golang.org/x/sys/unix"

// flushInput drops what a terminal has received and nobody has read, also half a line.
func flushInput(fd int) error { return unix.IoctlSetInt(fd, unix.TCFLSH, unix.TCIFLUSH) }
