package talos

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// WriteEtcdSnapshot writes a snapshot of the node's own etcd member, which must be running; no quorum is needed. A read error on
// the node silently truncates it, which only its checksum reveals. An error from the writer is returned unchanged.
func (n *Node) WriteEtcdSnapshot(ctx context.Context, to io.Writer) error {
	const action = "etcd snapshot"
	data, err := n.c.EtcdSnapshot(ctx, &machine.EtcdSnapshotRequest{})
	if err != nil {
		return n.wrapError(action, err)
	}
	defer data.Close()
	return n.copyFromNode(action, to, data)
}

// copyFromNode copies a stream from the node. It wraps read errors as node errors, and returns write errors unchanged.
func (n *Node) copyFromNode(action string, to io.Writer, from io.Reader) error {
	read := &errorRecordingReader{Reader: from}
	_, err := io.Copy(to, read)
	if read.err != nil {
		return n.wrapError(action, read.err)
	}
	return err
}

// errorRecordingReader distinguishes read errors from write errors in io.Copy.
type errorRecordingReader struct {
	io.Reader
	err error
}

func (r *errorRecordingReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

// CopyEtcdDatabase writes the database file of the node's own etcd member, which need not be running. The file has no checksum.
func (n *Node) CopyEtcdDatabase(ctx context.Context, to io.Writer) error {
	const action = "etcd database"
	packed, err := n.c.Copy(ctx, "/var/lib/etcd/member/snap/db")
	if err != nil {
		return n.wrapError(action, err)
	}
	defer packed.Close()
	unpacked, err := gzip.NewReader(packed)
	if err != nil {
		return n.wrapError(action, err)
	}
	for files := tar.NewReader(unpacked); ; {
		file, err := files.Next()
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("there is none")
		}
		if err != nil {
			return n.wrapError(action, err)
		}
		if file.Typeflag == tar.TypeReg {
			return n.copyFromNode(action, to, files)
		}
	}
}

// RecoverEtcd bootstraps etcd on this node from a snapshot. Call it on one node only, in a cluster where no etcd has data. If
// hasChecksum is set, Talos verifies the checksum at the snapshot's end. The error is fleet.Conflict if etcd has data.
func (n *Node) RecoverEtcd(ctx context.Context, snapshot io.Reader, hasChecksum bool) error {
	const action = "recover etcd"
	if _, err := n.c.EtcdRecover(ctx, snapshot); err != nil {
		return n.wrapError(action, err)
	}
	// Bootstrap immediately: the upload is only in the node's memory, or in a file that a reboot deletes.
	return n.wrapError(action, n.c.Bootstrap(ctx, &machine.BootstrapRequest{RecoverEtcd: true, RecoverSkipHashCheck: !hasChecksum}))
}

// RestartKubelet restarts the node's kubelet. Its pods keep running.
func (n *Node) RestartKubelet(ctx context.Context) error {
	_, err := n.c.ServiceRestart(ctx, "kubelet")
	return n.wrapError("restart the kubelet", err)
}
