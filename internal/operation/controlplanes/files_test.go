package controlplanes_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (l *lab) export() string {
	l.t.Helper()
	return managetest.OK(l.Files.Export(l.t.Context(), "test", client.ExportRequest{}))(l.t).Fleet
}

func (l *lab) wantEmptyPlan(text string) {
	l.t.Helper()
	if p := l.plan(text); len(p.Changes)+len(p.Plans)+len(p.Warnings) > 0 {
		l.t.Errorf("got the changes %+v, the plans %+v and the warnings %+v for:\n%s", p.Changes, p.Plans, p.Warnings, text)
	}
}

// wantRefusedAt checks that the files have a refusal at the line that contains text.
func (l *lab) wantRefusedAt(r client.FleetFiles, text string) {
	l.t.Helper()
	lines := strings.Split(r.Files[0].Text, "\n")
	p := managetest.OK(l.Files.Plan(l.t.Context(), r))(l.t)
	if !slices.ContainsFunc(p.Refusals, func(p client.FileProblem) bool { return p.Line > 0 && strings.Contains(lines[p.Line-1], text) }) {
		l.t.Errorf("got the refusals %+v, want one at %q in:\n%s", p.Refusals, text, r.Files[0].Text)
	}
	r.Monthly = "9999"
	if _, err := l.Files.Apply(l.t.Context(), "test", r); err == nil {
		l.t.Errorf("the files were applied despite %q", text)
	}
}

func TestMistakesAreRefusedAtTheirLineBeforeAnythingIsBought(t *testing.T) {
	const valid = `kind: Cluster
name: prod
cloud:
  account: cloud
  controlPlanes:
    type: cpx22
    locations: [fsn1]
    count: 3
addons:
  - {name: metrics-server}
---
kind: NodePool
name: prod/web
type: cpx32
locations: [nbg1]
count: 2
`
	inLab(t, func(t *testing.T, l *lab) {
		if _, err := l.Files.Apply(t.Context(), "test", files(valid)); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("without consent to the cost, the apply returned %v", err)
		}
		for old, wrong := range map[string]string{
			"account: cloud": "account: clod", "cpx22": "cpx23", "fsn1": "fsn9", "count: 3": "count: 4",
			"cpx32": "cpx33", "nbg1": "nbg9", "count: 2": "count: -1", "{name: metrics-server}": "{name: metrics-server, version: 0.0.9}",
		} {
			l.wantRefusedAt(files(strings.Replace(valid, old, wrong, 1)), wrong)
		}
		l.wantLedger()
	})
}

func TestAnExportStaysValidThroughARepairAndCanBeCopied(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, l *lab) {
		export := l.export()
		l.wantEmptyPlan(export)
		l.wantEmptyPlan(clusterFile("cpx22", 3))
		for _, o := range managetest.OK(l.Store.Orders(t.Context(), store.OrderFilter{}))(t) {
			if o.GroupID != "" { // a replica of an earlier release would repair or delete it
				t.Errorf("%s is in a node pool", o.Name)
			}
		}

		l.deleteAtHetzner("1")
		l.applyAndWait(export)
		l.wantMembers("2", "3", "4")
		l.wantEmptyPlan(export)
		if now := l.export(); now != export {
			t.Errorf("the export changed from\n%s\nto\n%s", export, now)
		}

		prod := l.ClusterRecord(t)
		copied := strings.Replace(clusterFile("cpx22", 1), "prod", "stage", 1)
		l.wantRefusedAt(files(copied+"secrets: |\n  "+strings.ReplaceAll(string(prod.Secrets), "\n", "\n  ")), "secrets:")
		l.wantRefusedAt(files(strings.Replace(copied, "createLoadBalancer: true", "", 1)+"endpoint: "+prod.Endpoint), "endpoint:")
		backups := fmt.Sprintf("backups: {to: %q, recipient: %s}", t.TempDir(), managetest.OK(age.GenerateX25519Identity())(t).Recipient())
		l.applyAndWait(clusterFile("cpx22", 3) + backups)
		l.wantRefusedAt(files(copied+backups), "backups:")
		l.applyAndWait(copied)
		stage := managetest.OK(l.Store.Cluster(t.Context(), "stage"))(t)
		if slices.Equal(stage.Secrets, prod.Secrets) || stage.Endpoint == prod.Endpoint || stage.CloudNetwork != "stage" {
			t.Errorf("the copy has the endpoint %s and the network %s, or the same secrets", stage.Endpoint, stage.CloudNetwork)
		}
		l.wantMembers("2", "3", "4")
	})
}

