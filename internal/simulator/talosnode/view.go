package talosnode

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/host"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// resourceStages maps the stages of MachineStatusEvent to the stages of the MachineStatus resource.
var resourceStages = map[machine.MachineStatusEvent_MachineStage]runtime.MachineStage{
	machine.MachineStatusEvent_UNKNOWN:       runtime.MachineStageUnknown,
	machine.MachineStatusEvent_BOOTING:       runtime.MachineStageBooting,
	machine.MachineStatusEvent_INSTALLING:    runtime.MachineStageInstalling,
	machine.MachineStatusEvent_MAINTENANCE:   runtime.MachineStageMaintenance,
	machine.MachineStatusEvent_RUNNING:       runtime.MachineStageRunning,
	machine.MachineStatusEvent_REBOOTING:     runtime.MachineStageRebooting,
	machine.MachineStatusEvent_SHUTTING_DOWN: runtime.MachineStageShuttingDown,
	machine.MachineStatusEvent_RESETTING:     runtime.MachineStageResetting,
	machine.MachineStatusEvent_UPGRADING:     runtime.MachineStageUpgrading,
}

func (n *node) cosiState() state.State { return n.store.State() }

// schedulePublish requests an asynchronous update of the COSI resources.
func (n *node) schedulePublish() {
	select {
	case n.publishRequests <- struct{}{}:
	default:
	}
}

// publishLoop updates the resources after changes, batching those close in time.
func (n *node) publishLoop() {
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-n.publishRequests:
		}
		n.publishNow()
		if !n.sleep(n.ctx, publishInterval) {
			return
		}
	}
}

// publishNow updates the resources synchronously, so that two configs never share one resource version.
func (n *node) publishNow() {
	n.publishMu.Lock()
	defer n.publishMu.Unlock()
	if n.ctx.Err() != nil {
		return
	}
	if err := n.store.Apply(n.ctx, n.view()); err != nil && n.ctx.Err() == nil {
		n.world.Log.Error("talos resources", "machine", n.machine.Name, "error", err)
	}
}

// view returns the node's state for its COSI resources.
func (n *node) view() resources.View {
	st := n.status.current()
	n.mu.Lock()
	v := resources.View{
		Version: n.bootInfo.Version, Platform: n.platformMetadata(), BootID: n.bootID,
		Cmdline: n.bootInfo.Cmdline, Machine: n.machine, Running: n.runningConfig, Persistent: n.persistentConfig,
		SecureBoot: n.machine.CurrentFaults().SecureBoot, Maintenance: n.inMaintenance, TimeSynced: n.timeSynced, Meta: cloneMeta(n.meta), Encryption: maps.Clone(n.encryptionStatus),
	}
	online := n.online
	n.mu.Unlock()
	if n.bootInfo.Loader == world.LoaderSDBoot {
		v.BootedEntry = n.bootInfo.Entry
	}
	v.Hostname, v.Type, v.NodeID, v.UUID = n.hostname(), n.machineType(), n.nodeID(), n.uuid()
	_, v.Domainname, _ = strings.Cut(n.fqdn(), ".")
	v.Stage, v.Ready = resourceStages[st.stage], len(st.unmet) == 0

	for _, u := range st.unmet {
		v.Unmet = append(v.Unmet, resources.UnmetCondition{Name: u.name, Reason: u.reason})
	}
	v.Network = n.networkView(online)
	for _, s := range n.services.listRunning() {
		v.Services = append(v.Services, resources.Service{ID: s.id, Healthy: s.healthy, HealthUnknown: s.healthUnknown, PID: s.pid})
	}

	v.Extensions = n.bootInfo.Layers()
	v.Placements = n.volumes.placements()
	if n.bootDisk != nil {
		v.SystemDisk = n.bootDisk.Name
	}
	if v.Maintenance || !n.isConfigured() {
		return v
	}
	n.addClusterView(&v)
	return v
}

