package operationtest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// etcdDatabase returns a database written by a real etcd. Every member serves it as its data.
var etcdDatabase = sync.OnceValues(func() ([]byte, error) {
	packed, err := os.Open("../snapshot/testdata/etcd-3.4.db.gz") // relative to a subpackage of operation
	if err != nil {
		return nil, err
	}
	defer packed.Close()
	unpacked, err := gzip.NewReader(packed)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(unpacked)
})

// EtcdSnapshot needs a running member, but no quorum.
func (svc *machineService) EtcdSnapshot(_ *machine.EtcdSnapshotRequest, out grpc.ServerStreamingServer[common.Data]) error {
	if err := svc.requireEtcd(out.Context()); err != nil {
		return err
	}
	data, err := etcdDatabase()
	if err != nil {
		return err
	}
	return out.Send(&common.Data{Bytes: data})
}

// Copy returns the database file of a stopped member as an archive. The file has no checksum.
func (svc *machineService) Copy(_ *machine.CopyRequest, out grpc.ServerStreamingServer[common.Data]) error {
	data, err := etcdDatabase()
	if err != nil {
		return err
	}
	data = data[:len(data)/512*512]
	svc.n.c.Mu.Lock()
	if svc.n.EtcdDamaged {
		data = make([]byte, len(data))
	}
	svc.n.c.Mu.Unlock()

	var packed bytes.Buffer
	gz := gzip.NewWriter(&packed)
	files := tar.NewWriter(gz)
	_ = files.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "db", Size: int64(len(data)), Mode: 0o600})
	_, _ = files.Write(data)
	_ = files.Close()
	_ = gz.Close()
	return out.Send(&common.Data{Bytes: packed.Bytes()})
}

// EtcdRecover receives a snapshot, which is lost at the next boot.
func (svc *machineService) EtcdRecover(in grpc.ClientStreamingServer[common.Data, machine.EtcdRecoverResponse]) error {
	size := 0
	for {
		part, err := in.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		size += len(part.GetBytes())
	}
	svc.n.c.Mu.Lock()
	svc.n.snapshotSize = size
	svc.n.c.Mu.Unlock()
	return in.SendAndClose(&machine.EtcdRecoverResponse{Messages: []*machine.EtcdRecover{{}}})
}

// Bootstrap starts etcd from the uploaded snapshot. It records a violation if another etcd still exists.
func (svc *machineService) Bootstrap(_ context.Context, in *machine.BootstrapRequest) (*machine.BootstrapResponse, error) {
	n, c := svc.n, svc.n.c
	c.Mu.Lock()
	defer c.Mu.Unlock()
	switch {
	case n.Voting || !n.EtcdEmpty:
		return nil, status.Error(codes.AlreadyExists, "etcd data directory is not empty")
	case !in.GetRecoverEtcd() || n.snapshotSize == 0:
		return nil, status.Error(codes.FailedPrecondition, "no snapshot was uploaded")
	}
	for _, o := range c.Nodes {
		if o.Member && !o.EtcdEmpty && o.Machine.IsOn() {
			c.Violations = append(c.Violations, "a second etcd begins on "+n.Name+" while "+o.Name+" has the data of another one")
		}
		o.Member = false
	}
	c.joinCount++
	n.MemberID, n.Member, n.EtcdEmpty, n.snapshotSize = 100+c.joinCount, true, false, 0
	return &machine.BootstrapResponse{Messages: []*machine.Bootstrap{{}}}, nil
}

func (svc *machineService) ServiceRestart(context.Context, *machine.ServiceRestartRequest) (*machine.ServiceRestartResponse, error) {
	return &machine.ServiceRestartResponse{Messages: []*machine.ServiceRestart{{}}}, nil
}
