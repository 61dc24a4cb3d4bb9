package host

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// absPath resolves a path from the root, as List and DiskUsage do.
func absPath(name string) string { return path.Clean("/" + name) }

// List sends a directory and its entries, down to the requested depth.
func (h *Host) List(r *machine.ListRequest, s grpc.ServerStreamingServer[machine.FileInfo]) error {
	t, root, depth := h.buildTree(), absPath(r.Root), 1
	if r.Recurse {
		depth = -1
		if r.RecursionDepth > 0 {
			depth = int(r.RecursionDepth)
		}
	}

	all, err := t.walk(root, depth)
	if err != nil {
		return status.Error(codes.Unknown, err.Error())
	}
	for _, f := range all {
		if len(r.Types) > 0 && !slices.Contains(r.Types, fileType(f)) {
			continue
		}
		err := s.Send(&machine.FileInfo{
			Name: f.Path, RelativeName: relativeName(root, f.Path, f.Dir), Size: f.size(), Mode: uint32(f.mode()),
			Modified: h.options.BootedAt.Unix(), IsDir: f.Dir, Link: f.Link,
		})
		if err != nil {
			return err
		}
	}

	return nil
}

func fileType(f File) machine.ListRequest_Type {
	switch {
	case f.Dir:
		return machine.ListRequest_DIRECTORY
	case f.Link != "":
		return machine.ListRequest_SYMLINK
	}
	return machine.ListRequest_REGULAR
}

// Read sends a regular file.
func (h *Host) Read(r *machine.ReadRequest, s grpc.ServerStreamingServer[common.Data]) error {
	f, err := h.buildTree().stat(r.Path)
	if err != nil {
		return status.Error(codes.NotFound, err.Error())
	}
	if f.Dir {
		return status.Error(codes.Unknown, "path must be a regular file")
	}
	chunk, reader := make([]byte, chunkSize), f.open()
	for {
		n, err := io.ReadFull(reader, chunk)
		if n > 0 {
			if err := s.Send(&common.Data{Bytes: slices.Clone(chunk[:n])}); err != nil {
				return err
			}
		}
		if err != nil {
			return nil // only EOF, since the file is in memory
		}
	}
}

