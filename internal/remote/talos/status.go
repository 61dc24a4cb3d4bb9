package talos

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Version is the Talos version and platform of a node.
type Version struct {
	Tag      string // v1.14.1
	Arch     string // amd64; "" in maintenance mode before Talos 1.13
	Platform string // metal; empty when Arch is
}

// Version queries the node's Talos version. In maintenance mode, Talos before 1.13 lacks the call, but has a resource since
// 1.10; before that, Tag is "". Source: talos internal/app/maintenance/server.go.
func (n *Node) Version(ctx context.Context) (Version, error) {
	resp, err := n.c.Version(ctx)
	if status.Code(findStatusError(err)) == codes.Unimplemented {
		return n.versionFromResource(ctx)
	}
	if err != nil {
		return Version{}, n.wrapError("version", err)
	}
	for _, m := range resp.GetMessages() {
		return Version{m.GetVersion().GetTag(), m.GetVersion().GetArch(), m.GetPlatform().GetName()}, nil
	}
	return Version{}, n.wrapError("version", fmt.Errorf("the response is empty"))
}

func (n *Node) versionFromResource(ctx context.Context) (Version, error) {
	v, err := safe.StateGet[*runtime.Version](ctx, n.c.COSI, runtime.NewVersion().Metadata())
	switch {
	case err == nil:
		return Version{Tag: v.TypedSpec().Version}, nil
	case status.Code(findStatusError(err)) == codes.PermissionDenied: // this version does not know the type
		return Version{}, nil
	}
	return Version{}, n.wrapError("version", err)
}

// Service is the state of a Talos service.
type Service struct {
	ID          string
	State       string // Running, Preparing, …
	HealthKnown bool
	Healthy     bool
	Message     string // of the last event
	HasData     bool   // its data directory is not empty; set only by EtcdService
}

// IsCrashLooping reports whether the service keeps exiting. Talos restarts it forever.
func (s Service) IsCrashLooping() bool {
	return s.State == "Waiting" && strings.Contains(s.Message, "going to restart")
}

// IsDown reports whether the service is neither running nor starting.
func (s Service) IsDown() bool {
	return s.IsCrashLooping() || s.State == "Failed" || s.State == "Finished" || s.State == "Skipped"
}

func (n *Node) Services(ctx context.Context) ([]Service, error) {
	resp, err := n.c.ServiceList(ctx)
	if err != nil {
		return nil, n.wrapError("services", err)
	}
	var out []Service
	for _, m := range resp.GetMessages() {
		for _, s := range m.GetServices() {
			out = append(out, convertService(s))
		}
	}
	return out, nil
}

func convertService(s *machine.ServiceInfo) Service {
	out := Service{ID: s.GetId(), State: s.GetState(), HealthKnown: !s.GetHealth().GetUnknown(), Healthy: s.GetHealth().GetHealthy()}
	if events := s.GetEvents().GetEvents(); len(events) > 0 {
		out.Message = events[len(events)-1].GetMsg()
	}
	return out
}

// Identity holds the values that distinguish one machine from another.
type Identity struct {
	UUID     string // SMBIOS, lower case; with Talos' META override if there is one
	Serial   string // SMBIOS; a Cloud server's ID
	Hostname string
	MACs     []string // of physical links, lower case
}

// Identity reads the UUID, hostname and MAC addresses. It also works in maintenance mode.
func (n *Node) Identity(ctx context.Context) (Identity, error) {
	var out Identity
	info, err := safe.StateGet[*hardware.SystemInformation](ctx, n.c.COSI, resource.NewMetadata(hardware.NamespaceName, hardware.SystemInformationType, hardware.SystemInformationID, resource.VersionUndefined))
	if err != nil {
		return out, n.wrapError("system information", err)
	}
	out.UUID, out.Serial = strings.ToLower(info.TypedSpec().UUID), info.TypedSpec().SerialNumber
	links, err := safe.StateListAll[*network.LinkStatus](ctx, n.c.COSI)
	if err != nil {
		return out, n.wrapError("links", err)
	}
	for l := range links.All() {
		if l.TypedSpec().Physical() {
			out.MACs = append(out.MACs, strings.ToLower(l.TypedSpec().HardwareAddr.String()))
		}
	}
	if name, err := safe.StateGet[*network.HostnameStatus](ctx, n.c.COSI, resource.NewMetadata(network.NamespaceName, network.HostnameStatusType, network.HostnameID, resource.VersionUndefined)); err == nil {
		out.Hostname = name.TypedSpec().Hostname
	}
	return out, nil
}

// BootID returns the kernel's boot ID, which changes with every boot. It needs the admin role.
func (n *Node) BootID(ctx context.Context) (string, error) {
	file, err := n.c.Read(ctx, "/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", n.wrapError("boot id", err)
	}
	defer file.Close()
	text, err := io.ReadAll(file)
	if err == nil && len(text) == 0 {
		err = io.ErrUnexpectedEOF
	}
	return strings.TrimSpace(string(text)), n.wrapError("boot id", err)
}