// platformMetadata returns the Cloud's metadata for a server, or only the platform name and instance ID elsewhere.
func (n *node) platformMetadata() resources.Platform {
	if n.bootInfo.Platform != "hcloud" {
		return resources.Platform{Name: n.bootInfo.Platform, InstanceID: n.machine.UUID}
	}
	id := fmt.Sprint(n.machine.Number)
	return resources.Platform{
		Name: n.bootInfo.Platform, Hostname: n.machine.Name, Region: "eu-central", Zone: n.machine.Location + "-dc14", InstanceID: id, ProviderID: "hcloud://" + id,
	}
}

func (n *node) addClusterView(v *resources.View) {
	cfg := n.config()
	v.ClusterName = cfg.K8sClusterConfig().ClusterName()
	if id := cfg.DiscoveryIdentityConfig(); id != nil {
		v.ClusterID = id.ClusterID()
	}
	v.Nodename, v.NoKubeletSpec = n.kube.nodeName(), n.kube.kubeletSpec() == nil
	if len(cfg.DiscoveryServiceConfigs()) > 0 { // without discovery the node learns of no others
		for _, m := range n.env.Clusters.discoveredMembers(n) {
			v.Members = append(v.Members, m.Member)
			if m.kubeSpan && m.NodeID != v.NodeID && n.net.Load().kubeSpan.enabled {
				v.KubeSpanPeers = append(v.KubeSpanPeers, n.kubeSpanPeer(m))
			}
		}
	}
	if _, m := n.etcd.runningMembership(); m != nil {
		v.EtcdMember = m.id
	}
	v.Node, v.StaticPods = n.kube.view()
	if n.isControlPlane() {
		v.Credentials = n.kube.currentCredentials()
		v.InlineManifests, v.AppliedManifests = n.kube.inlineManifests()
	}
}

// discoveryMember returns the node as other nodes see it.
func (n *node) discoveryMember() resources.Member {
	m := resources.Member{
		NodeID: n.nodeID(), Hostname: n.fqdn(), Nodename: n.kube.nodeName(), Type: n.machineType(),
		OperatingSystem: "Talos (" + n.bootInfo.Version + ")", Addresses: n.addresses(),
	}
	if m.Type.IsControlPlane() {
		m.Port = 6443
	}
	return m
}

func (n *node) networkView(online bool) resources.Network {
	link, s := n.linkName(), n.net.Load()
	net := resources.Network{
		Links: []resources.Link{{Name: link, MAC: n.machine.MAC, MTU: s.nicMTU}}, HostnameReady: true, EtcFilesReady: true,
		AddressReady: online, ConnectivityReady: online, TimeServers: []string{"time.cloudflare.com"},
		Resolvers: []netip.Addr{netip.MustParseAddr("1.1.1.1"), netip.MustParseAddr("8.8.8.8")},
	}
	if !online {
		return net
	}
	for _, p := range s.addresses {
		a := resources.Address{Link: link, Prefix: p}
		if i := slices.IndexFunc(s.sideLinks, func(v sideLink) bool { return slices.Contains(v.addresses, p) }); i >= 0 {
			a.Link = s.sideLinks[i].link.Name
		}
		net.Addresses = append(net.Addresses, a)
	}
	for _, v := range s.sideLinks {
		net.Links = append(net.Links, v.link)
	}
	if s.kubeSpan.enabled {
		net.Links = append(net.Links, resources.Link{Name: "kubespan", Kind: "wireguard", MTU: s.kubeSpan.mtu})
	}
	if n.machine.Gateway.IsValid() && n.net.Load().hasDefaultRoute(n.machine.Gateway) {
		net.Gateways = []resources.Gateway{{Link: link, Via: n.machine.Gateway}}
	}
	return net
}

// linkName returns the name of the network interface. The Cloud image requests the legacy names.
func (n *node) linkName() string {
	if v, _ := n.bootInfo.KernelArg("net.ifnames"); v == "0" {
		return "eth0"
	}
	return "enp1s0"
}

