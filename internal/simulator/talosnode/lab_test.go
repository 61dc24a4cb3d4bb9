package talosnode_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	configmachine "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/simulator/kubeapi"
	"github.com/talos-manager/talos-manager/internal/simulator/talosnode"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// speed is the speed of the test worlds. A boot takes a fifth of a second.
const speed = 150 / raceSlowdown

// lab is a world with Talos machines, one cluster's secrets and a config server.
type lab struct {
	t        *testing.T
	world    *world.World
	bundle   *secrets.Bundle
	version  string     // of Talos
	kind     world.Kind // of the machines that it starts
	server   *configServer
	clusters *talosnode.Clusters
}

// configServer serves GET /config with a replaceable handler.
type configServer struct {
	mu          sync.Mutex
	handler     func(w http.ResponseWriter, r *http.Request)
	queries     []string
	remoteAddrs []string
}

func (s *configServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.queries = append(s.queries, r.URL.RawQuery)
	s.remoteAddrs = append(s.remoteAddrs, r.RemoteAddr)
	handler := s.handler
	s.mu.Unlock()
	handler(w, r)
}

func (s *configServer) setHandler(handler func(w http.ResponseWriter, r *http.Request)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handler = handler
}

func (s *configServer) receivedQueries() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.queries...)
}

var contracts = map[string]*config.VersionContract{"v1.12.11": config.TalosVersion1_12, "v1.13.9": config.TalosVersion1_13, "v1.14.1": config.TalosVersion1_14}

func newLab(t *testing.T, version string) *lab { return newLabAtSpeed(t, version, speed) }

func newLabAtSpeed(t *testing.T, version string, speed float64) *lab {
	t.Helper()
	w := world.New(world.Options{Speed: speed, Seed: 1, Logger: slog.New(slog.NewTextHandler(testWriter{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	t.Cleanup(w.Close)
	env := talosnode.Env{Clusters: talosnode.NewClusters(), Kubernetes: kubeapi.New(w)}
	w.BootDisk = func(m *world.Machine) world.System {
		_, info, err := world.FindBootDisk(m)
		if err != nil {
			return nil
		}
		return talosnode.New(m, info, env)
	}
	bundle, err := secrets.NewBundle(secrets.NewFixedClock(time.Now().Add(-time.Hour)), contracts[version], secrets.WithECDSAServiceAccountKey())
	if err != nil {
		t.Fatal(err)
	}

	l := &lab{t: t, world: w, bundle: bundle, version: version, server: &configServer{}, clusters: env.Clusters}
	l.server.setHandler(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "not yet", 420) })
	listener, err := w.Net.Listen("manager.sim:80")
	if err != nil {
		t.Fatal(err)
	}

	web := httptest.NewUnstartedServer(l.server)
	web.Listener.Close()
	web.Listener = listener
	web.Start()
	t.Cleanup(web.Close)
	return l
}

// startMachine adds a machine with Talos installed and powers it on.
func (l *lab) startMachine(number int64, meta map[uint8]string, args ...string) *world.Machine {
	l.t.Helper()
	m := l.world.AddMachine(world.Spec{
		Kind: l.kind, Number: number, Name: fmt.Sprintf("m%d", number), UUID: fmt.Sprintf("00000000-0000-4000-8000-%012d", number),
		IPv4: netip.AddrFrom4([4]byte{10, 5, 0, byte(number)}), BootTime: 2 * time.Second,
		Disks: []*world.Disk{{Name: "nvme0n1", Serial: fmt.Sprint("S", number), SizeBytes: 20 << 30, Transport: "nvme"}},
	})
	spec := world.ImageSpec{
		Version: l.version, Arch: "amd64", Platform: "metal", Schematic: strings.Repeat("a", 64), KernelArgs: args,
		Extensions: []string{"siderolabs/qemu-guest-agent"}, Meta: meta,
	}
	if err := world.InstallImage(m.Disks[0], spec); err != nil {
		l.t.Fatal(err)
	}
	m.PowerOn()
	return m
}

func (l *lab) generateConfig(kind configmachine.Type, hostname, endpoint string) []byte {
	l.t.Helper()
	in, err := generate.NewInput("t1", endpoint, "1.36.3", generate.WithVersionContract(contracts[l.version]), generate.WithSecretsBundle(l.bundle),
		generate.WithInstallDisk("/dev/nvme0n1"), generate.WithSkipUnattendedInstallConfig(true))
	if err != nil {
		l.t.Fatal(err)
	}
	cfg, err := in.Config(kind)
	if err != nil {
		l.t.Fatal(err)
	}
	data, err := cfg.Bytes()
	if err != nil {
		l.t.Fatal(err)
	}
	return []byte(strings.Replace(string(data), "auto: stable", "auto: off\nhostname: "+hostname, 1))
}

func (l *lab) controlPlaneConfig(m *world.Machine) []byte {
	return l.generateConfig(configmachine.TypeControlPlane, fmt.Sprintf("n%d", m.Number), "https://10.5.0.2:6443")
}

func (l *lab) workerConfig(m *world.Machine) []byte {
	return l.generateConfig(configmachine.TypeWorker, fmt.Sprintf("n%d", m.Number), "https://10.5.0.2:6443")
}

// newClient returns a client with the cluster's certificates.
func (l *lab) newClient(m *world.Machine) *client.Client {
	l.t.Helper()
	cert, err := l.bundle.GenerateTalosAPIClientCertificate(role.MakeSet(role.Admin))
	if err != nil {
		l.t.Fatal(err)
	}
	c, err := client.New(context.Background(), client.WithConfig(clientconfig.NewConfig("t1", []string{m.IPv4.String()}, l.bundle.Certs.OS.Crt, cert)),
		client.WithEndpoints(m.IPv4.String()), client.WithGRPCDialOptions(l.dialer(), fastReconnect()))
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { c.Close() })
	return c
}

// newInsecureClient returns a client for maintenance mode.
func (l *lab) newInsecureClient(m *world.Machine) *client.Client {
	l.t.Helper()
	c, err := client.New(context.Background(), client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}),
		client.WithEndpoints(m.IPv4.String()), client.WithGRPCDialOptions(l.dialer(), fastReconnect()))
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { c.Close() })
	return c
}