func TestFilesDeleteNothingByOmission(t *testing.T) {
	const addons = "addons: [{name: metrics-server}]\n" // it brings a patch
	file := clusterFile("cpx22", 1) + "--- {kind: NodePool, name: prod/web, type: cpx22, locations: [fsn1], count: 0}"
	inLab(t, func(t *testing.T, l *lab) {
		l.applyAndWait(strings.Replace(file, "cloud:", addons+"cloud:", 1))
		l.applyAndWait(l.export())
		before := l.ClusterRecord(t)
		for _, text := range []string{
			"kind: Cluster\nname: prod\n", strings.ReplaceAll(file, "true", "false"), file,
		} {
			l.applyAndWait(strings.Replace(text, "name: prod\n", "name: prod\n"+addons, 1))
			c := l.ClusterRecord(t)
			if c.Endpoint != before.Endpoint || c.LoadBalancer != before.LoadBalancer || c.CloudNetwork != before.CloudNetwork {
				t.Fatalf("after\n%s\nthe cluster has %q, %q and %q", text, c.Endpoint, c.LoadBalancer, c.CloudNetwork)
			}
			if diff := l.ConfigDiff(t); diff != "" {
				t.Fatalf("after\n%s\nthe nodes differ in %s", text, diff)
			}
		}

		roll := files(clusterFile("cpx32", 1))
		roll.Monthly = "9999"
		if _, err := l.Files.Apply(t.Context(), "test", roll); fleet.KindOf(err) != fleet.Refused {
			t.Errorf("without consent to the deletion, a new type returned %v", err)
		}
		prune := files("{kind: Config, name: base}")
		prune.Prune = true
		if p := managetest.OK(l.Files.Plan(t.Context(), prune))(t); len(p.Refusals) == 0 || !strings.Contains(p.Refusals[0].Hint, "down prod") {
			t.Errorf("a prune has the refusals %+v", p.Refusals)
		}
		l.wantLedger("1 cpx22 fsn1")
	})
}

func TestARepeatedApplyWaitsForARollAndNamesHowToFinishACancelledOne(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, l *lab) {
		text := clusterFile("cpx32", 1)
		r := files(text)
		r.GroupConsent = l.plan(text).Consent
		started := managetest.OK(l.Files.Apply(t.Context(), "test", r))(t).Operations
		if again := l.plan(text).Operations; !slices.Equal(again, started) {
			t.Errorf("a second plan waits for %q, want %q", again, started)
		}

		for len(l.Sim.Nodes()) < 2 {
			time.Sleep(l.WorldSecond())
		}
		managetest.Must(t, l.Ops.Cancel(t.Context(), "test", started[0]))
		l.wait(started[0], fleet.Cancelled)
		time.Sleep(600 * l.WorldSecond())
		l.wantRefusal(fleet.Refused, "--type cpx32")
		faults, _, err := health.Check(t.Context(), l.Ops, l.ClusterRecord(t))
		if !slices.ContainsFunc(faults, func(f fleet.Fault) bool { return f.Check == fleet.FaultSpec }) {
			t.Errorf("health has the faults %+v, %v", faults, err)
		}
		l.changeAndWait(`"type": "cpx32"`)
		l.wantLedger("-1 cpx22 fsn1", "2 cpx32 fsn1")
	})
}

func TestFilesReplaceADeletedLoadBalancerAndSayThatLocationsMoveNothing(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, l *lab) {
		if p := l.plan(strings.Replace(clusterFile("cpx22", 1), "fsn1, ", "", 1)); len(p.Warnings) != 1 {
			t.Errorf("new locations give the warnings %+v", p.Warnings)
		}

		l.wantRefusedAt(files(strings.Replace(clusterFile("cpx22", 1), "hel1", "sin", 1)), "sin")

		path := fmt.Sprint("/load_balancers/", l.Sim.Cloud.LoadBalancers(operationtest.CloudToken)[0].ID)
		managetest.Must(t, l.Sim.Cloud.Call(operationtest.CloudToken, "DELETE", path, nil, nil))
		l.ClockOffset.Add(int64(time.Hour))
		_ = l.Reconciler.KeepBalancers(t.Context()) // it reports the loss
		l.applyAndWait(clusterFile("cpx22", 1))
		all := l.Sim.Cloud.LoadBalancers(operationtest.CloudToken)
		if endpoint := l.ClusterRecord(t).Endpoint; len(all) != 1 || endpoint != fleet.EndpointAt(all[0].PublicNet.IPv4.IP) {
			t.Errorf("the endpoint is %s, with %d load balancers", endpoint, len(all))
		}
	})
}

