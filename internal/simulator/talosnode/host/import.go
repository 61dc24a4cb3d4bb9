package host

import (
	"errors"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
)

type importStream = grpc.ClientStreamingServer[machine.ImageServiceImportRequest, machine.ImageServiceImportResponse]

// Import stores the named images of an OCI archive and returns the first name (talos internal/app/images/images.go).
func (i imageService) Import(s importStream) error {
	if err := i.checkSupported(); err != nil {
		return err
	}
	first, err := s.Recv()
	if err != nil {
		return err
	}
	if first.GetContainerd() == nil {
		return status.Error(codes.InvalidArgument, "containerd instance is required")
	}
	if err := checkNamespace(first.GetContainerd()); err != nil {
		return err
	}

	named, blobs, err := installerimage.ReadArchive(&chunkReader{stream: s})
	if err != nil {
		return status.Errorf(codes.Internal, "failed to import image: %v", err)
	}
	if len(named) == 0 {
		return status.Error(codes.InvalidArgument, "no images imported from archive")
	}
	for _, d := range named {
		name := installerimage.NameOf(d)
		content, err := installerimage.Unpack(d, blobs.Fetch, i.host.options.Machine.Arch)
		if err != nil {
			return status.Errorf(codes.Internal, "failed to unpack image %s: %v", name, err)
		}
		i.host.images.put(namespaceKeyOf(first.GetContainerd()), storedImage{name: name, createdAt: time.Now(), content: content, imported: true})
	}
	return s.SendAndClose(&machine.ImageServiceImportResponse{Name: installerimage.NameOf(named[0])})
}

// put stores an image in place of any other with its name.
func (s *imageStore) put(ns namespaceKey, image storedImage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(s.byNamespace[ns], func(m storedImage) bool { return m.name == image.name })
	s.byNamespace[ns] = append(others, image)
}

// chunkReader reads the chunks of an import as one stream.
type chunkReader struct {
	stream importStream
	unread []byte
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 {
		m, err := r.stream.Recv()
		if err != nil {
			return 0, err
		}
		if m.GetImageChunk() == nil {
			return 0, errors.New("no image chunk")
		}
		r.unread = m.GetImageChunk().GetBytes()
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