// dialer times out quickly, because gRPC would wait 20 s for a booting machine.
func (l *lab) dialer() grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, raceSlowdown*200*time.Millisecond)
		defer cancel()
		return l.world.Net.DialContext(ctx, "tcp", addr)
	})
}

func fastReconnect() grpc.DialOption {
	return grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 10 * time.Millisecond, Multiplier: 1, MaxDelay: 10 * time.Millisecond},
		MinConnectTimeout: 100 * time.Millisecond,
	})
}

func (l *lab) eventually(what string, cond func(ctx context.Context) bool) {
	l.t.Helper()
	deadline := time.Now().Add(raceSlowdown * 20 * time.Second)
	for time.Now().Before(deadline) {
		ctx, cancel := context.WithTimeout(context.Background(), raceSlowdown*500*time.Millisecond)
		ok := cond(ctx)
		cancel()
		if ok {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
	l.t.Fatalf("waited in vain for %s", what)
}

// waitForAPI waits until a machine's API accepts the cluster's certificates.
func (l *lab) waitForAPI(m *world.Machine) *client.Client {
	l.t.Helper()
	c := l.newClient(m)
	l.eventually("the API of "+m.Name, func(ctx context.Context) bool { _, err := c.Version(ctx); return err == nil })
	return c
}

func (l *lab) waitForMaintenance(m *world.Machine) *client.Client {
	l.t.Helper()
	c := l.newInsecureClient(m)
	l.eventually("maintenance mode of "+m.Name, func(ctx context.Context) bool {
		_, err := c.Version(ctx)
		return err == nil || status.Code(err) == codes.Unimplemented
	})
	return c
}

func (l *lab) apply(c *client.Client, data []byte) *machine.ApplyConfiguration {
	l.t.Helper()
	r, err := c.ApplyConfiguration(context.Background(), &machine.ApplyConfigurationRequest{Data: data})
	if err != nil {
		l.t.Fatal(err)
	}
	return r.GetMessages()[0]
}

// bootstrap bootstraps etcd. It retries if the API restarts at that moment, as it does when it gets its certificate.
func (l *lab) bootstrap(c *client.Client, r *machine.BootstrapRequest) {
	l.t.Helper()
	retried := false
	l.eventually("an answer to the bootstrap", func(context.Context) bool {
		err := c.Bootstrap(context.Background(), r)
		switch code := status.Code(err); {
		case err == nil, retried && code == codes.AlreadyExists:
			return true
		case code != codes.Unavailable:
			l.t.Fatal(err)
		}
		retried = true
		return false
	})
}

// startConfiguredMachine starts a machine, applies a config in maintenance mode, and returns it with a client.
func (l *lab) startConfiguredMachine(number int64, data func(*world.Machine) []byte) (*world.Machine, *client.Client) {
	l.t.Helper()
	m := l.startMachine(number, nil)
	return m, l.configure(m, data(m))
}

// configure applies a config in maintenance mode and returns a client for the configured node.
func (l *lab) configure(m *world.Machine, data []byte) *client.Client {
	l.t.Helper()
	_, err := l.waitForMaintenance(m).ApplyConfiguration(context.Background(), &machine.ApplyConfigurationRequest{Data: data})
	if err != nil && status.Code(err) != codes.Unavailable { // the API restarts with the config and may lose the response
		l.t.Fatal(err)
	}
	return l.waitForAPI(m)
}

func (l *lab) etcdMembers(c *client.Client) []*machine.EtcdMember {
	ctx, cancel := context.WithTimeout(context.Background(), raceSlowdown*time.Second)
	defer cancel()
	r, err := c.EtcdMemberList(ctx, &machine.EtcdMemberListRequest{})
	if err != nil {
		return nil
	}
	return r.GetMessages()[0].GetMembers()
}

func (l *lab) countVoters(c *client.Client) int {
	n := 0
	for _, m := range l.etcdMembers(c) {
		if !m.GetIsLearner() {
			n++
		}
	}
	return n
}

func readRecording(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// machineStage returns MachineStatus as "stage ready", such as "running true".
func machineStage(ctx context.Context, c *client.Client) string {
	s, err := safe.StateGet[*runtime.MachineStatus](ctx, c.COSI, runtime.NewMachineStatus().Metadata())
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s %t", s.TypedSpec().Stage, s.TypedSpec().Status.Ready)
}

// testWriter logs the world's warnings until the test ends.
type testWriter struct{ t *testing.T }

func (w testWriter) Write(p []byte) (int, error) {
	if w.t.Context().Err() == nil {
		w.t.Logf("%s", p)
	}
	return len(p), nil
}

// decodeRecording decodes a JSON Lines recording, skipping its first line.
func decodeRecording[T any](t *testing.T, name string) []T {
	t.Helper()
	var list []T
	for i, line := range strings.Split(strings.TrimSpace(string(readRecording(t, name))), "\n") {
		var v T
		if err := json.Unmarshal([]byte(line), &v); err != nil {
			t.Fatalf("%s line %d: %v", name, i+1, err)
		}
		if i > 0 {
			list = append(list, v)
		}
	}
	return list
}

func decodeRequest[T proto.Message](raw json.RawMessage, into T) T {
	if len(raw) > 0 {
		if err := protojson.Unmarshal(raw, into); err != nil {
			panic(err)
		}
	}
	return into
}

var longNumberPattern = regexp.MustCompile(`\b\d{10,}\b`)

// maskIDs replaces the IDs that differ from run to run.
func maskIDs(message string) string { return longNumberPattern.ReplaceAllString(message, "ID") }

func (l *lab) serviceState(ctx context.Context, c *client.Client, id string) string {
	r, err := c.ServiceInfo(ctx, id)
	if err != nil || len(r) == 0 {
		return ""
	}
	return r[0].Service.GetState()
}

// nodeUID returns the UID of the first Node in Kubernetes.
func (l *lab) nodeUID(c *client.Client) string {
	l.t.Helper()
	nodes, err := l.clientset(c).CoreV1().Nodes().List(context.Background(), metav1.ListOptions{})
	if err != nil || len(nodes.Items) == 0 {
		l.t.Fatalf("nodes: %v", err)
	}
	return string(nodes.Items[0].UID)
}

// clientset returns a Kubernetes client that uses a control plane's kubeconfig.
func (l *lab) clientset(c *client.Client) *kubernetes.Clientset {
	l.t.Helper()
	raw, err := c.Kubeconfig(context.Background())
	if err != nil {
		l.t.Fatal(err)
	}
	conf, err := clientcmd.RESTConfigFromKubeConfig(raw)
	if err != nil {
		l.t.Fatal(err)
	}
	conf.Dial = l.world.Net.DialContext
	set, err := kubernetes.NewForConfig(conf)
	if err != nil {
		l.t.Fatal(err)
	}
	return set
}

func atoi(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0
	}
	return n
}

func (l *lab) ip(n byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 5, 0, n}) }

func (l *lab) readMeta(m *world.Machine) map[uint8]string {
	l.t.Helper()
	values, err := world.ReadMeta(m.Disks[0])
	if err != nil {
		l.t.Fatal(err)
	}
	return values
}