// busyDriver calls work whenever a plan lists the project's servers.
type busyDriver struct {
	provider.ResourceDriver
	work func()
}

func (d busyDriver) List(ctx context.Context) (provider.Listing, error) {
	d.work()
	return d.ResourceDriver.List(ctx)
}

func TestABusyClusterDoesNotFailTheApplyOfAnother(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		other := client.NewCluster{Name: "busy", Endpoint: "https://192.0.2.1:6443"}
		managetest.OK(l.Manager.CreateCluster(t.Context(), "test", other))(t)
		var changes atomic.Int32
		l.WrapDriver = func(d provider.Driver) provider.Driver {
			return busyDriver{d.(provider.ResourceDriver), func() {
				patch := fleet.Patch{Name: fmt.Sprint("p", changes.Add(1)), Text: managetest.SysctlPatch("a.b", "1")}
				_, _ = l.Manager.AddPatch(t.Context(), "test", managetest.ClusterLayer("busy"), patch, -1, patches.SaveOptions{})
			}}
		}
		l.applyAndWait(strings.ReplaceAll(clusterFile("cpx22", 1), "true", "false"))
		l.wantLedger("1 cpx22 fsn1")
		records := managetest.OK(l.Manager.Renderer.Records(t.Context()))(t)
		if busy, _ := records.FindCluster("busy"); len(records.Layer(fleet.ScopeCluster, busy.ID).Patches) < 2 {
			t.Error("the other cluster did not change during both the plan and the apply")
		}
	})
}

func TestAReaderCanPlanACloudCluster(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		reader := &rights.Caller{Person: "ben", Rights: rights.Set{{Level: rights.Level{Role: rights.Reader}}}}
		ctx := rights.WithCaller(t.Context(), reader)
		text := clusterFile("cpx22", 3) + "addons: [{name: metrics-server}]"
		if p := managetest.OK(l.Files.Plan(ctx, files(text)))(t); len(p.Refusals) > 0 || p.Consent.Monthly == "" {
			t.Errorf("got the refusals %+v and the cost %q", p.Refusals, p.Consent.Monthly)
		}
		wrong := files(strings.Replace(text, "server}", "server, version: 9.9.9}", 1))
		if p := managetest.OK(l.Files.Plan(ctx, wrong))(t); len(p.Refusals) != 1 {
			t.Errorf("an unknown version gives the refusals %+v", p.Refusals)
		}
	})
}

func TestAnExistingClusterOptsInWithoutAChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &lab{operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1"), t}
		s := l.Server(t, "control-plane-1")
		field := "cloud: {controlPlanes: {type: " + s.Product + ", locations: [fsn1], count: 1}}\n"
		text := strings.Replace(l.export(), "name: prod\n", "name: prod\n"+field, 1)
		if p := l.plan(text); len(p.Changes) != 1 || len(p.Plans)+len(p.MachineConfigs.Groups) > 0 {
			t.Fatalf("got the changes %+v, the plans %+v and the configs %+v", p.Changes, p.Plans, p.MachineConfigs.Groups)
		}
		l.applyAndWait(text)
		l.wantEmptyPlan(l.export())
	})
}

func TestAPredecessorKeepsFilesFromBuying(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		request := map[string]any{
			"name": "prod-control-plane-1", "server_type": "cpx22", "image": "debian-12", "location": "fsn1",
			"labels": map[string]string{provider.ManagerLabel: "another", provider.OrderLabel: "its-order"},
		}
		managetest.Must(t, l.Sim.Cloud.Call(operationtest.CloudToken, "POST", "/servers", request, nil))
		l.wantRefusedAt(files(clusterFile("cpx22", 3)), "cloud:")
		l.wantLedger("1 cpx22 fsn1")
		if _, err := l.Store.Cluster(t.Context(), "prod"); fleet.KindOf(err) != fleet.NotFound {
			t.Errorf("the cluster was stored: %v", err)
		}
	})
}
