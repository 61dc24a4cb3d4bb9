package operationtest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	configs "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

type machineService struct {
	machine.UnimplementedMachineServiceServer
	n *SmallNode
}

func (svc *machineService) Version(context.Context, *emptypb.Empty) (*machine.VersionResponse, error) {
	svc.n.c.Mu.Lock()
	defer svc.n.c.Mu.Unlock()
	return &machine.VersionResponse{Messages: []*machine.Version{{
		Version: &machine.VersionInfo{Tag: svc.n.Talos, Arch: "amd64"}, Platform: &machine.PlatformInfo{Name: "hcloud"},
	}}}, nil
}

func (svc *machineService) Read(in *machine.ReadRequest, out grpc.ServerStreamingServer[common.Data]) error {
	svc.n.c.Mu.Lock()
	boot := svc.n.BootID
	svc.n.c.Mu.Unlock()
	if in.GetPath() == "/proc/cmdline" {
		boot = "talos.platform=hcloud"
	}
	return out.Send(&common.Data{Bytes: []byte(boot + "\n")})
}

func (svc *machineService) Reboot(context.Context, *machine.RebootRequest) (*machine.RebootResponse, error) {
	svc.n.requestHalt(world.Reboot)
	return &machine.RebootResponse{Messages: []*machine.Reboot{{}}}, nil
}

func (svc *machineService) Shutdown(context.Context, *machine.ShutdownRequest) (*machine.ShutdownResponse, error) {
	svc.n.requestHalt(world.PowerOff)
	return &machine.ShutdownResponse{Messages: []*machine.Shutdown{{}}}, nil
}

func (svc *machineService) ServiceList(context.Context, *emptypb.Empty) (*machine.ServiceListResponse, error) {
	svc.n.c.Mu.Lock()
	defer svc.n.c.Mu.Unlock()
	s := &machine.ServiceInfo{Id: "etcd", State: "Preparing", Health: &machine.ServiceHealth{Unknown: true}}
	if svc.n.RemovedFromEtcd || svc.n.EtcdFailed {
		s.State, s.Health = "Failed", &machine.ServiceHealth{LastMessage: "it exits with code 1"}
	}
	if svc.n.Voting {
		s.State, s.Health = "Running", &machine.ServiceHealth{Healthy: true}
	}
	return &machine.ServiceListResponse{Messages: []*machine.ServiceList{{Services: []*machine.ServiceInfo{s}}}}, nil
}

// List lists etcd's directory, which has data once the node was a member, until it is wiped.
func (svc *machineService) List(in *machine.ListRequest, out grpc.ServerStreamingServer[machine.FileInfo]) error {
	svc.n.c.Mu.Lock()
	hasData := svc.n.Voting || svc.n.RemovedFromEtcd || svc.n.EtcdFailed || svc.n.EtcdDamaged
	svc.n.c.Mu.Unlock()
	if err := out.Send(&machine.FileInfo{Name: in.GetRoot(), RelativeName: ".", IsDir: true}); err != nil || !hasData {
		return err
	}
	return out.Send(&machine.FileInfo{Name: in.GetRoot() + "/member", RelativeName: "member", IsDir: true})
}

// requireEtcd hangs for a while and then fails if the node's etcd does not run.
func (svc *machineService) requireEtcd(ctx context.Context) error {
	svc.n.c.Mu.Lock()
	runs := svc.n.Voting
	svc.n.c.Mu.Unlock()
	if runs {
		return nil
	}
	svc.n.c.World.Sleep(ctx, time.Second)
	return status.Error(codes.DeadlineExceeded, "context deadline exceeded")
}

