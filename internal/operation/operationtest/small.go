package operationtest

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// SmallCluster is a running cluster on machines of the simulated Hetzner. Its nodes implement only as much of the APIs of Talos and
// Kubernetes as operations on running nodes need. They have no disks and boot in seconds.
type SmallCluster struct {
	World *world.World
	ca    []byte
	cert  tls.Certificate // shared by all servers

	Mu                sync.Mutex
	Nodes             []*SmallNode
	Pods              []*SmallPod
	Leader            uint64
	term              uint64
	joinCount         uint64 // number of members that have joined etcd since it started
	apiDownUntil      time.Time
	etcdSlowUntil     time.Time                      // until then, a returning member lags behind
	lastOutage        time.Time                      // when a Kubernetes API request last failed
	ShutdownDelay     time.Duration                  // how long a node keeps running after a stop request; 0 means a few seconds
	Violations        []string                       // violated safety rules
	PullTime          time.Duration                  // duration of an image pull
	FaultRand         *rand.Rand                     // decides which installers and resets fail
	API               http.Handler                   // if set, replaces the built-in Kubernetes API
	OnKubeletChange   func(n *SmallNode, ready bool) // called when a kubelet starts or stops
	InstallersSucceed bool                           // disables random installer failures
}

// SmallNode is a node of a SmallCluster, running or not. The cluster's Mu guards it.
type SmallNode struct {
	c            *SmallCluster
	Name         string
	Machine      *world.Machine
	controlPlane bool
	MemberID     uint64 // in etcd

	BootID                    string    // "" while the node is down
	Voting                    bool      // its etcd member runs and votes
	lagsUntil                 time.Time // its etcd member is catching up until then
	dbSize                    int64
	KubeletUp                 bool
	lastHeartbeat             time.Time // of its kubelet
	reportedBootID            string    // the boot ID that Kubernetes has
	Deleted                   bool      // Kubernetes has no Node object for it
	Cordoned                  bool
	cordonedBy                string // value of cordonedByAnnotation
	resourceVersion           int
	faultInjected             bool      // the test, not the manager, took it down
	downSince                 time.Time // when it stopped voting
	halt                      chan world.Halt
	RunningConfig, BootConfig config.Provider
	Configs                   []config.Provider // the rendered config, and three variants
	sharesConfig              bool              // Configs are another worker's, so their hostname is not its own
	ListsNoVolumes            bool              // like Talos before 1.8
	DropsDefragment           bool              // the call is cut off before etcd gets it
	nodeVersions
	nodeData
}

// Startup times of a node, in simulated time.
const (
	smallBootTime         = 6 * time.Second
	smallEtcdStartTime    = 2 * time.Second
	smallKubeletStartTime = 3 * time.Second
)

func (c *SmallCluster) Node(name string) *SmallNode {
	i := slices.IndexFunc(c.Nodes, func(n *SmallNode) bool { return n.Name == name })
	return c.Nodes[i]
}

