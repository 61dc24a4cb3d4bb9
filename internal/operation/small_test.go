package operation_test

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/protobuf"
	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	configs "github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// small is a cluster that runs from the start, on machines of the simulated Hetzner. Its nodes speak as much of Talos' API, and of that
// of Kubernetes (small_kube_test.go), as operations on running nodes need. They have no disks, and boot in seconds: hundreds of such
// clusters cost what one costs that is installed.
type small struct {
	world *world.World
	ca    []byte
	cert  tls.Certificate // of every server

	mu     sync.Mutex
	nodes  []*smallNode
	pods   []*smallPod
	leader uint64
	term   uint64
	joined uint64                         // how many have joined etcd since it began
	silent time.Time                      // until when the Kubernetes API answers nobody
	slow   time.Time                      // until when etcd lags behind on who comes back
	mute   time.Time                      // when the Kubernetes API last did not answer
	linger time.Duration                  // that a node runs on which was told to stop; 0: some seconds
	wrong  []string                       // what must never happen, and did
	pull   time.Duration                  // that an image takes to be fetched
	luck   *rand.Rand                     // of installers
	api    http.Handler                   // Kubernetes, if it is another one than this
	told   func(n *smallNode, ready bool) // what a kubelet says there
	sure   bool                           // they need none
}

// smallNode is a node, whether it runs or not. The cluster's mutex guards it.
type smallNode struct {
	c     *small
	name  string
	m     *world.Machine
	plane bool
	id    uint64 // of its member

	boot           string    // id
	etcd           bool      // its member answers and votes
	lags           time.Time // until when it has to catch up
	size           int64     // of its database
	kubelet        bool
	heard          time.Time // when its kubelet was last heard
	known          string    // id of the boot that Kubernetes knows of
	deleted        bool      // Kubernetes has no object of it
	cordoned       bool
	holder         string // who cordoned it, as the annotation says
	version        int
	accident       bool      // it is down, or is about to be, because of what this test did
	down           time.Time // since when it does not vote
	told           chan world.Halt
	running, boots config.Provider
	smallSystems
	smallData
}

// smallTimes are those of a node, in the world.
const (
	smallBoot    = 6 * time.Second
	smallEtcd    = 2 * time.Second
	smallKubelet = 3 * time.Second
)

func (c *small) node(name string) *smallNode {
	i := slices.IndexFunc(c.nodes, func(n *smallNode) bool { return n.name == name })
	return c.nodes[i]
}

// Run implements world.System: one boot.
func (n *smallNode) Run(ctx context.Context) world.Halt {
	c, w, told := n.c, n.c.world, make(chan world.Halt, 1)
	if !w.Sleep(ctx, smallBoot) {
		return world.PowerOff
	}
	c.mu.Lock()
	n.boot, n.told, n.running = uuid.NewString(), told, n.boots
	n.starts()
	blank := n.blank
	c.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if blank {
		return n.waitsForConfig(ctx)
	}
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()

	w.Net.Up(n.m.Addresses()...)
	defer w.Net.Down(n.m.Addresses()...)
	all.Go(func() { n.serveTalos(ctx) })
	if n.plane {
		all.Go(func() { n.serveKubernetes(ctx) })
	}
	all.Go(func() {
		if w.Sleep(ctx, smallEtcd) && n.finds(ctx) {
			n.votes(true)
		}
		if w.Sleep(ctx, smallKubelet) {
			n.joins(true)
		}
	})

	halt := world.PowerOff
	select {
	case <-ctx.Done(): // its power was cut
	case halt = <-told:
		w.Sleep(ctx, cmp.Or(c.linger, time.Duration(1+w.IntN(20))*time.Second)) // its pods end, and etcd works on
		n.joins(false)
		n.wipes()
	}
	cancel()
	all.Wait()
	c.mu.Lock()
	n.kubelet, n.boot = false, ""
	c.mu.Unlock()
	n.votes(false)
	return halt
}

// votes is etcd that comes or goes. A control plane that goes because of us finds all others there.
func (n *smallNode) votes(yes bool) {
	c := n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !n.plane || n.etcd == yes {
		return
	}
	n.etcd = yes
	if yes {
		n.joinsEtcd()
		n.down, n.accident = time.Time{}, false
		if n.lags = time.Now(); c.slow.After(n.lags) {
			n.lags = c.slow
		}
		c.elect()
		return
	}

	n.down = time.Now()
	for _, o := range c.nodes {
		switch {
		case o == n || !o.member || n.accident || c.leader == 0: // nothing is lost without a quorum
		case !o.etcd && (!o.accident || time.Since(o.down) > c.world.Real(time.Minute)):
			c.wrong = append(c.wrong, fmt.Sprintf("%s was taken away while %s was away since %s", n.name, o.name, o.down.Format(time.TimeOnly)))
		case o.etcd && o.lags.After(time.Now().Add(c.world.Real(time.Minute))):
			c.wrong = append(c.wrong, fmt.Sprintf("%s was taken away while %s had to catch up", n.name, o.name))
		}
	}
	c.elect()
}