// APIServerReady reports whether the control plane's kubelet considers its API server ready.
func (n *Node) APIServerReady(ctx context.Context) (bool, error) {
	pods, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, n.c.COSI)
	if err != nil {
		return false, n.wrapError("static pods", err)
	}
	for p := range pods.All() {
		if !strings.HasPrefix(p.Metadata().ID(), "kube-system/kube-apiserver-") {
			continue
		}
		if isPodReady(p.TypedSpec().PodStatus) {
			return true, nil
		}
	}
	return false, nil
}

// Reboot makes the node stop its pods and restart. It returns before anything has stopped.
func (n *Node) Reboot(ctx context.Context) error {
	return n.wrapError("restart", n.c.Reboot(ctx, client.WithRebootMode(machine.RebootRequest_DEFAULT)))
}

// Shutdown powers the node off. It skips Talos' own drain, so the caller must drain first.
func (n *Node) Shutdown(ctx context.Context) error {
	return n.wrapError("shut down", n.c.Shutdown(ctx, client.WithShutdownForce(true)))
}

// MachineConfig returns the active machine config, including secrets, and not a staged one. It needs the admin role.
func (n *Node) MachineConfig(ctx context.Context) ([]byte, error) {
	running, err := n.getConfig(ctx, config.ActiveID)
	if err != nil {
		return nil, n.wrapError("machine config", err)
	}
	text, err := running.Bytes()
	if err != nil {
		return nil, n.wrapError("machine config", err)
	}
	return text, nil
}

// Diagnostics lists the problems that a node reports about itself: its stage, unmet conditions and Talos' diagnostics.
func (n *Node) Diagnostics(ctx context.Context) ([]string, error) {
	status, err := safe.StateGetByID[*runtime.MachineStatus](ctx, n.c.COSI, runtime.MachineStatusID)
	if err != nil {
		return nil, n.wrapError("machine status", err)
	}
	var all []string
	spec := status.TypedSpec()
	if spec.Stage != runtime.MachineStageRunning {
		all = append(all, "it is "+spec.Stage.String())
	}
	for _, c := range spec.Status.UnmetConditions {
		all = append(all, c.Name+": "+c.Reason)
	}
	diagnostics, err := safe.StateListAll[*runtime.Diagnostic](ctx, n.c.COSI)
	if err != nil {
		return all, n.wrapError("diagnostics", err)
	}
	for d := range diagnostics.All() {
		all = append(all, d.TypedSpec().Message)
	}
	return all, nil
}

// MachineConfigs returns the active machine config and the config on disk, including secrets. They differ while a config is
// staged or being tried.
func (n *Node) MachineConfigs(ctx context.Context) (running, persistent []byte, err error) {
	if running, err = n.MachineConfig(ctx); err != nil {
		return nil, nil, err
	}
	stored, err := n.getConfig(ctx, config.PersistentID)
	if state.IsNotFoundError(err) {
		persistent, err = n.readConfigOnDisk(ctx, running)
		return running, persistent, err
	}
	if err != nil {
		return nil, nil, n.wrapError("machine config", err)
	}
	if persistent, err = stored.Bytes(); err != nil {
		return nil, nil, n.wrapError("machine config", err)
	}
	return running, persistent, nil
}

// EnsurePersistentConfig makes the node expose the config on its disk, by reapplying the active config if necessary. A node has
// no "persistent" resource until a config is applied after boot (AcquireController in Talos). Without it, a config that is being
// tried cannot be told from the stored one.
func (n *Node) EnsurePersistentConfig(ctx context.Context) error {
	_, err := n.getConfig(ctx, config.PersistentID)
	if err == nil {
		return nil
	}
	if !state.IsNotFoundError(err) {
		return n.wrapError("machine config", err)
	}
	running, err := n.MachineConfig(ctx)
	if err != nil {
		return err
	}
	return n.ApplyConfig(ctx, running, ApplyNow)
}

// IsUnknownCA reports whether a call failed because the peer belongs to another cluster's CA. gRPC passes this reason only as text.
func IsUnknownCA(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "certificate signed by unknown authority") || strings.Contains(err.Error(), "tls: unknown certificate authority"))
}

// LacksCertificate reports whether a call failed because the node runs, but has no certificate for its API. A worker gets
// it from a control plane.
func LacksCertificate(err error) bool {
	return err != nil && strings.Contains(err.Error(), "remote error: tls: internal error")
}

// Bootstrap starts the etcd of a new cluster on this node. Call it exactly once in a cluster's life: Talos also accepts it on a
// second control plane that has not joined yet, which splits etcd. The error is fleet.Conflict if etcd already has data.
func (n *Node) Bootstrap(ctx context.Context) error {
	return n.wrapError("bootstrap", n.c.Bootstrap(ctx, &machine.BootstrapRequest{}))
}
