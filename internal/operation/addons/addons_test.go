package addons_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/chartrepo"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const noFlannel = "apiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\n$patch: delete\n"

func TestAFailureSurvivesCrashesAndIsRetriedOnlyOnRequest(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.save(hccm, install)
		l.save(metrics, install)
		l.Sim.Charts.SetFault(chartrepo.Unavailable)
		l.applyAs("kubectl", secretPath, `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hcloud"}}`)
		op := l.start(operationtest.CrashActor)
		l.WantFailure(t, op.ID, "Secret kube-system/hcloud already exists", "addon upgrade prod hccm")
		l.wantText(l.listed(metrics).State, client.AddonInstalled)

		l.delete(secretPath)
		if again := l.start("test"); again.ID != "" {
			t.Fatal("a failed add-on is applied again by itself")
		}
		l.Retry(t, op.ID)
		l.WaitSuccess(t, op.ID)
		l.wantText(l.get(hccmPath), `"generation":1`, "fsn1")
	})
}

func TestACancelledChangeIsNotRestarted(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.save(metrics, install)
		l.UnreachableIP.Store(l.Server(t, "control-plane-1").IPv4)
		l.must(nil, l.Ops.StartDueAddons(t.Context()))
		op := l.start("test")
		l.wantText(op.Actor, "talos-manager")
		l.WaitForReason(t, op.ID, "the Kubernetes API")
		l.wantRefusal(metrics, detach, "is being applied")

		l.must(nil, l.Ops.Cancel(t.Context(), "test", op.ID))
		l.Wait(t, op.ID, time.Minute)
		l.wantText(l.listed(metrics), client.AddonFailed, "cancelled")
	})
}

func TestBadChangesAreRefusedBeforeTheyAreSaved(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.wantRefusal("web", install, "not a built-in add-on")
		l.wantRefusal("../web", hello(install, "1.0.0", ""), "not a DNS label")
		l.wantRefusal("web", hello(install, "1.0.0", "replicas: many"), "replicas")
		l.wantRefusal(client.AddonCilium, install, "runs Flannel")
		l.SetPatch(t, "cni", noFlannel)
		l.wantRefusal(client.AddonCilium, install, "replacing its CNI")
		outdated := hello(install, "1.0.0", "replicas: 2")
		outdated.Plan = l.plan("web", hello(install, "1.0.0", "")).ID
		l.wantRefusal("web", outdated, "has changed since you reviewed it")
		l.Sim.Charts.SetFault(chartrepo.WrongDigest)
		l.wantRefusal("web", hello(install, "2.0.0", ""), "digest")
		l.wantRefusal("web", remove, `has no add-on "web"`)
	})
}

func TestAVersionWithAKnownBugNamesItsFix(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		old, newest := install, upgrade
		old.Version, newest.Version = "1.30.0", "1.36.0"
		l.change(hccm, old)
		l.wantText(l.listed(hccm).Warnings, "1.30.1")
		l.change(hccm, newest)
		l.wantText(l.get(hccmPath), ":v1.36.0")
		if a := l.listed(hccm); len(a.Warnings) > 0 || a.Recommended != "" {
			t.Errorf("after the upgrade: %+v", a)
		}
	})
}

func TestAKubernetesUpgradeLeavesADetachedAddonAlone(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.change(hccm, install)
		l.wantText(l.change(hccm, detach).HelmValues, "service-lb-controller", "token-revision")
		l.patchAs("helm-controller", hccmPath, `{"spec": {"replicas": 2}}`)
		secret := l.get(secretPath)

		l.WaitSuccess(t, l.Start(t, verb.Kubernetes, "prod", `{"to": "v1.37.0", "prune": true, "yes": true}`).ID)
		l.wantText(l.get(hccmPath), `"generation":2`, `"replicas":2`)
		l.wantText(l.get(secretPath), secret)
	})
}

func TestCiliumIsAppliedBeforeTheFirstNodeIsReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := lab{Lab: operationtest.New(t), t: t}
		l.StartEngine(t, workflow.Options{})
		l.CreateCluster(t, nil, []string{"control-plane-1"})
		l.SetPatch(t, "cni", noFlannel)
		l.change(client.AddonCilium, install)
		l.InstallNodes(t, "control-plane-1")
		if n := l.KubeNode(t, "control-plane-1"); !n.Ready {
			t.Errorf("the install has ended, but the node is not Ready: %s", n.Reason)
		}
		if plan := l.plan(client.AddonCilium, upgrade); !plan.Unchanged {
			t.Errorf("the second plan is %+v", plan)
		}
		l.wantRefusal(client.AddonCilium, remove, "would disconnect all pods")

		// A new manager that has adopted the cluster has no add-on records.
		l.change(hccm, install)
		for _, a := range managetest.OK(l.Store.Addons(t.Context(), l.ClusterRecord(t).ID))(t) {
			a.MarkRemoved()
			l.must(nil, l.Store.UpdateAddon(t.Context(), &a))
			if plan := l.change(a.Name, install); len(plan.Objects) > 0 {
				t.Errorf("taking %s over changes %v", a.Name, plan.Objects)
			}
		}

		private := manage.AddonTarget{Cluster: l.ClusterRecord(t)}
		private.Cluster.CloudNetwork = "lan"
		request := manage.AddonRequest{Name: client.AddonCilium, AddonChange: upgrade}
		l.wantText(managetest.OK(l.Manager.PrepareAddons(t.Context(), private, request))(t).Plans, "data.mtu: 1400")
	})
}