// Run implements world.System. It runs one boot of the node.
func (n *SmallNode) Run(ctx context.Context) world.Halt {
	c, w, haltRequests := n.c, n.c.World, make(chan world.Halt, 1)
	if !w.Sleep(ctx, smallBootTime) {
		return world.PowerOff
	}
	c.Mu.Lock()
	n.BootID, n.halt, n.RunningConfig = uuid.NewString(), haltRequests, n.BootConfig
	n.selectBootVersion()
	blank := n.Blank
	c.Mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if blank {
		return n.runMaintenance(ctx)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()

	w.Net.SetUp(n.Machine.Addresses()...)
	defer w.Net.SetDown(n.Machine.Addresses()...)
	wg.Go(func() { n.serveTalos(ctx) })
	if n.controlPlane {
		wg.Go(func() { n.serveKubernetes(ctx) })
	}
	wg.Go(func() {
		if w.Sleep(ctx, smallEtcdStartTime) && n.waitForEtcd(ctx) {
			n.SetVoting(true)
		}
		if w.Sleep(ctx, smallKubeletStartTime) {
			n.setKubelet(true)
		}
	})

	halt := world.PowerOff
	select {
	case <-ctx.Done(): // its power was cut
	case halt = <-haltRequests:
		w.Sleep(ctx, cmp.Or(c.ShutdownDelay, time.Duration(1+w.IntN(20))*time.Second)) // its pods terminate while etcd keeps running
		n.setKubelet(false)
		n.applyReset()
	}
	cancel()
	wg.Wait()
	c.Mu.Lock()
	n.KubeletUp, n.BootID = false, ""
	c.Mu.Unlock()
	n.SetVoting(false)
	return halt
}

// SetVoting starts or stops the node's etcd. It records a violation if the manager stops a control plane while another is down
// or catching up.
func (n *SmallNode) SetVoting(voting bool) {
	c := n.c
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if !n.controlPlane || n.Voting == voting {
		return
	}
	n.Voting = voting
	if voting {
		n.joinEtcd()
		n.downSince, n.faultInjected = time.Time{}, false
		if n.lagsUntil = time.Now(); c.etcdSlowUntil.After(n.lagsUntil) {
			n.lagsUntil = c.etcdSlowUntil
		}
		c.electLeader()
		return
	}

	n.downSince = time.Now()
	for _, other := range c.Nodes {
		switch {
		case other == n || !other.Member || n.faultInjected || c.Leader == 0: // without a quorum, there is none to lose
		case !other.Voting && (!other.faultInjected || time.Since(other.downSince) > c.World.RealDuration(time.Minute)):
			c.Violations = append(c.Violations, fmt.Sprintf("%s was taken away while %s was away since %s", n.Name, other.Name, other.downSince.Format(time.TimeOnly)))
		case other.Voting && other.lagsUntil.After(time.Now().Add(c.World.RealDuration(time.Minute))):
			c.Violations = append(c.Violations, fmt.Sprintf("%s was taken away while %s had to catch up", n.Name, other.Name))
		}
	}
	c.electLeader()
}

// electLeader picks a leader if there is a quorum. The caller holds Mu.
func (c *SmallCluster) electLeader() {
	var up []uint64
	members := 0
	for _, n := range c.Nodes {
		if !n.Member {
			continue
		}
		if members++; n.Voting {
			up = append(up, n.MemberID)
		}
	}
	if len(up) < members/2+1 {
		c.Leader = 0
	} else if !slices.Contains(up, c.Leader) {
		c.Leader = up[0]
		c.term++
	}
}

// requestHalt ends the current boot. Like Talos, it returns before anything stops, and ignores a second request.
func (n *SmallNode) requestHalt(halt world.Halt) (accepted bool) {
	n.c.Mu.Lock()
	defer n.c.Mu.Unlock()
	select {
	case n.halt <- halt:
		n.Stopping = true
		return true
	default:
		return false
	}
}

func (n *SmallNode) listen(port string) net.Listener {
	l, err := n.c.World.Net.Listen(net.JoinHostPort(n.Machine.IPv4.String(), port))
	if err != nil {
		panic(err) // two systems run on one machine
	}
	return l
}

func (n *SmallNode) serveTalos(ctx context.Context) {
	s := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{n.c.cert}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}})))
	machine.RegisterMachineServiceServer(s, &machineService{n: n})
	machine.RegisterImageServiceServer(s, imageService{n: n})
	machine.RegisterLifecycleServiceServer(s, &lifecycleService{n: n})
	v1alpha1.RegisterStateServer(s, &stateService{n: n})
	l := n.listen("50000")
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	<-ctx.Done()
	s.Stop()
	<-done
}

func (n *SmallNode) serveKubernetes(ctx context.Context) {
	web := &http.Server{
		Handler: http.HandlerFunc(n.c.serveAPI), ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{n.c.cert}, MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1"}},
	}
	l := n.listen("6443")
	done := make(chan struct{})
	go func() { defer close(done); _ = web.ServeTLS(l, "", "") }()
	<-ctx.Done()
	web.Close()
	<-done
}

// serveAPI serves the Kubernetes API of a control plane.
func (c *SmallCluster) serveAPI(w http.ResponseWriter, r *http.Request) {
	c.Mu.Lock()
	api := cmp.Or[http.Handler](c.API, c)
	c.Mu.Unlock()
	api.ServeHTTP(w, r)
}
