package talos

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// importChunkSize is far below gRPC's limit of 4 MB for a message.
const importChunkSize = 256 << 10

// ImportInstaller streams an image archive into the containerd that runs installers. It needs Talos 1.13 or later. The node keeps
// the image in memory, until it reboots or has not used it for an hour. Source: talos internal/app/images/images.go.
func (n *Node) ImportInstaller(ctx context.Context, writeArchive func(io.Writer) error) error {
	const action = "send the installer"
	ctx, cancel := context.WithCancel(ctx) // aborts the stream, so that the node cannot take a part for the whole
	defer cancel()
	stream, err := n.c.ImageClient.Import(ctx)
	if err != nil {
		return n.wrapError(action, err)
	}

	chunks := &importWriter{stream: stream}
	chunks.err = stream.Send(&machine.ImageServiceImportRequest{Request: &machine.ImageServiceImportRequest_Containerd{Containerd: systemContainerd}})
	w := bufio.NewWriterSize(chunks, importChunkSize)
	if err = writeArchive(w); err == nil {
		err = w.Flush()
	}
	switch {
	case errors.Is(chunks.err, io.EOF): // the node has ended the call, and its reply says why
	case chunks.err != nil:
		return n.wrapError(action, chunks.err)
	case err != nil:
		return err
	}
	_, err = stream.CloseAndRecv()
	return n.wrapError(action, err)
}

// importWriter sends what is written to it as the chunks of an import.
type importWriter struct {
	stream machine.ImageService_ImportClient
	err    error // of the first failed send
}

func (w *importWriter) Write(p []byte) (n int, err error) {
	for chunk := range slices.Chunk(p, importChunkSize) {
		if w.err == nil {
			w.err = w.stream.Send(&machine.ImageServiceImportRequest{Request: &machine.ImageServiceImportRequest_ImageChunk{ImageChunk: &common.Data{Bytes: chunk}}})
		}
		if w.err != nil {
			return n, w.err
		}
		n += len(chunk)
	}
	return n, nil
}

// HasInstaller reports whether the containerd that runs installers has an image of this name.
func (n *Node) HasInstaller(ctx context.Context, name string) (bool, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := n.c.ImageClient.List(ctx, &machine.ImageServiceListRequest{Containerd: systemContainerd})
	found := false
	if err == nil {
		found, err = findImage(stream.Recv, name)
	}
	if status.Code(findStatusError(err)) == codes.Unimplemented { // before 1.13
		//lint:ignore SA1019 they have no other
		legacy, err := n.c.ImageList(ctx, systemContainerd.GetNamespace())
		if err == nil {
			found, err = findImage(legacy.Recv, name)
		}
		return found, n.wrapError("list the images", err)
	}
	return found, n.wrapError("list the images", err)
}

func findImage[T interface{ GetName() string }](next func() (T, error), name string) (bool, error) {
	for {
		switch image, err := next(); {
		case errors.Is(err, io.EOF):
			return false, nil
		case err != nil:
			return false, err
		case image.GetName() == name:
			return true, nil
		}
	}
}

// MemoryBytes returns the size of the node's usable memory.
func (n *Node) MemoryBytes(ctx context.Context) (int64, error) {
	var details client.NodeInside
	if err := n.readMemoryDetails(ctx, &details); err != nil || details.Memory == nil {
		return 0, err
	}
	return int64(details.Memory.Total), nil
}

// BootPartition returns the label and size of the partition that holds the node's kernels. The label is "" if the node does not
// report its partitions, as before Talos 1.8. bootedWithUKI decides on a disk that has both boot loaders.
func (n *Node) BootPartition(ctx context.Context, bootedWithUKI bool) (fleet.Partition, error) {
	disks, err := n.VolumeDisks(ctx)
	for _, d := range disks {
		byLabel := map[string]fleet.Partition{}
		for _, p := range d.Partitions {
			byLabel[p.Label] = p
		}
		if _, isSystemDisk := byLabel[constants.MetaPartitionLabel]; !isSystemDisk {
			continue
		}
		if boot, ok := byLabel[constants.BootPartitionLabel]; ok && !bootedWithUKI {
			return boot, nil
		}
		return byLabel[constants.EFIPartitionLabel], nil
	}
	return fleet.Partition{}, err
}
