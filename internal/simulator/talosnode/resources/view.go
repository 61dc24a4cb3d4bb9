package resources

import (
	"net/netip"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// View is everything that a node exposes about itself. A zero field means that the node does not have the fact yet, and its
// resources do not exist.
type View struct {
	Version  string   // v1.14.1
	Platform Platform // metal, hcloud
	BootID   string
	Cmdline  string // kernel command line
	Machine  *world.Machine
	UUID     string // set if META overrides it; "": the machine's

	Hostname   string
	Domainname string
	NodeID     string       // 32 bytes in base62; stored in STATE
	Type       machine.Type // TypeUnknown in maintenance
	Network    Network

	Stage       runtime.MachineStage
	Ready       bool
	Unmet       []UnmetCondition
	Maintenance bool // the maintenance API is serving
	TimeSynced  bool
	SecureBoot  bool
	BootedEntry string // the running UKI, such as Talos-v1.14.1.efi; "" if GRUB started the kernel

	// Running is the active config (ID v1alpha1) and Persistent is the config on disk. As on a real node, a new provider is a
	// new version, even with the same text.
	Running, Persistent config.Provider

	Services   []Service // only running services have a resource
	Extensions []extensions.Layer
	Volumes    []Volume                     // nil: META, STATE and EPHEMERAL as found on the disks
	Placements map[string]Placement         // of the config's volumes, by ID
	Encryption map[string]*EncryptionStatus // of the encrypted volumes, by ID
	Discovered []DiscoveredVolume           // nil: read from the machine's disks by DiscoverVolumes
	SystemDisk string                       // name of the disk Talos is installed on (nvme0n1), "" if none
	Meta       map[uint8]string

	// The remaining fields are empty in maintenance mode.
	ClusterID, ClusterName string
	Members                []Member // of the cluster, this node included
	KubeSpanPeers          []KubeSpanPeer
	Nodename               string
	NoKubeletSpec          bool        // Talos cannot decode the kubelet's configuration
	Node                   *NodeStatus // nil until the node is registered
	EtcdMember             uint64      // this node's member ID; 0 if it is not a member
	StaticPods             []StaticPod
	Credentials            Credentials // of the static pods

	InlineManifests  map[string][]map[string]any // objects by resource ID
	AppliedManifests []string

	bootFilesystemUUIDs map[string]string // see Store.bootFilesystemUUIDs
}

// Platform is the metadata of the platform that the node runs on.
type Platform struct {
	Name, Hostname, Region, Zone, InstanceType, InstanceID, ProviderID string
}

// Network is the node's network state.
type Network struct {
	Links       []Link
	Addresses   []Address
	Gateways    []Gateway // default routes
	Resolvers   []netip.Addr
	TimeServers []string
	// Readiness flags of NetworkStatus.
	AddressReady, ConnectivityReady, HostnameReady, EtcFilesReady bool
}

// Link is a network interface.
type Link struct {
	Name   string // enp1s0, eth0
	MAC    string
	MTU    uint32 // 0: 1500
	Driver string
	Kind   string // vlan, wireguard; "": physical
}

// Address is an address on a link.
type Address struct {
	Link   string
	Prefix netip.Prefix
}

// Gateway is a default route. An invalid Via means an on-link route.
type Gateway struct {
	Link string
	Via  netip.Addr
}

// UnmetCondition is a reason why the node is not ready.
type UnmetCondition struct{ Name, Reason string }

// Service is a running service.
type Service struct {
	ID                     string
	Healthy, HealthUnknown bool
	PID                    int32 // 0: unknown
}

// Volume is a row of talosctl get volumestatus.
type Volume struct {
	ID         string // META, STATE, EPHEMERAL, or a path
	Type       block.VolumeType
	Phase      block.VolumePhase
	Location   string // /dev/nvme0n1p5; "" for directories
	Disk       string // /dev/nvme0n1
	Filesystem block.FilesystemType
	Bytes      uint64
	Encryption *EncryptionStatus // nil: not encrypted
	Mount      string            // mount point; "" if not mounted
	Parent     string            // of directories
	Error      string
}

// Placement is a volume's location, or the reason why it has none. The zero value is a waiting volume.
type Placement struct {
	Phase block.VolumePhase
	Error string
	Disk  string // nvme0n1
	Label string // of the partition; "" for a whole disk
}

// EncryptionStatus describes how an encrypted volume was opened.
type EncryptionStatus struct {
	Slot          *int // of the key that opened it; nil if this Talos version does not report it
	KeyKinds      []string
	FailedSyncs   []string // errors of key slots that do not match the config
	LockedToState bool     // some keys depend on the salt in STATE
}

// DiscoveredVolume is a row of talosctl get discoveredvolumes: a disk or partition and its content.
type DiscoveredVolume struct {
	Name           string // nvme0n1p5
	Disk           string // nvme0n1, "" for a disk itself
	Bytes          uint64
	ContentType    string // gpt, xfs, vfat, luks, talosmeta; "" if unrecognized
	Label          string // of the filesystem
	PartitionLabel string
	PartitionIndex uint
	Offset         uint64
	UUID           string
	FilesystemUUID string // partitions only
}

// Member is a cluster member as seen by discovery.
type Member struct {
	NodeID          string
	Hostname        string
	Nodename        string
	Type            machine.Type
	OperatingSystem string // Talos (v1.14.1)
	Addresses       []netip.Addr
	Port            int // of the API server, control planes only
}

// KubeSpanPeer is another member with KubeSpan.
type KubeSpanPeer struct {
	Member
	Endpoint netip.AddrPort // invalid while the tunnel is down
}

// NodeStatus is the node's state in Kubernetes.
type NodeStatus struct {
	Ready, Unschedulable bool
	Labels, Annotations  map[string]string
	PodCIDRs             []netip.Prefix
}

// StaticPod is kube-apiserver, kube-controller-manager or kube-scheduler on a control plane.
type StaticPod struct {
	Name  string
	Image string
	// Running is set if the kubelet reports the pod (StaticPodStatuses), and Healthy if it is ready.
	Running, Healthy bool
	Since            time.Time
	WaitReason       string // such as "ImagePullBackOff: …"
	SecretsVersion   int    // version of its credentials
}

// Credentials are the static pods' client credentials.
type Credentials struct {
	Version                     int    // incremented when they are reissued
	ControllerManagerKubeconfig string // "" until issued
}
