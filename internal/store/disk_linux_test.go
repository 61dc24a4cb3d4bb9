package store_test

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// smallDisk mounts a file system of size bytes, which needs root.
func smallDisk(t *testing.T, size int) string {
	t.Helper()
	tier.Integration(t, tier.Tools)
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", size)); err != nil {
		tier.Missing(t, "mounting a small disk: %v: run as root", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}
