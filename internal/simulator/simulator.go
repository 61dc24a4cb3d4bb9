// Package simulator simulates Hetzner, an image factory, rescue systems, Talos nodes and their Kubernetes, all speaking the real
// protocols over one world of machines. The manager's own drivers connect to it by base URL and dialer; there is no simulated
// driver. It imports none of the manager's code.
package simulator

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/simulator/chartrepo"
	"github.com/talos-manager/talos-manager/internal/simulator/factory"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/kubeapi"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Options configures a simulator. The zero value is an empty Hetzner in real time.
type Options struct {
	World  world.Options
	Robot  hetzner.RobotOptions
	Cloud  hetzner.CloudOptions
	Rescue rescuehost.Options
	// SkipFirstBoot makes AddDedicated and AddCloud return servers that have already booted. Otherwise the first boot would
	// consume a rescue boot that is armed in the meantime.
	SkipFirstBoot bool
	// NewKubernetes creates the world's Kubernetes. The default is kubeapi.New; see also kubeapi.NewReal.
	NewKubernetes func(*world.World) *kubeapi.Kubernetes
	// Outside dials addresses outside the world, such as the manager when machines fetch their config.
	Outside func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Addresses of the simulated services.
const (
	robotHost   = "robot.sim:80"
	cloudHost   = "cloud.sim:80"
	factoryHost = "factory.sim:80"
	chartsHost  = "charts.sim:80"
)

// ChartsURL is the URL of the chart repository, for a client that uses Dial.
const ChartsURL = "http://charts.sim"

// Simulator is a running simulation of Hetzner. The caller must close it.
type Simulator struct {
	World      *world.World
	Robot      *hetzner.Robot
	Cloud      *hetzner.Cloud
	Factory    *factory.Factory
	Charts     *chartrepo.Repository
	Kubernetes *kubeapi.Kubernetes

	options    Options
	clusters   *talosnode.Clusters
	servers    []*http.Server
	lastNumber int64 // of the last machine added
	addrRange  *addressRange
}

// New starts a simulator.
func New(o Options) (*Simulator, error) {
	if o.Outside == nil {
		o.Outside = (&net.Dialer{}).DialContext
	}
	if o.NewKubernetes == nil {
		o.NewKubernetes = kubeapi.New
	}
	addrRange, err := reserveAddressRange(&o.World)
	if err != nil {
		return nil, err
	}

	w := world.New(o.World)
	o.Outside = dropReserved(w.Net, o.Outside)
	s := &Simulator{World: w, options: o, addrRange: addrRange, clusters: talosnode.NewClusters()}
	s.Factory = factory.New(s.World, factory.Options{})
	s.Charts = chartrepo.New()
	s.Kubernetes = o.NewKubernetes(s.World)
	o.Cloud.Install = s.installCloudImage
	o.Cloud.Addresses = s.cloudAddresses
	s.Robot = hetzner.NewRobot(s.World, o.Robot)
	s.Cloud = hetzner.NewCloud(s.World, o.Cloud)
	s.Kubernetes.Cloud = s.Cloud.Call
	o.Rescue.DialExternal = o.Outside
	nodes := talosnode.Env{
		Clusters: s.clusters, Kubernetes: s.Kubernetes, Outside: o.Outside,
		UserData:  func(m *world.Machine) []byte { return []byte(s.Cloud.UserData(m)) },
		Schematic: s.lookupSchematic,
	}
	s.World.BootRescue = func(m *world.Machine, r world.Rescue) world.System { return rescuehost.New(m, r, o.Rescue) }
	s.World.BootDisk = func(m *world.Machine) world.System {
		_, boot, err := world.FindBootDisk(m)
		switch {
		case err == nil:
			return talosnode.New(m, boot, nodes)
		case m.OldSystem:
			return rescuehost.NewOldSystem(m, o.Rescue)
		}
		return nil
	}
	s.World.BootKernel = func(m *world.Machine, boot world.BootInfo) world.System { return talosnode.New(m, boot, nodes) }

	services := map[string]http.Handler{
		robotHost: s.Robot, cloudHost: s.Cloud, factoryHost: s.Factory, chartsHost: s.Charts,
	}
	for host, handler := range services {
		if err := s.serve(host, handler); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

func (s *Simulator) serve(host string, handler http.Handler) error {
	l, err := s.World.Net.Listen(host)
	if err != nil {
		return fmt.Errorf("simulate %s: %w", host, err)
	}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(s.World.Log.Handler(), slog.LevelDebug)}
	s.servers = append(s.servers, server)
	go server.Serve(l) //nolint:errcheck // ends with Close
	return nil
}

// Close stops all services and machines.
func (s *Simulator) Close() {
	for _, server := range s.servers {
		server.Close()
	}
	s.World.Close()
	s.addrRange.release()
}

// Dial connects to a simulated machine or service as the world's default client, and uses Options.Outside for other addresses.
func (s *Simulator) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return s.orOutside(s.World.Net.DialContext)(ctx, network, addr)
}

// DialFrom returns Dial for another client, such as a second replica, a manager behind NAT or a stranger.
func (s *Simulator) DialFrom(c world.Client) world.DialFunc {
	return s.orOutside(s.World.Net.ClientDialer(c))
}

func (s *Simulator) orOutside(inside dialer) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if s.World.Net.Contains(addr) || strings.HasPrefix(network, "udp") && world.IsReserved(addr) {
			return inside(ctx, network, addr)
		}
		return s.options.Outside(ctx, network, addr)
	}
}

