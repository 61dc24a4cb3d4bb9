package operationtest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// imageService pulls any image successfully, and keeps the installers that it is sent.
type imageService struct {
	machine.UnimplementedImageServiceServer
	n *SmallNode
}

func (svc imageService) Pull(in *machine.ImageServicePullRequest, out grpc.ServerStreamingServer[machine.ImageServicePullResponse]) error {
	svc.n.c.World.Sleep(out.Context(), svc.n.c.PullTime)
	return out.Send(&machine.ImageServicePullResponse{Response: &machine.ImageServicePullResponse_Name{Name: in.GetImageRef()}})
}

func (svc imageService) Import(stream grpc.ClientStreamingServer[machine.ImageServiceImportRequest, machine.ImageServiceImportResponse]) error {
	var archive bytes.Buffer
	for {
		in, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		archive.Write(in.GetImageChunk().GetBytes())
	}
	named, blobs, err := installerimage.ReadArchive(&archive)
	if err != nil {
		return err
	}
	image, err := installerimage.Unpack(named[0], blobs.Fetch, svc.n.Machine.Arch)
	if err != nil {
		return err
	}

	name := installerimage.NameOf(named[0])
	svc.n.c.Mu.Lock()
	svc.n.imported = map[string]world.ImageSpec{name: image.System}
	svc.n.c.Mu.Unlock()
	return stream.SendAndClose(&machine.ImageServiceImportResponse{Name: name})
}

func (svc imageService) List(_ *machine.ImageServiceListRequest, out grpc.ServerStreamingServer[machine.ImageServiceListResponse]) error {
	svc.n.c.Mu.Lock()
	names := slices.Sorted(maps.Keys(svc.n.imported))
	svc.n.c.Mu.Unlock()
	for _, name := range names {
		if err := out.Send(&machine.ImageServiceListResponse{Name: name}); err != nil {
			return err
		}
	}
	return nil
}

// Memory reports enough memory for any installer.
func (svc *machineService) Memory(context.Context, *emptypb.Empty) (*machine.MemoryResponse, error) {
	const kibibytes = 8 << 20
	return &machine.MemoryResponse{Messages: []*machine.Memory{{Meminfo: &machine.MemInfo{Memtotal: kibibytes}}}}, nil
}
