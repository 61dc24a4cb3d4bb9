// Package host implements a simulated Talos node's queries about its machine: files, logs, kernel messages, processes, memory,
// disks, clock and images. It is read-only, except for images and wiping unused disks. Methods that change a node (sequences,
// services, etcd, configuration) belong to the node, which embeds a Host.
//
// Figures that nothing depends on (interrupt counters) are invented but stable. Values that identify the machine
// (memory, cores, disks, links, boot time) come from its world.Machine, and their usage from a world.Load.
package host

import (
	"context"
	"net/netip"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/inspect"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/api/storage"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/simulator/installerimage"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Options describes the node to a Host. Its functions are called for every request; a nil function gives the zero value.
type Options struct {
	Machine      *world.Machine
	Version      string // v1.14.1
	Platform     string // metal, hcloud
	Kernel       string // default: 6.18.44-talos
	Cmdline      string
	BootedAt     time.Time
	BootID       string // changes with each boot; talosctl detects reboots by it
	Hostname     func() string
	Addresses    func() []netip.Prefix
	Links        func() []string       // names, without lo
	SystemDisk   func() string         // install disk; "" if not installed
	ControlPlane func() bool           // true for a configured control plane
	Maintenance  func() bool           // responses differ slightly: no features, no images
	Files        func() []File         // additional files; they override the standard ones
	Services     func() []Process      // running services with a process
	Pods         func() []Pod          // running pods, static ones included
	ImageExists  func(ref string) bool // nil: all exist except the tags nosuch and v9.9.9
	// DownloadImage pulls an image from its registry. It returns nil for an image that is known by its name alone.
	DownloadImage  func(ctx context.Context, ref string) (*installerimage.Image, error)
	UnusedImageTTL time.Duration // until Talos deletes an unused image; 0: never
	TimeServers    func() []string
	Logs           *Logs
	Dmesg          *Dmesg
}

// File is a file in the node's file system. Parent directories are implicit.
type File struct {
	Path     string `json:"Path"`
	Mode     uint32 `json:"Mode"` // permission bits; 0: 0644
	Contents []byte `json:"Contents"`
	Link     string `json:"Link"` // target of a symbolic link
	Size     int64  `json:"Size"` // the contents are padded with zeroes to this size; 0: len(Contents)
	Dir      bool   `json:"Dir"`  // an empty directory
	// Generate produces the contents when the file is read.
	Generate func() []byte `json:"Make"`
}

// Process is a running service.
type Process struct {
	Service   string `json:"Service"` // apid
	PID       int32  `json:"PID"`
	Command   string `json:"Command"` // containerd
	Args      string `json:"Args"`
	Container bool   `json:"Container"` // runs in a container of namespace system
	Image     string `json:"Image"`     // for etcd and the kubelet, which run in the pods' containerd
}

// Pod is a pod in the containerd namespace k8s.io.
type Pod struct {
	Namespace  string      `json:"Namespace"`
	Name       string      `json:"Name"`
	UID        string      `json:"UID"`
	Containers []Container `json:"Containers"`
}

// Container is a container of a pod. ID has 64 hex digits; an empty ID is derived from the names.
type Container struct {
	Name   string `json:"Name"`
	Image  string `json:"Image"`
	ID     string `json:"ID"`
	PID    int32  `json:"PID"`
	Exited bool   `json:"Exited"`
}

// Host implements the read-only methods of machine.MachineServiceServer. The others return Unimplemented unless the embedding
// node overrides them.
type Host struct {
	machine.UnimplementedMachineServiceServer
	Load    *world.Load
	options Options
	images  *imageStore
}

func New(o Options) *Host {
	if o.Kernel == "" {
		o.Kernel = "6.18.44-talos"
	}
	if o.Logs == nil {
		o.Logs = NewLogs()
	}
	if o.Dmesg == nil {
		o.Dmesg = NewDmesg()
	}
	h := &Host{Load: world.NewLoad(o.Machine, o.BootedAt), options: o}
	h.images = newImageStore(h)
	return h
}

// Register registers StorageService, TimeService, InspectService, ImageService and DebugService. The node registers MachineService.
func (h *Host) Register(r grpc.ServiceRegistrar) {
	storage.RegisterStorageServiceServer(r, storageService{host: h})
	timeapi.RegisterTimeServiceServer(r, timeService{host: h})
	inspect.RegisterInspectServiceServer(r, inspectService{})
	machine.RegisterImageServiceServer(r, imageService{host: h})
	machine.RegisterDebugServiceServer(r, debugService{})
}

// Version returns the Talos version. Maintenance mode reports no features, because it has no certificate-based roles.
func (h *Host) Version(context.Context, *emptypb.Empty) (*machine.VersionResponse, error) {
	mode := "cloud"
	if h.options.Platform == "metal" || h.options.Platform == "container" {
		mode = h.options.Platform
	}
	v := &machine.Version{
		Version:  &machine.VersionInfo{Tag: h.options.Version, Sha: "undefined", GoVersion: "go1.26.8", Os: "linux", Arch: h.options.Machine.Arch},
		Platform: &machine.PlatformInfo{Name: h.options.Platform, Mode: mode},
	}
	if !callOrZero(h.options.Maintenance) {
		v.Features = &machine.FeaturesInfo{Rbac: true}
	}
	return &machine.VersionResponse{Messages: []*machine.Version{v}}, nil
}

func (h *Host) Hostname(context.Context, *emptypb.Empty) (*machine.HostnameResponse, error) {
	return &machine.HostnameResponse{Messages: []*machine.Hostname{{Hostname: callOrZero(h.options.Hostname)}}}, nil
}

func callOrZero[T any](f func() T) T {
	if f == nil {
		var none T
		return none
	}
	return f()
}