// RobotURL, CloudURL and FactoryURL return the base URLs for a client that uses Dial.
func (s *Simulator) RobotURL() string   { return "http://robot.sim" }
func (s *Simulator) CloudURL() string   { return "http://cloud.sim/v1" }
func (s *Simulator) FactoryURL() string { return "http://factory.sim" }

// ExposedRobotURL, ExposedCloudURL and ExposedFactoryURL return the base URLs for any client on this host, or "" if the world is
// not exposed.
func (s *Simulator) ExposedRobotURL() string   { return s.exposedURL(robotHost, "") }
func (s *Simulator) ExposedCloudURL() string   { return s.exposedURL(cloudHost, "/v1") }
func (s *Simulator) ExposedFactoryURL() string { return s.exposedURL(factoryHost, "") }

// ExposedChartsURL is like ExposedFactoryURL, for the chart repository.
func (s *Simulator) ExposedChartsURL() string { return s.exposedURL(chartsHost, "") }

// SSHPort returns the port on which an exposed world serves its machines' SSH.
func (s *Simulator) SSHPort() int {
	if s.options.World.Unprivileged {
		return 2222
	}
	return 22
}

func (s *Simulator) exposedURL(host, path string) string {
	if addr := s.World.Net.RealAddr(host); addr != "" {
		return "http://" + addr + path
	}
	return ""
}

// lookupSchematic returns the extensions and kernel arguments that a schematic's installer image installs.
func (s *Simulator) lookupSchematic(id string) (talosnode.Schematic, bool) {
	spec, err := s.Factory.ImageSpec(id, latestTalosVersion(), "metal", "amd64")
	if err != nil {
		return talosnode.Schematic{}, false
	}
	return talosnode.Schematic{Extensions: spec.Extensions, KernelArgs: spec.KernelArgs}, true
}

// latestTalosVersion returns the newest stable Talos version that the factory offers.
func latestTalosVersion() string {
	newest := ""
	for _, v := range factory.Versions() {
		if !strings.Contains(v, "-") {
			newest = v
		}
	}
	return newest
}

// installCloudImage installs the image of a new Cloud server: Talos if the image names a Talos version, otherwise a stock system that
// answers SSH.
func (s *Simulator) installCloudImage(m *world.Machine, image string) {
	spec, err := s.Factory.ImageSpec(factory.VanillaID, image, "hcloud", m.Arch)
	if err == nil {
		err = world.InstallImage(m.Disks[0], spec)
	}
	if m.OldSystem = err != nil; m.OldSystem {
		s.installStockSystem(m, world.StockSystem{Image: image, ServerID: m.Number, UserData: s.Cloud.UserData(m)})
	}
}

