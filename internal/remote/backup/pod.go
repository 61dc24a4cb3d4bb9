package backup

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// checkPersistent rejects a folder that Kubernetes deletes with the manager's pod. Backups listed as good would vanish at the
// next update, and other replicas could never read them.
func (f folder) checkPersistent() error {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil // not Linux, so not in a pod
	}
	resolved, err := filepath.EvalSymlinks(string(f))
	if err != nil || !isOnEmptyDir(resolved, string(mounts)) {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "backup directory: Kubernetes deletes %s with the manager's pod at the next update", string(f)).
		WithHint("use S3 storage, like https://fsn1.your-objectstorage.com/BUCKET, or a volume that all manager replicas mount")
}

// isOnEmptyDir reports whether folder is on an emptyDir volume. mounts is in the format of proc_pid_mountinfo(5): the fourth
// field is the path on the node's disk, the fifth the mount point. Of several mounts at one point, the last wins.
func isOnEmptyDir(folder, mounts string) (onEmptyDir bool) {
	longest := 0
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 5 {
			continue
		}
		mountPoint := strings.TrimSuffix(strings.ReplaceAll(fields[4], `\040`, " "), "/")
		if len(mountPoint) >= longest && strings.HasPrefix(folder+"/", mountPoint+"/") {
			longest, onEmptyDir = len(mountPoint), strings.Contains(fields[3], "/kubernetes.io~empty-dir/")
		}
	}
	return onEmptyDir
}
