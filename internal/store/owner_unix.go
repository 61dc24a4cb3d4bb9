//go:build unix

package store

import (
	"os"
	"path/filepath"
	"syscall"
)

// ChownToDirOwner gives a file that root has created to the owner of its directory, so that a manager running as that user can
// open it. Failures are ignored. It skips links, because the owner could point one at another user's file.
func ChownToDirOwner(path string) {
	if os.Geteuid() != 0 {
		return
	}
	folder, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer f.Close()
	file, err := f.Stat()
	if err != nil || !file.Mode().IsRegular() {
		return
	}
	stat, owner := file.Sys().(*syscall.Stat_t), folder.Sys().(*syscall.Stat_t)
	if stat.Uid == 0 && stat.Nlink == 1 {
		_ = f.Chown(int(owner.Uid), int(owner.Gid))
	}
}
