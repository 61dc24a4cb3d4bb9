package diskspace

import "syscall"

// Free returns the available bytes on the file system of dir, and whether they are known.
func Free(dir string) (int64, bool) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil || s.Blocks == 0 { // some FUSE file systems report no size
		return 0, false
	}
	return int64(s.Bavail) * s.Bsize, true
}
