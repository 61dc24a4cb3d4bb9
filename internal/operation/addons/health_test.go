package addons_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (l lab) wantTokenFaults(want ...fleet.FaultCode) {
	l.t.Helper()
	faults, _, err := health.Check(l.t.Context(), l.Ops, l.ClusterRecord(l.t))
	l.must(nil, err)
	var got []fleet.FaultCode
	for _, f := range faults {
		if strings.HasPrefix(string(f.Detail.Code), "token") {
			got = append(got, f.Detail.Code)
		}
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("got the faults %q, want %q", got, want)
	}
}

func TestHealthTestsTheTokenThatTheAddonsHave(t *testing.T) {
	inCluster(t, func(t *testing.T, l lab) {
		l.change(hccm, install)
		l.wantTokenFaults()

		l.must(l.Manager.RotateCredentials(t.Context(), "test", "cloud", client.Credentials{Token: operationtest.SecondCloudToken}))
		l.wantTokenFaults("token-outdated")
		l.change(hccm, withToken("", true))
		l.wantTokenFaults()

		l.patchAs("restore", secretPath, `{"data": {"token": "`+encoded(strings.Repeat("r", 64))+`"}}`)
		l.wantTokenFaults("token-rejected")
		l.change(hccm, withToken("", true))
		l.wantTokenFaults()
	})
}

func TestOnlyNewAddonsGetASecondReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		running := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		l := lab{running, t, running.Clientset(t).Core.RESTClient()}
		l.change(metrics, client.AddonChange{Action: client.AddonInstall})
		for _, name := range []string{"control-plane-2", "control-plane-3"} {
			l.Sim.AddCloud(operationtest.CloudToken, name)
			l.must(nil, l.Reconciler.SyncAll(t.Context()))
			managetest.OK(l.Manager.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: new("prod"), Role: new("controlplane")}))(t)
		}
		l.change(hccm, install)
		l.change(csi, install)

		for _, name := range []string{metrics, hccm, csi} {
			if plan := l.plan(name, upgrade); len(plan.Objects) > 0 {
				t.Errorf("%s would change: %+v", name, plan.Objects)
			}
		}
		l.wantText(l.get(deployments+"metrics-server"), `"replicas":1`)
		l.wantText(l.get(hccmPath), `"replicas":2`, "podAntiAffinity", "HEALTH_CHECK_INTERVAL")
		l.wantText(l.get(csiPath), `"replicas":2`, "podAntiAffinity")
		l.wantText(l.get("/apis/policy/v1/namespaces/kube-system/poddisruptionbudgets/hcloud-csi-controller"), "minAvailable")
	})
}
