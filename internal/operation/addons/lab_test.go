package addons_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	hccm, csi, metrics = client.AddonCloudController, client.AddonCSI, client.AddonMetricsServer

	deployments = "/apis/apps/v1/namespaces/kube-system/deployments/"
	hccmPath    = deployments + "hcloud-cloud-controller-manager"
	csiPath     = deployments + "hcloud-csi-controller"
	secretPath  = "/api/v1/namespaces/kube-system/secrets/hcloud"
)

var (
	install = client.AddonChange{Action: client.AddonInstall, TokenConsent: client.TokenConsent{ShareToken: true}}
	upgrade = client.AddonChange{Action: client.AddonUpgrade}
	remove  = client.AddonChange{Action: client.AddonRemove}
	detach  = client.AddonChange{Action: client.AddonDetach}
)

// hello returns a change to the simulator's custom chart.
func hello(change client.AddonChange, version, values string) client.AddonChange {
	change.Repository, change.Chart, change.Version, change.Values = simulator.ChartsURL, "hello", version, &values
	return change
}

type lab struct {
	*operationtest.Lab
	t   *testing.T
	api rest.Interface
}

// inCluster runs a test with a simulated cluster "prod" of one node.
func inCluster(t *testing.T, test func(*testing.T, lab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, operationtest.CrashingEngineOptions(), "control-plane-1")
		test(t, lab{l, t, l.Clientset(t).Core.RESTClient()})
	})
}

func (l lab) must(_ any, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l lab) plan(name string, change client.AddonChange) client.AddonPlan {
	l.t.Helper()
	return managetest.OK(l.Manager.PlanAddon(l.t.Context(), "prod", name, change))(l.t)
}

// change reviews a change, saves it, and waits until it is applied.
func (l lab) change(name string, change client.AddonChange) client.AddonPlan {
	l.t.Helper()
	change.Plan = l.plan(name, change).ID
	plan, op, err := l.Manager.ChangeAddon(l.t.Context(), "test", "prod", name, change)
	if l.must(nil, err); op.ID != "" {
		l.WaitSuccess(l.t, op.ID)
	}
	return plan
}

// save stores a change without starting its operation, as a crash would.
func (l lab) save(name string, change client.AddonChange) {
	l.t.Helper()
	ctx, c := l.t.Context(), l.ClusterRecord(l.t)
	request := manage.AddonRequest{Name: name, AddonChange: change}
	edit := managetest.OK(l.Manager.PrepareAddons(ctx, manage.AddonTarget{Cluster: c}, request))(l.t)
	l.must(nil, l.Store.Edit(ctx, "save", nil, func(e *store.Edit) error { return edit.Save(ctx, e, "test", c.ID) }))
}

func (l lab) start(actor string) fleet.Operation {
	l.t.Helper()
	return managetest.OK(l.Ops.EnsureAddons(l.t.Context(), actor, l.ClusterRecord(l.t).ID))(l.t)
}

func (l lab) wantRefusal(name string, change client.AddonChange, text string) {
	l.t.Helper()
	_, _, err := l.Manager.ChangeAddon(l.t.Context(), "test", "prod", name, change)
	l.wantText(fmt.Sprint(err, fleet.HintOf(err)), text)
}

func (l lab) wantText(got any, parts ...string) {
	l.t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			l.t.Errorf("%q is missing in: %v", part, got)
		}
	}
}

func (l lab) listed(name string) client.Addon {
	l.t.Helper()
	all := managetest.OK(l.Manager.Addons(l.t.Context(), "prod"))(l.t)
	return lists.KeyBy(all, func(a client.Addon) string { return a.Name })[name]
}

// get returns an object as JSON, or "" if it does not exist.
func (l lab) get(path string) string {
	l.t.Helper()
	data, err := l.api.Get().AbsPath(path).SetHeader("Accept", "application/json").DoRaw(l.t.Context())
	if apierrors.IsNotFound(err) {
		return ""
	}
	l.must(nil, err)
	return string(data)
}

func (l lab) wantAbsent(paths ...string) {
	l.t.Helper()
	for _, path := range paths {
		if l.get(path) != "" {
			l.t.Errorf("%s exists", path)
		}
	}
}

// applyAs is another tool's server-side apply. It forces no conflict.
func (l lab) applyAs(manager, path, manifest string) {
	l.t.Helper()
	patch := l.api.Patch(types.ApplyPatchType).AbsPath(path).Param("fieldManager", manager)
	l.must(nil, patch.Body([]byte(manifest)).Do(l.t.Context()).Error())
}

func (l lab) patchAs(manager, path, change string) {
	l.t.Helper()
	patch := l.api.Patch(types.MergePatchType).AbsPath(path).Param("fieldManager", manager)
	l.must(nil, patch.Body([]byte(change)).Do(l.t.Context()).Error())
}

func (l lab) delete(path string) {
	l.t.Helper()
	l.must(nil, l.api.Delete().AbsPath(path).Do(l.t.Context()).Error())
}

// publicRecords returns what a reader can see of the add-ons' history.
func (l lab) publicRecords() string {
	ctx := l.t.Context()
	text := fmt.Sprint(managetest.OK(l.Store.Events(ctx, store.EventFilter{}))(l.t))
	for _, op := range managetest.OK(l.Store.Operations(ctx, store.OperationFilter{Kind: verb.Addons.Kind}))(l.t) {
		text += fmt.Sprint(op, managetest.OK(l.Store.OperationLog(ctx, op.ID, 0, 1000))(l.t))
	}
	return text
}
