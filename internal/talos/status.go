package talos

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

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

// Version of a node.
type Version struct {
	Tag      string // v1.14.1
	Arch     string // amd64; "" of a Talos before 1.13 in maintenance mode
	Platform string // metal; likewise
}

// Version asks the node what it runs. In maintenance mode, a Talos before 1.13 has no such call, but the resource, since
// 1.10; before that it tells nobody, and Tag is "". Source: talos internal/app/maintenance/server.go.
func (n *Node) Version(ctx context.Context) (Version, error) {
	resp, err := n.c.Version(ctx)
	if status.Code(unwrap(err)) == codes.Unimplemented {
		return n.versionResource(ctx)
	}
	if err != nil {
		return Version{}, n.fail("version", err)
	}
	for _, m := range resp.GetMessages() {
		return Version{m.GetVersion().GetTag(), m.GetVersion().GetArch(), m.GetPlatform().GetName()}, nil
	}
	return Version{}, n.fail("version", fmt.Errorf("the answer is empty"))
}

func (n *Node) versionResource(ctx context.Context) (Version, error) {
	v, err := safe.StateGet[*runtime.Version](ctx, n.c.COSI, runtime.NewVersion().Metadata())
	switch {
	case err == nil:
		return Version{Tag: v.TypedSpec().Version}, nil
	case status.Code(unwrap(err)) == codes.PermissionDenied: // a type that it does not know
		return Version{}, nil
	}
	return Version{}, n.fail("version", err)
}

// Service of a node.
type Service struct {
	ID      string
	State   string // Running, Preparing, …
	Known   bool   // whether its health is known
	Healthy bool
	Message string // the last event's
	Data    bool   // whether its folder has data; of etcd, by EtcdState alone
}

// Crashes says that a service ends by itself, again and again: Talos starts it anew for ever.
func (s Service) Crashes() bool {
	return s.State == "Waiting" && strings.Contains(s.Message, "going to restart")
}

// Down says that a service does not run, and is not about to.
func (s Service) Down() bool {
	return s.Crashes() || s.State == "Failed" || s.State == "Finished" || s.State == "Skipped"
}

// Services lists what the node runs.
func (n *Node) Services(ctx context.Context) ([]Service, error) {
	resp, err := n.c.ServiceList(ctx)
	if err != nil {
		return nil, n.fail("services", err)
	}
	var out []Service
	for _, m := range resp.GetMessages() {
		for _, s := range m.GetServices() {
			out = append(out, serviceOf(s))
		}
	}
	return out, nil
}

func serviceOf(s *machine.ServiceInfo) Service {
	out := Service{ID: s.GetId(), State: s.GetState(), Known: !s.GetHealth().GetUnknown(), Healthy: s.GetHealth().GetHealthy()}
	if events := s.GetEvents().GetEvents(); len(events) > 0 {
		out.Message = events[len(events)-1].GetMsg()
	}
	return out
}

// Identity is what tells machines apart.
type Identity struct {
	UUID     string // SMBIOS, lower case; with Talos' META override if there is one
	Serial   string // SMBIOS; of a Cloud server its id
	Hostname string
	MACs     []string // of physical links, lower case
}