// log writes to a service's log. Lines of machined also go to the kernel log.
func (n *node) log(service, format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	fmt.Fprintln(n.logs.ServiceWriter(service), line)
	n.logSender.follow(service)
	if service == "machined" {
		n.logToDmesg("%s", line)
	}
}

func (n *node) logToDmesg(format string, args ...any) {
	n.dmesg.LogTalos(fmt.Sprintf(format, args...))
}

// newHost returns the read-only part of the API.
func (n *node) newHost() *host.Host {
	return host.New(host.Options{
		Machine: n.machine, Version: n.bootInfo.Version, Platform: n.bootInfo.Platform, Kernel: "6.18.44-talos", Cmdline: n.bootInfo.Cmdline,
		BootedAt: n.bootedAt, BootID: n.bootID, Hostname: n.hostname, Links: func() []string { return []string{n.linkName()} }, ControlPlane: n.isControlPlane,
		Addresses: func() []netip.Prefix { return n.net.Load().addresses },
		SystemDisk: func() string {
			if d := n.installDisk(); d != nil {
				return d.Name
			}
			return ""
		},
		Maintenance: func() bool { return !n.isConfigured() },
		Files:       func() []host.File { return append(n.nodeFiles(), n.kube.certificateFiles()...) },
		Services:    n.processes, Pods: n.kube.runningPods, ImageExists: imageExists, UnusedImageTTL: n.world.RealDuration(unusedImageTTL),
		DownloadImage: n.downloadImage,
		TimeServers:   func() []string { return []string{"time.cloudflare.com"} },
		Logs:          n.logs, Dmesg: n.dmesg,
	})
}

// nodeFiles returns the files specific to this node.
func (n *node) nodeFiles() []host.File {
	files := []host.File{{Path: "/etc/hostname", Contents: []byte(n.hostname() + "\n")}}
	if data := n.readFile(stateLabel, configFile); data != nil {
		files = append(files, host.File{Path: "/system/state/config.yaml", Mode: 0o600, Contents: data})
	}
	if n.isControlPlane() && n.diskWithPartition(ephemeralLabel) != nil {
		files = append(files, host.File{Path: "/var/lib/etcd", Dir: true})
	}
	if data := n.etcd.readData(); data != nil {
		db := host.File{Path: "/var/lib/etcd/member/snap/db", Mode: 0o600, Size: databaseFileSize}
		if e, m := n.env.Clusters.findEtcdMember(n, data.Etcd, data.Member); m != nil {
			db.Generate = func() []byte { return n.buildEtcdDatabase(e, m) }
		}
		files = append(files, db)
	}
	return files
}

func (n *node) processes() []host.Process {
	var list []host.Process
	for _, s := range n.services.listRunning() {
		if s.isProcess {
			list = append(list, host.Process{Service: s.id, PID: s.pid, Command: s.id, Args: n.serviceArgs(s.id), Container: strings.HasPrefix(s.startMessage, "Started task")})
		}
	}
	return list
}

// serviceArgs returns a service's command line. etcd keeps its original arguments, because a new config does not restart it.
func (n *node) serviceArgs(id string) string {
	n.mu.Lock()
	cfg := n.startupConfig
	n.mu.Unlock()
	if id != "etcd" || cfg == nil || cfg.RawV1Alpha1() == nil || cfg.RawV1Alpha1().ClusterConfig == nil || cfg.RawV1Alpha1().ClusterConfig.EtcdConfig == nil {
		return id
	}
	args := cfg.RawV1Alpha1().ClusterConfig.EtcdConfig.ExtraArgs()
	for _, name := range slices.Sorted(maps.Keys(args)) {
		id += " --" + name + "=" + strings.Join(args[name], ",")
	}
	return id
}

func cloneMeta(m map[uint8]string) map[uint8]string {
	c := make(map[uint8]string, len(m))
	for k, v := range m {
		c[k] = v
	}
	return c
}

func trimDevPrefix(path string) string { return strings.TrimPrefix(path, "/dev/") }
