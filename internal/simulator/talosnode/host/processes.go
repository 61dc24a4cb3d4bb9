package host

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash/fnv"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

const kubeNamespace = "k8s.io" // containerd's namespace for pods

// Processes lists init, the services and the pods' containers.
func (h *Host) Processes(context.Context, *emptypb.Empty) (*machine.ProcessesResponse, error) {
	newProcess := func(pid int32, command, args string) *machine.ProcessInfo {
		return &machine.ProcessInfo{
			Pid: pid, Ppid: 1, State: "S", Threads: 8, CpuTime: h.uptimeSeconds() / 100, VirtualMemory: 1300 << 20, ResidentMemory: 40 << 20,
			Command: command, Executable: "/usr/bin/" + command, Args: args,
		}
	}
	initProcess := newProcess(1, "init", "/sbin/init")
	initProcess.Ppid = 0
	all := []*machine.ProcessInfo{initProcess}
	for _, p := range callOrZero(h.options.Services) {
		if p.PID <= 1 {
			continue // machined is init
		}
		command := p.Command
		if command == "" {
			command = p.Service
		}
		all = append(all, newProcess(p.PID, command, p.Args))
	}

	for _, p := range callOrZero(h.options.Pods) {
		for _, c := range p.Containers {
			if !c.Exited {
				all = append(all, newProcess(c.PID, c.Name, c.Name))
			}
		}
	}
	return &machine.ProcessesResponse{Messages: []*machine.Process{{Processes: all}}}, nil
}

// Containers lists the containers of a namespace: system for services, or k8s.io for pods, which needs the CRI driver.
func (h *Host) Containers(_ context.Context, r *machine.ContainersRequest) (*machine.ContainersResponse, error) {
	all, err := h.listContainers(r.Namespace, r.Driver)
	if err != nil {
		return nil, err
	}
	return &machine.ContainersResponse{Messages: []*machine.Container{{Containers: all}}}, nil
}

func (h *Host) listContainers(namespace string, driver common.ContainerDriver) ([]*machine.ContainerInfo, error) {
	var all []*machine.ContainerInfo
	if driver != common.ContainerDriver_CRI {
		for _, p := range callOrZero(h.options.Services) {
			if p.Container && namespace == "system" {
				all = append(all, &machine.ContainerInfo{
					Namespace: namespace, Id: p.Service, InternalId: p.Service, Name: p.Service,
					PodId: p.Service, Pid: uint32(p.PID), Status: "RUNNING",
				})
			}
		}
		return all, nil
	}

	if namespace != kubeNamespace {
		return nil, status.Error(codes.Unknown, "CRI inspector is supported only for K8s namespace")
	}
	for _, p := range callOrZero(h.options.Pods) {
		id := p.Namespace + "/" + p.Name
		all = append(all, &machine.ContainerInfo{
			Namespace: namespace, Id: id, Uid: p.UID, InternalId: hashNames("pod", id), Image: "registry.k8s.io/pause:3.10.1",
			Pid: fakePID(id), Status: "SANDBOX_READY", PodId: id, Name: id,
		})
		for _, c := range p.Containers {
			all = append(all, c.toProto(namespace, id))
		}
	}

	return all, nil
}

func (c Container) toProto(namespace, pod string) *machine.ContainerInfo {
	internal := c.ID
	if internal == "" {
		internal = hashNames("container", pod, c.Name, c.Image)
	}
	state := "CONTAINER_RUNNING"
	if c.Exited {
		state = "CONTAINER_EXITED"
	}
	return &machine.ContainerInfo{
		Namespace: namespace, Id: pod + ":" + c.Name + ":" + internal[:12], InternalId: internal, Image: c.Image, Pid: uint32(c.PID),
		Status: state, PodId: pod, Name: c.Name,
	}
}

