package talosnode

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// healthCheck is one line of talosctl health.
type healthCheck struct {
	name  string
	check func([]netip.Addr) error // nil: always passes
}

// HealthCheck implements cluster.ClusterServiceServer. It runs the checks in the order of talosctl health, retrying each until it passes.
func (ms *machineServer) HealthCheck(in *cluster.HealthCheckRequest, out grpc.ServerStreamingServer[cluster.HealthCheckProgress]) error {
	n := ms.node
	if !n.isControlPlane() {
		return controlPlaneOnlyError("cluster health check")
	}
	ctx, cancel := context.WithTimeout(out.Context(), in.GetWaitTimeout().AsDuration())
	defer cancel()
	nodes, err := n.nodesToCheck(in.GetClusterInfo())
	if err != nil {
		return err
	}

	names := make([]string, 0, len(nodes))
	for _, a := range nodes {
		names = append(names, a.String())
	}
	if err := out.Send(&cluster.HealthCheckProgress{Message: fmt.Sprintf("discovered nodes: %q", names)}); err != nil {
		return err
	}

	for _, c := range n.healthChecks() {
		if err := n.waitForHealthCheck(ctx, c, nodes, out); err != nil {
			return err
		}
	}
	return nil
}

// waitForHealthCheck retries a check until it passes, and sends progress whenever the message changes.
func (n *node) waitForHealthCheck(ctx context.Context, c healthCheck, nodes []netip.Addr, out grpc.ServerStreamingServer[cluster.HealthCheckProgress]) error {
	lastLine := ""
	report := func(progress string) error {
		if line := "waiting for " + c.name + ": " + progress; line != lastLine {
			lastLine = line
			return out.Send(&cluster.HealthCheckProgress{Message: line})
		}
		return nil
	}
	if err := report("..."); err != nil {
		return err
	}

	for {
		var checkErr error
		if c.check != nil {
			checkErr = c.check(nodes)
		}
		if checkErr == nil {
			return report("OK")
		}
		if err := report(checkErr.Error()); err != nil {
			return err
		}
		if !n.sleep(ctx, 5*time.Second) {
			return status.Error(codes.DeadlineExceeded, "context deadline exceeded")
		}
	}
}

// nodesToCheck returns the nodes named in info, or else the cluster's members.
func (n *node) nodesToCheck(info *cluster.ClusterInfo) ([]netip.Addr, error) {
	var list []netip.Addr
	for _, s := range slices.Concat(info.GetControlPlaneNodes(), info.GetWorkerNodes()) {
		a, err := netip.ParseAddr(s)
		if err != nil {
			return nil, err
		}
		list = append(list, a)
	}
	if len(list) > 0 {
		return list, nil
	}
	for _, m := range n.env.Clusters.discoveredMembers(n) {
		list = append(list, m.address)
	}
	return list, nil
}

func (n *node) healthChecks() []healthCheck {
	return []healthCheck{
		{"etcd to be healthy", n.checkEachNode(func(o *node) error { return o.checkServiceHealthy("etcd", o.isControlPlane()) })},
		{"etcd members to be consistent across nodes", n.checkSameEtcd},
		{"etcd members to be control plane nodes", nil},
		{"apid to be ready", n.checkEachNode(func(o *node) error { return o.checkServiceHealthy("apid", true) })},
		{"all nodes memory sizes", nil},
		{"all nodes disk sizes", nil},
		{"no diagnostics", nil},
		{"kubelet to be healthy", n.checkEachNode(func(o *node) error { return o.checkServiceHealthy("kubelet", true) })},
		{"all nodes to finish boot sequence", n.checkEachNode(func(o *node) error { return o.checkBootFinished() })},
		{"all k8s nodes to report", n.checkEachNode(func(o *node) error { return o.checkNodeRegistered() })},
		{"all control plane static pods to be running", n.checkEachNode(func(o *node) error { return o.checkStaticPodsRunning() })},
		{"all control plane components to be ready", nil},
		{"all k8s nodes to report ready", n.checkEachNode(func(o *node) error { return o.checkNodeReady() })},
		{"kube-proxy to report ready", nil},
		{"coredns to report ready", nil},
		{"all k8s nodes to report schedulable", nil},
	}
}

// checkEachNode returns a check that applies check to every node. A node that is not running fails as unreachable.
func (n *node) checkEachNode(check func(*node) error) func([]netip.Addr) error {
	return func(nodes []netip.Addr) error {
		running := n.env.Clusters.runningNodes(n)
		for _, a := range nodes {
			i := slices.IndexFunc(running, func(o *node) bool { return o.isOwnAddress(a.String()) })
			if i < 0 {
				return fmt.Errorf("1 error occurred:\n\t* %s: rpc error: code = Unavailable desc = connection error: desc = "+
					"\"transport: Error while dialing: dial tcp %s:50000: connect: no route to host\"", a, a)
			}
			if err := check(running[i]); err != nil {
				return err
			}
		}
		return nil
	}
}

func (n *node) checkServiceHealthy(id string, required bool) error {
	if !required || n.services.isUp(id) {
		return nil
	}
	return fmt.Errorf("1 error occurred:\n\t* %s: service is not healthy: %s", n.primaryAddress(), id)
}

// checkSameEtcd fails if the control planes belong to different etcd clusters.
func (n *node) checkSameEtcd(nodes []netip.Addr) error {
	own, _ := n.etcd.runningMembership()
	return n.checkEachNode(func(o *node) error {
		if !o.isControlPlane() {
			return nil
		}
		if e, _ := o.etcd.runningMembership(); e != own {
			return fmt.Errorf("%s: etcd member is not consistent with the other nodes", o.primaryAddress())
		}
		return nil
	})(nodes)
}

func (n *node) checkBootFinished() error {
	if s := n.status.current(); resourceStages[s.stage].String() != "running" {
		return fmt.Errorf("1 error occurred:\n\t* %s: expected machine stage running, got %s", n.primaryAddress(), resourceStages[s.stage])
	}
	return nil
}

func (n *node) checkNodeRegistered() error {
	if n.kube.isRegistered() {
		return nil
	}
	return fmt.Errorf("can't find expected node with IPs [%q]", n.primaryAddress())
}

func (n *node) checkNodeReady() error {
	if n.kube.nodeProblem() == "" {
		return nil
	}
	return fmt.Errorf("some nodes are not ready: [%s]", n.kube.nodeName())
}

func (n *node) checkStaticPodsRunning() error {
	if n.env.Kubernetes == nil || !n.isControlPlane() || n.kube.servingClusterKey() != "" {
		return nil
	}
	return fmt.Errorf("missing static pods on node %s: [kube-system/kube-apiserver kube-system/kube-controller-manager kube-system/kube-scheduler]", n.primaryAddress())
}