// elect finds a leader if there is a quorum. The mutex is held.
func (c *small) elect() {
	var up []uint64
	all := 0
	for _, n := range c.nodes {
		if !n.member {
			continue
		}
		if all++; n.etcd {
			up = append(up, n.id)
		}
	}
	if len(up) < all/2+1 {
		c.leader = 0
	} else if !slices.Contains(up, c.leader) {
		c.leader = up[0]
		c.term++
	}
}

// stops orders the end of a boot, as Talos does: it answers before anything stops. Who comes second is not heard.
func (n *smallNode) stops(halt world.Halt) (heard bool) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	select {
	case n.told <- halt:
		n.leaves = true
		return true
	default:
		return false
	}
}

func (n *smallNode) listen(port string) net.Listener {
	l, err := n.c.world.Net.Listen(net.JoinHostPort(n.m.IPv4.String(), port))
	if err != nil {
		panic(err) // two systems run on one machine
	}
	return l
}

func (n *smallNode) serveTalos(ctx context.Context) {
	s := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{n.c.cert}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}})))
	machine.RegisterMachineServiceServer(s, &smallTalos{n: n})
	machine.RegisterImageServiceServer(s, smallImages{c: n.c})
	machine.RegisterLifecycleServiceServer(s, &smallInstaller{n: n})
	v1alpha1.RegisterStateServer(s, &smallState{n: n})
	l := n.listen("50000")
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	<-ctx.Done()
	s.Stop()
	<-done
}

func (n *smallNode) serveKubernetes(ctx context.Context) {
	web := &http.Server{
		Handler: http.HandlerFunc(n.c.answers), ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{n.c.cert}, MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}},
	}
	l := n.listen("6443")
	done := make(chan struct{})
	go func() { defer close(done); _ = web.ServeTLS(l, "", "") }()
	<-ctx.Done()
	web.Close()
	<-done
}

// answers is the API of Kubernetes, on every control plane.
func (c *small) answers(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	api := cmp.Or[http.Handler](c.api, c)
	c.mu.Unlock()
	api.ServeHTTP(w, r)
}

// smallTalos is the machine API of a node.
type smallTalos struct {
	machine.UnimplementedMachineServiceServer
	n *smallNode
}

func (v *smallTalos) Version(context.Context, *emptypb.Empty) (*machine.VersionResponse, error) {
	v.n.c.mu.Lock()
	defer v.n.c.mu.Unlock()
	return &machine.VersionResponse{Messages: []*machine.Version{{
		Version: &machine.VersionInfo{Tag: v.n.runs, Arch: "amd64"}, Platform: &machine.PlatformInfo{Name: "hcloud"},
	}}}, nil
}

func (v *smallTalos) Read(in *machine.ReadRequest, out grpc.ServerStreamingServer[common.Data]) error {
	v.n.c.mu.Lock()
	boot := v.n.boot
	v.n.c.mu.Unlock()
	if in.GetPath() == "/proc/cmdline" {
		boot = "talos.platform=hcloud"
	}
	return out.Send(&common.Data{Bytes: []byte(boot + "\n")})
}

func (v *smallTalos) Reboot(context.Context, *machine.RebootRequest) (*machine.RebootResponse, error) {
	v.n.stops(world.Reboot)
	return &machine.RebootResponse{Messages: []*machine.Reboot{{}}}, nil
}

func (v *smallTalos) Shutdown(context.Context, *machine.ShutdownRequest) (*machine.ShutdownResponse, error) {
	v.n.stops(world.PowerOff)
	return &machine.ShutdownResponse{Messages: []*machine.Shutdown{{}}}, nil
}

func (v *smallTalos) ServiceList(context.Context, *emptypb.Empty) (*machine.ServiceListResponse, error) {
	v.n.c.mu.Lock()
	defer v.n.c.mu.Unlock()
	s := &machine.ServiceInfo{Id: "etcd", State: "Preparing", Health: &machine.ServiceHealth{Unknown: true}}
	if v.n.thrown || v.n.broken {
		s.State, s.Health = "Failed", &machine.ServiceHealth{LastMessage: "it exits with code 1"}
	}
	if v.n.etcd {
		s.State, s.Health = "Running", &machine.ServiceHealth{Healthy: true}
	}
	return &machine.ServiceListResponse{Messages: []*machine.ServiceList{{Services: []*machine.ServiceInfo{s}}}}, nil
}

