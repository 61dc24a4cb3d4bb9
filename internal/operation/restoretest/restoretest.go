// Package restoretest tests whether a backup restores its cluster. It decrypts the backup into a workspace of package drill, which
// starts a copy of the cluster from it. The command line calls Unpack itself; in the manager, a Runner does the whole test.
//
// The key of the backup stays in memory. It is never stored or logged.
package restoretest

import (
	"encoding/json"
	"io"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/drill"
	"github.com/talos-manager/talos-manager/internal/operation/snapshot"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
)

// SnapshotFile is the name of the etcd snapshot, in a backup and in the workspace.
const SnapshotFile = "etcd.db"

// Unpack decrypts archive, the file of a cluster's backup b, and writes its snapshot into w. It returns the settings of the first
// control plane in the backup.
func Unpack(w *drill.Workspace, archive io.Reader, key []byte, cluster string, b fleet.Backup) (plane drill.ControlPlane, err error) {
	var config []byte
	var versions drill.Versions
	var facts snapshot.Facts
	err = backup.ReadArchive(archive, key, func(f backup.File) (err error) {
		switch {
		case f.Name == SnapshotFile:
			facts, err = writeSnapshot(w, f)
		case f.Name == "about.json":
			err = json.NewDecoder(f.Data).Decode(&versions)
		case strings.HasPrefix(f.Name, "machine-configs/") && config == nil:
			config, err = io.ReadAll(f.Data)
		}
		return err
	})
	if err != nil {
		return plane, err
	}
	if plane, err = drill.ParseControlPlane(config, versions); err != nil {
		return plane, err
	}

	switch {
	case b.Revision != 0 && facts.Revision != b.Revision:
		return plane, fleet.Errorf(fleet.Invalid, "its snapshot has revision %d, but %d was recorded", facts.Revision, b.Revision).WithHint("create a new backup: talos-manager cluster backup create %s", cluster)
	case len(facts.CACertificates) > 0 && !facts.MatchesCA(plane.KubernetesCA()):
		return plane, fleet.Errorf(fleet.Invalid, "its snapshot and its machine configs belong to different clusters").WithHint("create a new backup: talos-manager cluster backup create %s", cluster)
	}
	w.Logf("%s is intact: etcd revision %d, members %s", b.Name, facts.Revision, strings.Join(facts.Members, ", "))
	if !facts.Encrypted {
		w.Logf("none of its Secrets is encrypted, so the test cannot verify its keys")
	}
	return plane, nil
}

func writeSnapshot(w *drill.Workspace, f backup.File) (snapshot.Facts, error) {
	file, err := w.CreateFile(SnapshotFile)
	if err != nil {
		return snapshot.Facts{}, err
	}
	defer file.Close()
	if _, err := io.Copy(file, f.Data); err != nil {
		return snapshot.Facts{}, w.WrapWriteError(err)
	}
	return snapshot.Inspect(file, f.Size)
}