// installStockSystem writes a system to the first disk of a powered-off machine.
func (s *Simulator) installStockSystem(m *world.Machine, system world.StockSystem) {
	if err := system.Install(m.Disks[0]); err != nil {
		s.World.Log.Error("the image is not on the disk", "machine", m.Name, "error", err)
	}
}

func (s *Simulator) addressesFor(kind world.Kind, number int64) (netip.Addr, netip.Prefix) {
	net4 := s.addrRange.ipv4Prefix(kind)
	v4 := netip.AddrFrom4([4]byte{net4[0], net4[1], byte(number / 250), byte(number%250 + 1)})
	v6 := netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, byte(kind), byte(number >> 16), byte(number >> 8), byte(number)})
	return v4, netip.PrefixFrom(v6, 64)
}

func (s *Simulator) cloudAddresses(id int64) (netip.Addr, netip.Prefix) {
	return s.addressesFor(world.Cloud, id%60000)
}

// AddDedicated adds a dedicated server with two empty NVMe disks to a Robot login.
func (s *Simulator) AddDedicated(login, name string) *world.Machine {
	return s.addDedicated(login, name, func(*world.Spec) {})
}

// AddAuctionARM adds an ARM server from the auction. Robot's product name does not reveal its architecture.
func (s *Simulator) AddAuctionARM(login, name string) *world.Machine {
	return s.addDedicated(login, name, func(m *world.Spec) {
		m.Product, m.Arch, m.UEFI, m.CPU, m.Cores, m.MemoryBytes = "Server Auction", "arm64", true, "Neoverse-N1", 80, 128<<30
	})
}

func (s *Simulator) addDedicated(login, name string, change func(*world.Spec)) *world.Machine {
	s.lastNumber++
	n := s.lastNumber
	v4, v6 := s.addressesFor(world.Dedicated, n)
	gateway := netip.AddrFrom4([4]byte{v4.As4()[0], v4.As4()[1], v4.As4()[2], 254})
	spec := world.Spec{
		Kind: world.Dedicated, Number: 2_000_000 + n, Name: name, Project: login,
		Product: "AX41-NVMe", Location: fmt.Sprintf("FSN1-DC%d", n%18+1), IPv4: v4, IPv6Net: v6, Gateway: gateway,
		Disks: []*world.Disk{s.newNVMeDisk("nvme0n1", 2*n), s.newNVMeDisk("nvme1n1", 2*n+1)},
	}
	change(&spec)
	m := s.World.AddMachine(spec)
	s.powerOn(m)
	return m
}

func (s *Simulator) powerOn(m *world.Machine) {
	if s.options.SkipFirstBoot {
		m.StartBooted()
		return
	}
	m.PowerOn()
}

func (s *Simulator) newNVMeDisk(name string, n int64) *world.Disk {
	return &world.Disk{
		Name: name, Model: "SAMSUNG MZVL2512HCJQ-00B00", Serial: fmt.Sprintf("S675NX1T%06d", n),
		WWN: fmt.Sprintf("eui.002538b3%08x", n), SizeBytes: 512110190592, Transport: "nvme",
	}
}

// AddCloud adds a Cloud server with one disk to a project. It is powered on, with a stock system that answers SSH.
func (s *Simulator) AddCloud(token, name string) *world.Machine {
	s.lastNumber++
	n := s.lastNumber
	v4, v6 := s.addressesFor(world.Cloud, n)
	m := s.World.AddMachine(world.Spec{
		Kind: world.Cloud, Number: 4_000_000 + n, Name: name, Project: token,
		Product: "cx33", Location: "fsn1", IPv4: v4, IPv6Net: v6, Gateway: netip.AddrFrom4([4]byte{172, 31, 1, 1}),
		Cores: 4, MemoryBytes: 8 << 30, OldSystem: true,
		Disks: []*world.Disk{{Name: "sda", Model: "QEMU HARDDISK", Serial: fmt.Sprintf("drive-scsi0-0-0-0-%d", n), SizeBytes: 81604378624, Transport: "scsi"}},
	})
	s.installStockSystem(m, world.StockSystem{Image: hetzner.DefaultImage, ServerID: m.Number})
	s.powerOn(m)
	return m
}