// List tells of the folder of etcd: it has data since the node was a member, until that is thrown out.
func (v *smallTalos) List(in *machine.ListRequest, out grpc.ServerStreamingServer[machine.FileInfo]) error {
	v.n.c.mu.Lock()
	data := v.n.etcd || v.n.thrown || v.n.broken
	v.n.c.mu.Unlock()
	if err := out.Send(&machine.FileInfo{Name: in.GetRoot(), RelativeName: ".", IsDir: true}); err != nil || !data {
		return err
	}
	return out.Send(&machine.FileInfo{Name: in.GetRoot() + "/member", RelativeName: "member", IsDir: true})
}

// etcd hangs for a while where no member runs.
func (v *smallTalos) etcd(ctx context.Context) error {
	v.n.c.mu.Lock()
	runs := v.n.etcd
	v.n.c.mu.Unlock()
	if runs {
		return nil
	}
	v.n.c.world.Sleep(ctx, time.Second)
	return status.Error(codes.DeadlineExceeded, "context deadline exceeded")
}

func (v *smallTalos) EtcdStatus(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdStatusResponse, error) {
	if err := v.etcd(ctx); err != nil {
		return nil, err
	}
	n, c := v.n, v.n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	index := uint64(time.Now().Unix())
	s := &machine.EtcdMemberStatus{
		StorageVersion: "3.6.0", ProtocolVersion: "3.6.12", MemberId: n.id, Leader: c.leader, RaftTerm: c.term,
		RaftIndex: index, RaftAppliedIndex: index, DbSize: n.size, DbSizeInUse: 1 << 20,
	}
	if n.lags.After(time.Now()) {
		s.RaftAppliedIndex -= 5000
	}
	if c.leader == 0 {
		s.Errors = []string{"etcdserver: no leader"}
	}
	return &machine.EtcdStatusResponse{Messages: []*machine.EtcdStatus{{MemberStatus: s}}}, nil
}

func (v *smallTalos) EtcdMemberList(ctx context.Context, _ *machine.EtcdMemberListRequest) (*machine.EtcdMemberListResponse, error) {
	if err := v.etcd(ctx); err != nil {
		return nil, err
	}
	c := v.n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader == 0 {
		return nil, status.Error(codes.Unknown, "etcdserver: no leader")
	}
	all := &machine.EtcdMembers{}
	for _, n := range c.nodes {
		if n.member {
			all.Members = append(all.Members, &machine.EtcdMember{Id: n.id, Hostname: n.name, ClientUrls: []string{"https://" + n.m.IPv4.String() + ":2379"}})
		}
	}
	return &machine.EtcdMemberListResponse{Messages: []*machine.EtcdMembers{all}}, nil
}

func (v *smallTalos) EtcdForfeitLeadership(ctx context.Context, _ *machine.EtcdForfeitLeadershipRequest) (*machine.EtcdForfeitLeadershipResponse, error) {
	if err := v.etcd(ctx); err != nil {
		return nil, err
	}
	c := v.n.c
	c.mu.Lock()
	defer c.mu.Unlock()
	to := ""
	for _, n := range c.nodes {
		if c.leader == v.n.id && n.etcd && n != v.n {
			c.leader, to = n.id, n.name
			c.term++
		}
	}
	return &machine.EtcdForfeitLeadershipResponse{Messages: []*machine.EtcdForfeitLeadership{{Member: to}}}, nil
}

// EtcdDefragment has the member answer nobody for a moment.
func (v *smallTalos) EtcdDefragment(ctx context.Context, _ *emptypb.Empty) (*machine.EtcdDefragmentResponse, error) {
	if err := v.etcd(ctx); err != nil {
		return nil, err
	}
	n, c := v.n, v.n.c
	c.mu.Lock()
	boot := n.boot
	c.mu.Unlock()
	n.votes(false)
	c.world.Sleep(c.world.Context(), 2*time.Second) // whoever asked for it may be gone
	c.mu.Lock()
	n.size = 1 << 20
	runs := n.boot == boot
	c.mu.Unlock()
	if runs {
		n.votes(true)
	}
	return &machine.EtcdDefragmentResponse{Messages: []*machine.EtcdDefragment{{}}}, nil
}