func (svc *machineService) EtcdStatus(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdStatusResponse, error) {
	if err := svc.requireEtcd(ctx); err != nil {
		return nil, err
	}
	n, c := svc.n, svc.n.c
	c.Mu.Lock()
	defer c.Mu.Unlock()
	index := uint64(time.Now().Unix())
	s := &machine.EtcdMemberStatus{
		StorageVersion: "3.6.0", ProtocolVersion: "3.6.12", MemberId: n.MemberID, Leader: c.Leader, RaftTerm: c.term,
		RaftIndex: index, RaftAppliedIndex: index, DbSize: n.dbSize, DbSizeInUse: 1 << 20,
	}
	if n.lagsUntil.After(time.Now()) {
		s.RaftAppliedIndex -= 5000
	}
	if c.Leader == 0 {
		s.Errors = []string{"etcdserver: no leader"}
	}
	return &machine.EtcdStatusResponse{Messages: []*machine.EtcdStatus{{MemberStatus: s}}}, nil
}

func (svc *machineService) EtcdMemberList(ctx context.Context, _ *machine.EtcdMemberListRequest) (*machine.EtcdMemberListResponse, error) {
	if err := svc.requireEtcd(ctx); err != nil {
		return nil, err
	}
	c := svc.n.c
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.Leader == 0 {
		return nil, status.Error(codes.Unknown, "etcdserver: no leader")
	}
	all := &machine.EtcdMembers{}
	for _, n := range c.Nodes {
		if n.Member {
			all.Members = append(all.Members, &machine.EtcdMember{Id: n.MemberID, Hostname: n.Name, ClientUrls: []string{"https://" + n.Machine.IPv4.String() + ":2379"}})
		}
	}
	return &machine.EtcdMemberListResponse{Messages: []*machine.EtcdMembers{all}}, nil
}

func (svc *machineService) EtcdForfeitLeadership(ctx context.Context, _ *machine.EtcdForfeitLeadershipRequest) (*machine.EtcdForfeitLeadershipResponse, error) {
	if err := svc.requireEtcd(ctx); err != nil {
		return nil, err
	}
	c := svc.n.c
	c.Mu.Lock()
	defer c.Mu.Unlock()
	newLeader := ""
	for _, n := range c.Nodes {
		if c.Leader == svc.n.MemberID && n.Voting && n != svc.n {
			c.Leader, newLeader = n.MemberID, n.Name
			c.term++
		}
	}
	return &machine.EtcdForfeitLeadershipResponse{Messages: []*machine.EtcdForfeitLeadership{{Member: newLeader}}}, nil
}

// EtcdDefragment makes the member unresponsive for a moment.
func (svc *machineService) EtcdDefragment(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdDefragmentResponse, error) {
	if err := svc.requireEtcd(ctx); err != nil {
		return nil, err
	}
	n, c := svc.n, svc.n.c
	c.Mu.Lock()
	boot, drops := n.BootID, n.DropsDefragment
	c.Mu.Unlock()
	if drops {
		return nil, status.Error(codes.Unavailable, "connection reset by peer")
	}
	n.SetVoting(false)
	c.World.Sleep(c.World.Context(), 2*time.Second) // continues even if the caller disconnects
	c.Mu.Lock()
	n.dbSize = 1 << 20
	runs := n.BootID == boot
	c.Mu.Unlock()
	if runs {
		n.SetVoting(true)
	}
	return &machine.EtcdDefragmentResponse{Messages: []*machine.EtcdDefragment{{}}}, nil
}

func (svc *machineService) ApplyConfiguration(_ context.Context, in *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	cfg, err := parse.Config(in.GetData())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	svc.n.c.Mu.Lock()
	defer svc.n.c.Mu.Unlock()
	result := &machine.ApplyConfiguration{Mode: in.GetMode()}
	switch {
	case in.GetDryRun():
		result.Mode = machine.ApplyConfigurationRequest_NO_REBOOT
	case in.GetMode() == machine.ApplyConfigurationRequest_STAGED:
		svc.n.BootConfig = cfg
	default:
		svc.n.BootConfig, svc.n.RunningConfig = cfg, cfg
	}
	return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{result}}, nil
}

// smallKubeconfig has no credentials, because the API server does not authenticate.
const smallKubeconfig = `{apiVersion: v1, kind: Config, current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}], users: [{name: a, user: {}}],
clusters: [{name: a, cluster: {server: "https://%s:6443", certificate-authority-data: %s}}]}`

