package backup

import "testing"

func TestAFolderOnAnEmptyDirIsDetected(t *testing.T) {
	t.Parallel()
	const mounts = `1500 1400 0:300 / / ro,relatime master:1 - overlay overlay ro,lowerdir=/a,upperdir=/b
1501 1500 0:301 / /proc rw,nosuid - proc proc rw
1510 1500 259:1 /var/lib/kubelet/pods/6a1e/volumes/kubernetes.io~empty-dir/data /data rw,relatime - ext4 /dev/nvme0n1p6 rw
1511 1500 8:16 / /data/backups\040of\040all rw,relatime - ext4 /dev/sdb rw
1512 1500 0:99 /exports/talos /backups rw,relatime - nfs4 10.0.0.9:/exports/talos rw
1513 1500 259:1 /pods/6a1e/volumes/kubernetes.io~empty-dir/tmp /tmp rw,relatime - ext4 /dev/nvme0n1p6 rw
1514 1500 8:32 / /tmp rw,relatime - ext4 /dev/sdc rw
`
	for folder, want := range map[string]bool{
		"/data": true, "/data/backups": true, "/data/backups of all": false, "/data/backups of all/prod": false, "/database": false,
		"/backups/prod": false, "/": false, "/tmp/x": false,
	} {
		if isOnEmptyDir(folder, mounts) != want {
			t.Errorf("%s: %v", folder, !want)
		}
	}
}
