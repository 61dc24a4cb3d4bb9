package talosnode

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// A simulated snapshot is etcd's database (database.go) followed by the checksum that etcd's Maintenance.Snapshot adds. One of
// its keys identifies the Kubernetes state and the index that it represents.
const (
	snapshotMarkerPrefix = "talosnode-etcd:"
	snapshotChunkSize    = 1024
	// snapshotFile holds an uploaded snapshot on EPHEMERAL.
	snapshotFile = "etcd.snapshot"
)

// EtcdSnapshot implements machine.MachineServiceServer. It needs no quorum. A read error inside the node ends the stream as if
// it were complete.
func (ms *machineServer) EtcdSnapshot(_ *machine.EtcdSnapshotRequest, out grpc.ServerStreamingServer[common.Data]) error {
	e, m, err := ms.waitForOwnEtcd(out.Context(), "etcd snapshot")
	if err != nil {
		return err
	}
	data := ms.node.buildEtcdDatabase(e, m)
	sum := sha256.Sum256(data)
	data = append(data, sum[:]...)
	if ms.node.machine.TakeFault(func(f *world.Faults) *int { return &f.SnapshotTruncated }) {
		data = data[:len(data)/2]
	}
	for part := range slices.Chunk(data, snapshotChunkSize) {
		if err := out.Send(&common.Data{Bytes: part}); err != nil {
			return err
		}
	}
	return nil
}

var snapshotMarkerPattern = regexp.MustCompile(snapshotMarkerPrefix + `([0-9a-f]+):([0-9]+):([0-9]+);`)

// saveKubeSnapshot saves the Kubernetes state and returns the marker by which restoreKubeSnapshot finds it.
func (n *node) saveKubeSnapshot(stateKey string, index uint64) string {
	number := 0
	if n.env.Kubernetes != nil {
		number = n.env.Kubernetes.Snapshot(stateKey)
	}
	return fmt.Sprintf("%s%s:%d:%d;", snapshotMarkerPrefix, hex.EncodeToString([]byte(stateKey)), index, number)
}

// restoreKubeSnapshot resets Kubernetes to the state in a snapshot. It returns the state's key and last index, or "" if the
// snapshot has no marker.
func (n *node) restoreKubeSnapshot(data []byte) (stateKey string, index uint64) {
	m := snapshotMarkerPattern.FindSubmatch(data)
	if m == nil {
		return "", 0
	}
	key, err := hex.DecodeString(string(m[1]))
	if err != nil {
		return "", 0
	}
	if number, err := strconv.Atoi(string(m[3])); err == nil && n.env.Kubernetes != nil {
		n.env.Kubernetes.Restore(string(key), number)
	}
	index, _ = strconv.ParseUint(string(m[2]), 10, 64)
	return string(key), index
}

// checkSnapshot rejects the same snapshots as etcd's restore (etcdutl/snapshot/v3_snapshot.go).
func checkSnapshot(data []byte, skipHashCheck bool) error {
	hashed := len(data)%512 == sha256.Size
	body := data
	if hashed {
		body = data[:len(data)-sha256.Size]
	}
	if !isCompleteDatabase(body) {
		return errors.New("error verifying snapshot: snapshot file integrity check failed")
	}
	if skipHashCheck {
		return nil
	}
	if !hashed {
		return errors.New("error recovering from the snapshot: snapshot missing hash but --skip-hash-check=false")
	}
	if want, got := data[len(body):], sha256.Sum256(body); string(want) != string(got[:]) {
		return fmt.Errorf("error recovering from the snapshot: expected sha256 %v, got %v", want, got)
	}
	return nil
}