func (v *smallTalos) ApplyConfiguration(_ context.Context, in *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	given, err := configloader.NewFromBytes(in.GetData())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	v.n.c.mu.Lock()
	defer v.n.c.mu.Unlock()
	did := &machine.ApplyConfiguration{Mode: in.GetMode()}
	switch {
	case in.GetDryRun():
		did.Mode = machine.ApplyConfigurationRequest_NO_REBOOT
	case in.GetMode() == machine.ApplyConfigurationRequest_STAGED:
		v.n.boots = given
	default:
		v.n.boots, v.n.running = given, given
	}
	return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{did}}, nil
}

// smallKubeconfig is for a server that asks nobody who they are.
const smallKubeconfig = `{apiVersion: v1, kind: Config, current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}], users: [{name: a, user: {}}],
clusters: [{name: a, cluster: {server: "https://%s:6443", certificate-authority-data: %s}}]}`

func (v *smallTalos) Kubeconfig(_ *emptypb.Empty, out grpc.ServerStreamingServer[common.Data]) error {
	text := fmt.Appendf(nil, smallKubeconfig, v.n.c.nodes[0].m.IPv4, base64.StdEncoding.EncodeToString(v.n.c.ca))
	var packed bytes.Buffer
	zip := gzip.NewWriter(&packed)
	files := tar.NewWriter(zip)
	_ = files.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: "kubeconfig", Size: int64(len(text)), Mode: 0o600})
	_, _ = files.Write(text)
	_ = files.Close()
	_ = zip.Close()
	return out.Send(&common.Data{Bytes: packed.Bytes()})
}

// smallState has the two machine configs of a node, what it is about to do, and the API server of a control plane.
type smallState struct {
	v1alpha1.UnimplementedStateServer
	n *smallNode
}

func (v *smallState) Get(_ context.Context, in *v1alpha1.GetRequest) (*v1alpha1.GetResponse, error) {
	v.n.c.mu.Lock()
	defer v.n.c.mu.Unlock()
	held := map[string]config.Provider{configs.ActiveID: v.n.running, configs.PersistentID: v.n.boots}[in.GetId()]
	back := v.n.wayBack(in.GetId())
	var found resource.Resource
	switch {
	case strings.EqualFold(in.GetType(), configs.MachineConfigType) && held != nil:
		found = configs.NewMachineConfigWithID(held, in.GetId())
	case strings.EqualFold(in.GetType(), hardware.SystemInformationType):
		info := hardware.NewSystemInformation(hardware.SystemInformationID)
		info.TypedSpec().UUID, info.TypedSpec().SerialNumber = v.n.m.UUID, v.n.m.Serial
		found = info
	case strings.EqualFold(in.GetType(), k8s.NodenameType) && v.n.running != nil:
		found = v.n.nodename()
	case strings.EqualFold(in.GetType(), k8s.KubeletSpecType) && v.n.running != nil:
		found = v.n.kubeletSpec()
	case strings.EqualFold(in.GetType(), runtime.MachineStatusType):
		found = v.n.stage()
	case strings.EqualFold(in.GetType(), runtime.MetaKeyType) && back != nil:
		found = back
	default:
		return nil, status.Error(codes.NotFound, "resource doesn't exist")
	}
	out, err := marshalled(found)
	return &v1alpha1.GetResponse{Resource: out}, err
}

func marshalled(r resource.Resource) (*v1alpha1.Resource, error) {
	p, err := protobuf.FromResource(r)
	if err != nil {
		return nil, err
	}
	return p.Marshal()
}

// List tells of the API server and of volumes, and of nothing else.
func (v *smallState) List(in *v1alpha1.ListRequest, out grpc.ServerStreamingServer[v1alpha1.ListResponse]) error {
	v.n.c.mu.Lock()
	var all []resource.Resource
	switch {
	case strings.EqualFold(in.GetType(), block.VolumeStatusType):
		all = v.n.volumes()
	case strings.EqualFold(in.GetType(), runtime.ExtensionStatusType):
		all = v.n.extensions()
	case v.n.etcd && strings.EqualFold(in.GetType(), k8s.StaticPodStatusType):
		for _, name := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler} {
			pod := k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/"+name+"-"+v.n.name)
			pod.TypedSpec().PodStatus = map[string]any{
				"conditions":        []any{map[string]any{"type": "Ready", "status": "True"}},
				"containerStatuses": []any{map[string]any{"name": name, "image": "registry.k8s.io/" + name + ":" + v.n.kubernetes(name)}},
			}
			all = append(all, pod)
		}
	}
	v.n.c.mu.Unlock()
	for _, found := range all {
		r, err := marshalled(found)
		if err != nil {
			return err
		}
		if err := out.Send(&v1alpha1.ListResponse{Resource: r}); err != nil {
			return err
		}
	}
	return nil
}