// open returns a reader for the contents, padded with zeroes to the file's size.
func (f File) open() io.Reader {
	if f.Generate != nil {
		f.Contents = f.Generate()
	}
	return io.MultiReader(strings.NewReader(string(f.Contents)), io.LimitReader(zeroReader{}, f.size()-int64(len(f.Contents))))
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// Copy sends a file or directory as tar.gz, in the chunks that the compressor writes. A missing path is reported as an error
// inside a response.
func (h *Host) Copy(r *machine.CopyRequest, s grpc.ServerStreamingServer[common.Data]) error {
	t := h.buildTree()
	root := path.Clean(r.RootPath)
	all, err := t.walk(root, -1)
	if err != nil {
		return s.Send(&common.Data{Metadata: &common.Metadata{Error: err.Error()}})
	}
	zip := gzip.NewWriter(streamWriter{s})
	archive := tar.NewWriter(zip)
	for _, f := range all {
		if err := h.writeTarEntry(archive, root, f); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return zip.Close()
}

func (h *Host) writeTarEntry(archive *tar.Writer, root string, f File) error {
	head := &tar.Header{
		Name: relativeName(root, f.Path, f.Dir), Typeflag: tar.TypeReg, Mode: int64(f.mode() & fs.ModePerm),
		Size: f.size(), ModTime: h.options.BootedAt, Linkname: f.Link,
	}
	switch {
	case f.Dir:
		head.Typeflag, head.Size = tar.TypeDir, 0
	case f.Link != "":
		head.Typeflag, head.Size = tar.TypeSymlink, 0
	}
	if err := archive.WriteHeader(head); err != nil {
		return err
	}
	if head.Typeflag != tar.TypeReg {
		return nil
	}
	_, err := io.Copy(archive, f.open())
	return err
}

// streamWriter is an io.Writer for a gRPC stream.
type streamWriter struct {
	stream grpc.ServerStreamingServer[common.Data]
}

func (s streamWriter) Write(p []byte) (int, error) {
	if err := s.stream.Send(&common.Data{Bytes: slices.Clone(p)}); err != nil {
		return 0, err
	}
	return len(p), nil
}

// DiskUsage sends the sizes of directories, deepest first, and with All also of files. If the first path is missing, it reports
// an error inside a response; later missing paths are skipped.
func (h *Host) DiskUsage(r *machine.DiskUsageRequest, s grpc.ServerStreamingServer[machine.DiskUsageInfo]) error {
	t := h.buildTree()
	for i, name := range r.Paths {
		root := absPath(name)
		all, err := t.walk(root, -1)
		if err != nil {
			if i > 0 {
				continue
			}
			return s.Send(&machine.DiskUsageInfo{Name: root, RelativeName: root, Error: err.Error()})
		}
		for _, info := range sumDiskUsage(all, root, r) {
			if err := s.Send(info); err != nil {
				return err
			}
		}
	}
	return nil
}

// sumDiskUsage returns the sizes that r selects from files in walk order. Every directory comes after its entries.
func sumDiskUsage(all []File, root string, r *machine.DiskUsageRequest) []*machine.DiskUsageInfo {
	sums := map[string]int64{}
	var out []*machine.DiskUsageInfo
	for _, f := range slices.Backward(all) {
		sums[f.Path] += f.size()
		size := sums[f.Path]
		if f.Path != root {
			sums[path.Dir(f.Path)] += size
		}
		depth := int32(pathDepth(f.Path) - pathDepth(root))
		switch {
		case !f.Dir && !r.All,
			r.RecursionDepth > 0 && depth >= r.RecursionDepth,
			r.Threshold > 0 && size < r.Threshold,
			r.Threshold < 0 && size > -r.Threshold:
			continue
		}
		out = append(out, &machine.DiskUsageInfo{Name: f.Path, RelativeName: relativeName(root, f.Path, f.Dir), Size: size})
	}
	return out
}

// Mounts lists the mounts. Disk size checks use /var.
func (h *Host) Mounts(context.Context, *emptypb.Empty) (*machine.MountsResponse, error) {
	ram := uint64(h.options.Machine.MemoryBytes) / 2
	all := []*machine.MountStat{
		{Filesystem: "/dev/loop0", Size: 80 << 20, MountedOn: "/"},
		{Filesystem: "devtmpfs", Size: ram, Available: ram, MountedOn: "/dev"},
		{Filesystem: "tmpfs", Size: ram, Available: ram - ram>>10, MountedOn: "/run"},
		{Filesystem: "tmpfs", Size: ram, Available: ram - ram>>10, MountedOn: "/system"},
		{Filesystem: "tmpfs", Size: ram, Available: ram, MountedOn: "/tmp"},
		{Filesystem: "proc", MountedOn: "/proc"},
		{Filesystem: "sysfs", MountedOn: "/sys"},
	}
	if d := h.options.Machine.Disk(callOrZero(h.options.SystemDisk)); d != nil && !callOrZero(h.options.Maintenance) {
		size := uint64(d.SizeBytes) - min(uint64(d.SizeBytes), 3<<30) // minus the small partitions
		used := h.dataBytes(size)
		// Recorded: a mount that another one covers reports the figures of the upper one. So do the overlays.
		all = append(all, &machine.MountStat{Filesystem: "tmpfs", Size: size, Available: size - used, MountedOn: "/var"})
		for _, mountPoint := range []string{"/var", "/etc/cni", "/etc/kubernetes", "/usr/libexec/kubernetes", "/opt"} {
			all = append(all, &machine.MountStat{Filesystem: "/dev/" + partitionName(d.Name, 6), Size: size, Available: size - used, MountedOn: mountPoint})
		}
		all = append(all, &machine.MountStat{Filesystem: "/dev/" + partitionName(d.Name, 5), Size: 96 << 20, Available: 90 << 20, MountedOn: "/system/state"})
		all = append(all, &machine.MountStat{
			Filesystem: "overlay", Size: size, Available: size - used,
			MountedOn: "/run/containerd/io.containerd.runtime.v2.task/system/kubelet/rootfs",
		})
	}
	return &machine.MountsResponse{Messages: []*machine.Mounts{{Stats: all}}}, nil
}

// dataBytes returns the used space of a data partition.
func (h *Host) dataBytes(size uint64) uint64 {
	faults := h.options.Machine.CurrentFaults()
	used := size/16 + uint64(h.Load.Read().ImageBytes)
	if faults.DiskUsedPercent > 0 {
		used = size / 100 * uint64(faults.DiskUsedPercent)
	}
	return min(size, used)
}