func (svc *machineService) Kubeconfig(_ *emptypb.Empty, out grpc.ServerStreamingServer[common.Data]) error {
	text := fmt.Appendf(nil, smallKubeconfig, svc.n.c.Nodes[0].Machine.IPv4, base64.StdEncoding.EncodeToString(svc.n.c.ca))
	var packed bytes.Buffer
	gz := gzip.NewWriter(&packed)
	files := tar.NewWriter(gz)
	_ = files.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "kubeconfig", Size: int64(len(text)), Mode: 0o600})
	_, _ = files.Write(text)
	_ = files.Close()
	_ = gz.Close()
	return out.Send(&common.Data{Bytes: packed.Bytes()})
}

// stateService serves the resources of a node.
type stateService struct {
	v1alpha1.UnimplementedStateServer
	n *SmallNode
}

func (svc *stateService) Get(_ context.Context, in *v1alpha1.GetRequest) (*v1alpha1.GetResponse, error) {
	svc.n.c.Mu.Lock()
	defer svc.n.c.Mu.Unlock()
	cfg := map[string]config.Provider{configs.ActiveID: svc.n.RunningConfig, configs.PersistentID: svc.n.BootConfig}[in.GetId()]
	fallbackKey := svc.n.upgradeMetaKey(in.GetId())
	var found resource.Resource
	switch {
	case strings.EqualFold(in.GetType(), configs.MachineConfigType) && cfg != nil:
		found = configs.NewMachineConfigWithID(cfg, in.GetId())
	case strings.EqualFold(in.GetType(), hardware.SystemInformationType):
		info := hardware.NewSystemInformation(hardware.SystemInformationID)
		info.TypedSpec().UUID, info.TypedSpec().SerialNumber = svc.n.Machine.UUID, svc.n.Machine.Serial
		found = info
	case strings.EqualFold(in.GetType(), k8s.NodenameType) && svc.n.RunningConfig != nil:
		found = svc.n.nodename()
	case strings.EqualFold(in.GetType(), k8s.KubeletSpecType) && svc.n.RunningConfig != nil:
		found = svc.n.kubeletSpec()
	case strings.EqualFold(in.GetType(), runtime.MachineStatusType):
		found = svc.n.machineStatus()
	case strings.EqualFold(in.GetType(), runtime.MetaKeyType) && fallbackKey != nil:
		found = fallbackKey
	default:
		return nil, status.Error(codes.NotFound, "resource doesn't exist")
	}
	out, err := marshalResource(found)
	return &v1alpha1.GetResponse{Resource: out}, err
}

func marshalResource(r resource.Resource) (*v1alpha1.Resource, error) {
	p, err := protobuf.FromResource(r, protobuf.WithoutYAML())
	if err != nil {
		return nil, err
	}
	return p.Marshal()
}

// List serves only static pod statuses, volumes and extensions.
func (svc *stateService) List(in *v1alpha1.ListRequest, out grpc.ServerStreamingServer[v1alpha1.ListResponse]) error {
	svc.n.c.Mu.Lock()
	var all []resource.Resource
	switch {
	case strings.EqualFold(in.GetType(), block.VolumeStatusType):
		all = svc.n.volumes()
	case strings.EqualFold(in.GetType(), runtime.ExtensionStatusType):
		all = svc.n.extensions()
	case svc.n.Voting && strings.EqualFold(in.GetType(), k8s.StaticPodStatusType):
		for _, name := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler} {
			pod := k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+name+"-"+svc.n.Name)
			pod.TypedSpec().PodStatus = map[string]any{
				"conditions":        []any{map[string]any{"type": "Ready", "status": "True"}},
				"containerStatuses": []any{map[string]any{"name": name, "image": "registry.k8s.io/" + name + ":" + svc.n.KubernetesVersion(name)}},
			}
			all = append(all, pod)
		}
	}
	svc.n.c.Mu.Unlock()
	for _, found := range all {
		r, err := marshalResource(found)
		if err != nil {
			return err
		}
		if err := out.Send(&v1alpha1.ListResponse{Resource: r}); err != nil {
			return err
		}
	}
	return nil
}