// hashNames returns 64 hex digits derived from names.
func hashNames(names ...string) string {
	sum := sha256.New()
	for _, n := range names {
		sum.Write([]byte(n + "\x00"))
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// fakePID derives a process ID from a name.
func fakePID(name string) uint32 {
	sum := fnv.New32a()
	sum.Write([]byte(name))
	return 400 + sum.Sum32()%4000
}

// findContainer finds a pod's container by its ID, with or without the last segment.
func (h *Host) findContainer(namespace, id string) (*machine.ContainerInfo, error) {
	all, err := h.listContainers(namespace, common.ContainerDriver_CRI)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if c.Id == id || c.InternalId == id || c.PodId+":"+c.Name == id {
			return c, nil
		}
	}
	return nil, status.Errorf(codes.Unknown, "container %q not found", id)
}

// Restart has no visible effect, because containerd restarts a killed container at once.
func (h *Host) Restart(_ context.Context, r *machine.RestartRequest) (*machine.RestartResponse, error) {
	if r.Namespace == "" {
		return nil, status.Error(codes.InvalidArgument, "namespace can't be empty")
	}
	if _, err := h.findContainer(r.Namespace, r.Id); err != nil {
		return nil, err
	}
	return &machine.RestartResponse{Messages: []*machine.Restart{{}}}, nil
}

// Stats returns the containers' CPU usage in nanoseconds.
func (h *Host) Stats(_ context.Context, r *machine.StatsRequest) (*machine.StatsResponse, error) {
	all, err := h.listContainers(r.Namespace, r.Driver)
	if err != nil {
		return nil, err
	}
	s := &machine.Stats{}
	for _, c := range all {
		stat := &machine.Stat{Namespace: c.Namespace, Id: c.Id, PodId: c.PodId, Name: c.Name}
		if c.Status != "SANDBOX_READY" {
			stat.CpuUsage = uint64(h.uptimeSeconds() * 5e6)
		}
		s.Stats = append(s.Stats, stat)
	}
	return &machine.StatsResponse{Messages: []*machine.Stats{s}}, nil
}

// Netstat lists the ports that Talos listens on, and the connections to them.
func (h *Host) Netstat(_ context.Context, r *machine.NetstatRequest) (*machine.NetstatResponse, error) {
	s := &machine.Netstat{}
	onHost := r.Netns.GetHostnetwork() || r.Netns.GetAllnetns()
	if onHost && r.Filter != machine.NetstatRequest_LISTENING && r.L4Proto.GetTcp6() {
		s.Connectrecord = h.establishedConnections(r.Feature.GetPid())
	}
	if onHost && r.Filter != machine.NetstatRequest_CONNECTED && r.L4Proto.GetTcp() {
		for i, p := range h.listeningPorts() {
			c := &machine.ConnectRecord{
				L4Proto: "tcp", Localip: p.ip, Localport: p.port, Remoteip: "0.0.0.0", State: machine.ConnectRecord_LISTEN,
				Inode: uint64(1170000 + i), Ref: 2, Pointer: uint64(512024929 + i),
			}
			if r.Feature.GetPid() {
				c.Process = &machine.ConnectRecord_Process{Pid: uint32(p.pid), Name: p.process}
			}
			s.Connectrecord = append(s.Connectrecord, c)
		}
	}
	return &machine.NetstatResponse{Messages: []*machine.Netstat{s}}, nil
}

// establishedConnections lists the accepted connections. Go programs listen on one socket for both families, so Linux files
// their IPv4 connections under tcp6 too.
func (h *Host) establishedConnections(withProcess bool) (all []*machine.ConnectRecord) {
	ports := h.listeningPorts()
	for _, f := range h.options.Machine.Accepted() {
		c := &machine.ConnectRecord{
			L4Proto: "tcp6", Localip: f.To.Addr().String(), Localport: uint32(f.To.Port()), Remoteip: f.From.Addr().String(),
			Remoteport: uint32(f.From.Port()), State: machine.ConnectRecord_ESTABLISHED, Inode: 1200000 + uint64(f.From.Port()), Ref: 1,
		}
		if i := slices.IndexFunc(ports, func(p listeningPort) bool { return p.port == c.Localport }); i >= 0 && withProcess {
			c.Process = &machine.ConnectRecord_Process{Pid: uint32(ports[i].pid), Name: ports[i].process}
		}
		all = append(all, c)
	}
	return all
}

type listeningPort struct {
	ip      string
	port    uint32
	pid     int32
	process string
}

func (h *Host) listeningPorts() []listeningPort {
	portsByService := map[string][]listeningPort{
		"apid":    {{ip: "0.0.0.0", port: 50000}},
		"trustd":  {{ip: "0.0.0.0", port: 50001}},
		"etcd":    {{ip: "0.0.0.0", port: 2379}, {ip: "0.0.0.0", port: 2380}},
		"kubelet": {{ip: "0.0.0.0", port: 10250}, {ip: "127.0.0.1", port: 10248}},
	}
	all := []listeningPort{{"127.0.0.53", 53, 1, "init"}, {"127.0.0.1", 7445, 1, "init"}}
	for _, p := range callOrZero(h.options.Services) {
		for _, port := range portsByService[p.Service] {
			port.pid, port.process = p.PID, p.Service
			all = append(all, port)
		}
	}
	if callOrZero(h.options.ControlPlane) {
		for _, p := range callOrZero(h.options.Pods) {
			if len(p.Containers) > 0 && p.Containers[0].Name == "kube-apiserver" {
				all = append(all, listeningPort{"0.0.0.0", 6443, p.Containers[0].PID, "kube-apiserver"})
			}
		}
	}
	return all
}

// PacketCapture always fails, because the simulated network has no packets.
func (h *Host) PacketCapture(r *machine.PacketCaptureRequest, _ grpc.ServerStreamingServer[common.Data]) error {
	for _, l := range append([]string{"lo"}, callOrZero(h.options.Links)...) {
		if l == r.Interface {
			return status.Error(codes.Unimplemented, "there are no packets to capture in a simulated network")
		}
	}
	return status.Errorf(codes.NotFound, "interface %q not found", r.Interface)
}
