package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestAPlanReadsWhatANodeRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1"}, nil)
		l.BootNodes(t, "control-plane-1")
		plan := func() patches.Plan {
			t.Helper()
			p, err := l.Manager.Plan(t.Context(), patches.Change{}, patches.PlanOptions{Running: l.Ops.RunningConfig})
			if err != nil || len(p.Unreachable) > 0 || len(p.Broken) > 0 {
				t.Fatalf("plan %+v, %v", p, err)
			}
			return p
		}
		if p := plan(); len(p.Groups) != 0 || len(p.Unchanged) != 1 {
			t.Errorf("it runs something else than it was given: %s", diff.Format(p.Groups[0].Diff, p.Groups[0].Prediction))
		}
		cluster := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: "prod"}
		patch := fleet.Patch{Name: "swap", Text: "machine: {sysctls: {vm.swappiness: \"1\"}}"}
		if _, err := l.Manager.AddPatch(t.Context(), "test", cluster, patch, -1, patches.SaveOptions{}); err != nil {
			t.Fatal(err)
		}
		p := plan()
		if len(p.Groups) != 1 || p.Groups[0].From != patches.FromRunning || !p.Groups[0].Servers[0].IsNode || p.Groups[0].Prediction.Reboots {
			t.Fatalf("plan %+v", p)
		}
		if text := diff.Format(p.Groups[0].Diff, nil); strings.Count(text, "\n") != 3 || !strings.Contains(text, "vm.swappiness") || !strings.Contains(text, `set by cluster prod, patch "swap"`) {
			t.Errorf("difference:\n%s", text)
		}
		// Nodes are never downgraded.
		_, err := l.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{KubernetesVersion: new("v1.35.0")})
		if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), "older than the running") {
			t.Errorf("another version for a running cluster: %v", err)
		}
		l.Sim.Close() // all nodes become unreachable
		p, err = l.Manager.Plan(t.Context(), patches.Change{}, patches.PlanOptions{Running: l.Ops.RunningConfig})
		if err != nil || len(p.Unreachable) != 1 || len(p.Unreachable[0].Servers) != 1 {
			t.Errorf("plan without the node: %+v, %v", p, err)
		}
	})
}

func TestWhatNodesRunIsAcceptedIntoTheSettings(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		checkAccept(t, operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2"))
	})
}

// addDocumentByHand adds a document to the machine configs of nodes, as a user would with talosctl.
func addDocumentByHand(t *testing.T, l *operationtest.Lab, name, url string, nodes ...string) {
	t.Helper()
	for _, ref := range nodes {
		s, err := l.Store.Server(t.Context(), ref)
		if err != nil {
			t.Fatal(err)
		}
		running, err := l.Ops.RunningConfig(t.Context(), s)
		if err != nil {
			t.Fatal(err)
		}
		node, err := l.Ops.Connect(t.Context(), s)
		if err != nil {
			t.Fatal(err)
		}
		text := strings.TrimRight(string(running), "\n") + "\n---\napiVersion: v1alpha1\nkind: KmsgLogConfig\nname: " + name + "\nurl: " + url + "\n"
		err = node.ApplyConfig(t.Context(), []byte(text), talos.ApplyNow)
		node.Close()
		if err != nil {
			t.Fatal(err)
		}
	}
}

// checkAccept accepts running configs into the settings: into the cluster's or a role's layer if all of its nodes run them,
// otherwise into the server's.
func checkAccept(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	planes := []string{"control-plane-1", "control-plane-2", "control-plane-3"}
	for _, c := range []struct {
		log   string
		nodes []string
		layer string
		all   int
	}{
		{"planes", planes, "role controlplane of prod", 3},
		{"every", append([]string{"worker-1", "worker-2"}, planes...), "cluster prod", 5},
		{"alone", []string{"worker-1"}, "server worker-1", 1},
	} {
		addDocumentByHand(t, l, c.log, "tcp://10.5.0.1:5140/", c.nodes...)
		how := manage.AcceptOptions{DryRun: true}
		tried, err := l.Manager.Accept(t.Context(), "test", c.nodes[0], l.Ops.SettledConfig, how)
		if err != nil || len(tried.Layers) == 0 || tried.Layers[0].String() != c.layer || tried.Layers[0].Nodes != c.all || len(tried.Accepted) != 1 || len(tried.Skipped) != 0 {
			t.Fatalf("%s: %+v, %v; %s", c.log, tried, err, fleet.HintOf(err))
		}
		if d := l.ConfigDiff(t); !strings.Contains(d, "KmsgLogConfig "+c.log) {
			t.Errorf("%s: a trial was written, there is only %q", c.log, d)
		}
		how.DryRun = false
		if _, err := l.Manager.Accept(t.Context(), "test", c.nodes[0], l.Ops.SettledConfig, how); err != nil {
			t.Fatalf("%s: %v; %s", c.log, err, fleet.HintOf(err))
		}
		if d := l.ConfigDiff(t); d != "" {
			t.Errorf("%s: the settings still differ in %s", c.log, d)
		}
	}

	addDocumentByHand(t, l, "two", "tcp://10.5.0.1:5140/", "control-plane-1", "control-plane-2")
	_, err := l.Manager.Accept(t.Context(), "test", "control-plane-1", l.Ops.SettledConfig, manage.AcceptOptions{Scope: fleet.ScopeRole})
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "control-plane-3 does not") || !strings.Contains(fleet.HintOf(err), "server accept control-plane-1 --layer=server") {
		t.Errorf("what only some of a role run: %v; %s", err, fleet.HintOf(err))
	}
	for _, name := range []string{"control-plane-1", "control-plane-2"} {
		if done, err := l.Manager.Accept(t.Context(), "test", name, l.Ops.SettledConfig, manage.AcceptOptions{}); err != nil || done.Layers[0].Scope != fleet.ScopeServer {
			t.Errorf("%+v, %v", done, err)
		}
	}
	if done, err := l.Manager.Accept(t.Context(), "test", "worker-1", l.Ops.SettledConfig, manage.AcceptOptions{}); err != nil || len(done.Patches)+len(done.Accepted)+len(done.Skipped) != 0 {
		t.Errorf("of a node that runs its settings: %+v, %v", done, err)
	}
}
