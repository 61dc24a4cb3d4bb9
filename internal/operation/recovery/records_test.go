package recovery_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestASecondRecordGetsNoNodesWhileTheFirstRuns(t *testing.T) {
	inCluster(t, smallFile, func(t *testing.T, l *lab) {
		ctx, c := t.Context(), l.ClusterRecord(t)
		for _, n := range []client.NewCluster{
			{Name: "same-ca", Endpoint: "https://other.example.com:6443", Secrets: string(c.Secrets)},
			{Name: "same-endpoint", Endpoint: c.Endpoint},
		} {
			managetest.OK(l.Manager.CreateCluster(ctx, "test", n))(t)
			_, err := l.Cloud.Quote(ctx, client.NewServers{Cluster: n.Name, Type: "cpx22", Locations: []string{"fsn1"}, ControlPlanes: 1})
			wantRefused(t, err, fleet.CodeDuplicate)
			_, _, err = l.Manager.ChangeAddon(ctx, "test", n.Name, client.AddonMetricsServer, client.AddonChange{Action: client.AddonInstall})
			wantRefused(t, err, fleet.CodeDuplicate)
		}

		l.Machine(t, plane).CutPower()
		managetest.OK(l.Cloud.Quote(ctx, client.NewServers{Cluster: "same-ca", Type: "cpx22", Locations: []string{"fsn1"}, ControlPlanes: 1}))(t)
	})
}

// Earlier releases let a second record add a node to the first one's etcd.
func TestAnExistingDuplicateIsAFaultThatLeaveResolves(t *testing.T) {
	inCluster(t, balancedFile, func(t *testing.T, l *lab) {
		ctx, c := t.Context(), l.ClusterRecord(t)
		order := client.NewServers{Cluster: "prod", Type: "cpx22", Locations: []string{"fsn1"}, ControlPlanes: 2}
		order.Agreed = managetest.OK(l.Cloud.Quote(ctx, order))(t).Monthly
		managetest.OK(l.Cloud.Create(ctx, "test", order))(t)
		l.settle()
		clone := client.NewCluster{Name: "stage", Endpoint: c.Endpoint, Secrets: string(c.Secrets)}
		stage := managetest.OK(l.Manager.CreateCluster(ctx, "test", clone))(t)
		stray := l.Server(t, "prod-control-plane-3")
		l.moveRecord(stray, stage)
		l.settle()

		hasFault := func() bool {
			faults, _, err := health.Check(ctx, l.Ops, l.ClusterRecord(t))
			managetest.Must(t, err)
			return slices.ContainsFunc(faults, func(f fleet.Fault) bool { return f.Check == fleet.FaultDuplicate+" stage" })
		}
		if !hasFault() {
			t.Error("the duplicate is no fault")
		}
		for _, name := range []string{"prod", "stage"} {
			_, err := l.TryStart(t, verb.DestroyCluster.Kind, name, `{"yes": true}`)
			wantRefused(t, err, fleet.CodeDuplicate)
		}

		l.wait(l.Start(t, verb.Leave, stray.Name, `{"yes": true}`).ID, fleet.Succeeded)
		l.WantMembers(t, plane, "prod-control-plane-2")
		if hasFault() {
			t.Error("the fault stays")
		}

		l.moveRecord(l.Server(t, "prod-control-plane-2"), stage)
		l.settle()
		l.wait(l.Start(t, verb.Destroy, "prod-control-plane-2", `{"yes": true}`).ID, fleet.Succeeded)
		l.WantMembers(t, plane)
	})
}

func (l *lab) moveRecord(s fleet.Server, to fleet.Cluster) {
	l.t.Helper()
	s.Assignment.ClusterID = to.ID
	managetest.Must(l.t, l.Store.Edit(l.t.Context(), "test", nil, func(e *store.Edit) error {
		_, err := e.Assign(l.t.Context(), s.ID, s.Assignment)
		return err
	}))
	managetest.Must(l.t, l.Store.MarkBootstrapped(l.t.Context(), to.ID, l.Now()))
}

func TestFilesEnableApprovalsButNeverDisableThem(t *testing.T) {
	inCluster(t, smallFile+"requireApproval: true\n", func(t *testing.T, l *lab) {
		l.apply(files(smallFile))
		if !managetest.OK(l.Store.RequiresApproval(t.Context(), l.ClusterRecord(t).ID))(t) {
			t.Error("approvals are off")
		}
		plan := managetest.OK(l.Files.Plan(t.Context(), files(smallFile+"requireApproval: false\n")))(t)
		if len(plan.Refusals) != 1 {
			t.Errorf("the refusals are %+v", plan.Refusals)
		}
	})
}

// deleteOrphan deletes a volume, a load balancer or a network by its name.
func (l *lab) deleteOrphan(kind, name string, ignoreUnreachable ...bool) error {
	ids := map[string]int64{}
	for _, v := range l.Sim.Cloud.Volumes(token) {
		ids["volume "+v.Name] = v.ID
	}
	for _, b := range l.Sim.Cloud.LoadBalancers(token) {
		ids["load-balancer "+b.Name] = b.ID
	}
	for _, n := range l.Sim.Cloud.Networks(token) {
		ids["network "+n.Name] = n.ID
	}
	request := client.LeftoverDeletion{Kind: kind, Name: name, IgnoreUnreachable: slices.Contains(ignoreUnreachable, true)}
	return l.Orphans.Delete(l.t.Context(), "test", "cloud", fmt.Sprint(ids[kind+" "+name]), request)
}

func TestOrphanDeleteNeedsEveryClustersAnswer(t *testing.T) {
	inCluster(t, balancedFile+addons+pool, func(t *testing.T, l *lab) {
		volume := l.runWithVolume("data")
		l.Sim.Cloud.AddVolume(l.Machine(t, worker), "payroll", 10)
		wantRefused(t, l.deleteOrphan("volume", "payroll"), "")
		wantRefused(t, l.deleteOrphan("load-balancer", "prod-api"), "")
		wantRefused(t, l.deleteOrphan("network", "prod"), "")
		l.Machine(t, plane).CutPower()
		wantRefused(t, l.deleteOrphan("volume", volume, true), fleet.CodeAPIUnreachable)
		if list := managetest.OK(l.Orphans.List(t.Context(), client.LeftoverFilter{}))(t); !slices.Equal(list.Unreachable, []string{"prod"}) {
			t.Errorf("the list looks complete: %+v", list)
		}

		l.wait(l.Start(t, verb.DestroyCluster, "prod", `{"yes": true, "deleteRecord": true}`).ID, fleet.Succeeded)
		l.apply(files("kind: Cluster\nname: other\ncloud:\n  controlPlanes: {type: cpx22, locations: [fsn1], count: 1}\n"))
		l.settle()
		l.Machine(t, "other-control-plane-1").CutPower()
		wantRefused(t, l.deleteOrphan("volume", volume), fleet.CodeAPIUnreachable)
		managetest.Must(t, l.deleteOrphan("volume", volume, true))
		managetest.Must(t, l.deleteOrphan("load-balancer", "prod-api"))
		managetest.Must(t, l.deleteOrphan("network", "prod"))
		if left := l.Sim.Cloud.Volumes(token); len(left) != 1 || len(l.Sim.Cloud.LoadBalancers(token))+len(l.Sim.Cloud.Networks(token)) > 0 {
			t.Errorf("more than payroll is left: %+v", left)
		}
	})
}