// Identity reads UUID, hostname and MAC addresses; the API gives them in maintenance mode too.
func (n *Node) Identity(ctx context.Context) (Identity, error) {
	var out Identity
	info, err := safe.StateGet[*hardware.SystemInformation](ctx, n.c.COSI, resource.NewMetadata(hardware.NamespaceName, hardware.SystemInformationType, hardware.SystemInformationID, resource.VersionUndefined))
	if err != nil {
		return out, n.fail("system information", err)
	}
	out.UUID, out.Serial = strings.ToLower(info.TypedSpec().UUID), info.TypedSpec().SerialNumber
	links, err := safe.StateListAll[*network.LinkStatus](ctx, n.c.COSI)
	if err != nil {
		return out, n.fail("links", err)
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

// BootID reads what is another one after every boot of the node. Only an admin may.
func (n *Node) BootID(ctx context.Context) (string, error) {
	file, err := n.c.Read(ctx, "/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", n.fail("boot id", err)
	}
	defer file.Close()
	text, err := io.ReadAll(file)
	if err == nil && len(text) == 0 {
		err = io.ErrUnexpectedEOF
	}
	return strings.TrimSpace(string(text)), n.fail("boot id", err)
}

// ServesKubernetes says whether the API server of a control plane is ready, by its own kubelet.
func (n *Node) ServesKubernetes(ctx context.Context) (bool, error) {
	pods, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, n.c.COSI)
	if err != nil {
		return false, n.fail("static pods", err)
	}
	for p := range pods.All() {
		if !strings.HasPrefix(p.Metadata().ID(), "kube-system/kube-apiserver-") {
			continue
		}
		if isReady(p.TypedSpec().PodStatus) {
			return true, nil
		}
	}
	return false, nil
}

// Reboot has the node stop its pods and restart. The answer comes before anything has stopped.
func (n *Node) Reboot(ctx context.Context) error {
	return n.fail("restart", n.c.Reboot(ctx, client.WithRebootMode(machine.RebootRequest_DEFAULT)))
}

// Shutdown has the node switch its machine off. It moves no pods first, as it would by itself: whoever calls has done so.
func (n *Node) Shutdown(ctx context.Context) error {
	return n.fail("shut down", n.c.Shutdown(ctx, client.WithShutdownForce(true)))
}

// MachineConfig reads the machine config that the node runs with now, secrets included; one that waits for a reboot
// is not it. Only an admin may.
func (n *Node) MachineConfig(ctx context.Context) ([]byte, error) {
	running, err := safe.StateGetByID[*config.MachineConfig](ctx, n.c.COSI, config.ActiveID)
	if err != nil {
		return nil, n.fail("machine config", err)
	}
	text, err := running.Container().Bytes()
	if err != nil {
		return nil, n.fail("machine config", err)
	}
	return text, nil
}

// Trouble lists what a node says is not well with itself: what its stage waits for, and its own diagnoses.
func (n *Node) Trouble(ctx context.Context) ([]string, error) {
	status, err := safe.StateGetByID[*runtime.MachineStatus](ctx, n.c.COSI, runtime.MachineStatusID)
	if err != nil {
		return nil, n.fail("machine status", err)
	}
	var all []string
	spec := status.TypedSpec()
	if spec.Stage != runtime.MachineStageRunning {
		all = append(all, "it is "+spec.Stage.String())
	}
	for _, c := range spec.Status.UnmetConditions {
		all = append(all, c.Name+": "+c.Reason)
	}
	said, err := safe.StateListAll[*runtime.Diagnostic](ctx, n.c.COSI)
	if err != nil {
		return all, n.fail("diagnostics", err)
	}
	for d := range said.All() {
		all = append(all, d.TypedSpec().Message)
	}
	return all, nil
}

// MachineConfigs reads the machine config that the node runs with and the one on its disk, secrets included. They differ while
// one waits for a restart or is being tried.
func (n *Node) MachineConfigs(ctx context.Context) (running, persistent []byte, err error) {
	if running, err = n.MachineConfig(ctx); err != nil {
		return nil, nil, err
	}
	kept, err := safe.StateGetByID[*config.MachineConfig](ctx, n.c.COSI, config.PersistentID)
	if state.IsNotFoundError(err) {
		persistent, err = n.configOnDisk(ctx, running)
		return running, persistent, err
	}
	if err != nil {
		return nil, nil, n.fail("machine config", err)
	}
	if persistent, err = kept.Container().Bytes(); err != nil {
		return nil, nil, n.fail("machine config", err)
	}
	return running, persistent, nil
}

// Settle has a node say what it boots with. One that has booted with the config on its disk does not, until it gets one (AcquireController in
// Talos): while it tries another one, nobody could tell the two apart. So it gets once more what it runs.
func (n *Node) Settle(ctx context.Context) error {
	_, err := safe.StateGetByID[*config.MachineConfig](ctx, n.c.COSI, config.PersistentID)
	if err == nil {
		return nil
	}
	if !state.IsNotFoundError(err) {
		return n.fail("machine config", err)
	}
	running, err := n.MachineConfig(ctx)
	if err != nil {
		return err
	}
	return n.Give(ctx, running, AtOnce)
}

// Foreign says whether somebody answered with certificates of another cluster. gRPC passes the reason on as text only.
func Foreign(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "certificate signed by unknown authority") || strings.Contains(err.Error(), "tls: unknown certificate authority"))
}

// Bootstrap starts etcd of a new cluster on this node. It is for exactly one call in a cluster's life: Talos
// accepts it on a second control plane that has not joined yet, and etcd is split then. fleet.Conflict says
// that etcd has data already.
func (n *Node) Bootstrap(ctx context.Context) error {
	return n.fail("bootstrap", n.c.Bootstrap(ctx, &machine.BootstrapRequest{}))
}

// soon bounds a call that is only a look.
const soon = 3 * time.Second

// Look runs f with a deadline fit for a look at a node.
func Look(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, soon)
	defer cancel()
	return f(ctx)
}
