package cluster_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// nodeEndpoint returns the endpoint in a node's running config.
func nodeEndpoint(t *testing.T, l *operationtest.Lab, c fleet.Cluster, name string) string {
	t.Helper()
	s, err := l.Store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}

	access, err := machineconfig.Talosconfig(&c, []string{s.Address()})
	if err != nil {
		t.Fatal(err)
	}
	node, err := talos.Open(t.Context(), access, s.Address(), l.Dial)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()

	text, err := node.MachineConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	config, err := configloader.NewFromBytes(text)
	if err != nil {
		t.Fatal(err)
	}
	return config.K8sClusterConfig().ClusterEndpoint().String()
}

// With a typo in its endpoint, the cluster still comes up, reports the problem, and accepts the right endpoint.
func TestAWrongEndpointIsReportedAndChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{})
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2"})
		right := c.Endpoint
		c.Endpoint = "https://203.0.113.250:6443"
		if err := l.Store.PatchCluster(t.Context(), fleet.Cluster{ID: c.ID}, c); err != nil {
			t.Fatal(err)
		}
		l.StartEngine(t, workflow.Options{})
		l.InstallNodes(t, "control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2")
		bootstrap := l.WaitSuccess(t, l.LastBootstrap(t, c).ID)
		if !l.LogContains(t, bootstrap.ID, "its endpoint https://203.0.113.250:6443 is not") {
			t.Error("nobody says that the endpoint does not answer")
		}
		look, err := health.Inspect(t.Context(), l.Ops, c.ID)
		if problems := look.Problems(); err != nil || len(problems) != 1 || !strings.Contains(problems[0], "cluster endpoint prod https://HOST:6443") {
			t.Errorf("health says %q, %v", problems, err)
		}

		l.Machine(t, "control-plane-2").CutPower() // a dead node does not block the others
		l.Machine(t, "worker-2").CutPower()
		op, err := l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", cluster.EndpointOptions{Endpoint: right + "/"})
		if err != nil {
			t.Fatal(err)
		}
		if got := l.WaitSuccess(t, op.ID).Outcome; got != "Endpoint changed, some nodes skipped" {
			t.Errorf("outcome %q", got)
		}
		if lines, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0); strings.Count(fmt.Sprint(lines), "workers have the new endpoint") != 1 {
			t.Errorf("want one line about the workers: %v, %v", lines, err)
		}
		if !l.LogContains(t, op.ID, "still using the old endpoint: control-plane-2.") {
			t.Error("nobody says who has the old endpoint")
		}
		for _, name := range []string{"control-plane-1", "worker-1"} {
			if got := nodeEndpoint(t, l, c, name); got != right {
				t.Errorf("%s has %s", name, got)
			}
		}
		if now, err := l.Store.Cluster(t.Context(), c.ID); err != nil || now.Endpoint != right || now.Issuer != c.Endpoint {
			t.Errorf("the record has endpoint %s, issuer %s, %v", now.Endpoint, now.Issuer, err)
		}
	})
}

// Before Talos 1.14, a new endpoint invalidates the pods' tokens. The user is warned and must opt in.
func TestAnEndpointChangeOnOlderTalosNeedsConsentToInvalidateTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.13.0", "v1.35.0", "control-plane-1")
		c := l.ClusterRecord(t)
		u, err := url.Parse(c.Endpoint)
		if err != nil {
			t.Fatal(err)
		}
		options := cluster.EndpointOptions{Endpoint: "https://lb.example.com:" + u.Port()}
		op, err := l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		if op = l.Wait(t, op.ID, 30*time.Second); op.State != fleet.Failed || !strings.Contains(op.Hint, "--invalidate-tokens") {
			t.Fatalf("it is %s: %s; %s", op.State, op.Error, op.Hint)
		}
		if got := nodeEndpoint(t, l, c, "control-plane-1"); got != c.Endpoint {
			t.Errorf("the node was given %s all the same", got)
		}
		options.InvalidateTokens = true
		if op, err = l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", options); err != nil {
			t.Fatal(err)
		}
		op = l.Wait(t, op.ID, 60*time.Second) // nothing answers there yet
		if op.State != fleet.Failed || op.Step != "wait for the endpoint" || !strings.Contains(op.Hint, "forward to port 6443") {
			t.Errorf("it is %s at %q: %s; %s", op.State, op.Step, op.Error, op.Hint)
		}
		if got := nodeEndpoint(t, l, c, "control-plane-1"); got != options.Endpoint {
			t.Errorf("the node has %s", got)
		}
	})
}

func TestAnInvalidEndpointIsRefused(t *testing.T) {
	t.Parallel()
	l := operationtest.New(t)
	l.CreateCluster(t, nil, []string{"control-plane-1"})
	for _, text := range []string{"", "prod.example.com", "http://prod.example.com:6443", "https://prod.example.com"} {
		if _, err := l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", cluster.EndpointOptions{Endpoint: text}); fleet.KindOf(err) != fleet.Invalid || fleet.HintOf(err) == "" {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestAStagedConfigStopsANewEndpointBeforeItsFirstChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallInSync(t, 1)
		options := cluster.EndpointOptions{Endpoint: "https://api.example.com:6443", InvalidateTokens: true}
		stage := func() {
			l.Mu.Lock()
			defer l.Mu.Unlock()
			l.Node("worker-2").BootConfig = l.Node("worker-2").Configs[1]
		}

		l.Crash.Crashed.Store(true) // so that the config is staged after the request, but before the first step
		op, err := l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		stage()
		l.StartManager(t)
		if op = l.Wait(t, op.ID, time.Hour); op.State != fleet.Failed || op.Step != "look at the control planes" {
			t.Errorf("it is %s at %q: %s", op.State, op.Step, op.Error)
		}

		_, err = l.ClusterOps.SetEndpoint(t.Context(), "test", "prod", options)
		operationtest.WantError(t, "an order", err, "worker-2 has a machine config that is staged", "server reboot worker-2")
		f, err := l.ClusterOps.DryRunEndpoint(t.Context(), "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		operationtest.WantError(t, "a dry run", f.Problem, "worker-2 has a machine config that is staged", "server reboot worker-2")
		if now := l.ClusterRecord(t).Endpoint; now != l.Cluster.Endpoint {
			t.Errorf("the record has %s", now)
		}
	})
}
