package addons_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// newRealLab returns a manager whose cluster "prod" is a real kube-apiserver without nodes.
func newRealLab(t *testing.T, api *kubetest.Server) lab {
	ctx := t.Context()
	l := lab{operationtest.New(t), t, api.Admin(t).CoreV1().RESTClient()}
	l.Ops.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if "https://"+address != api.URL { // without Talos, the manager signs its own kubeconfig
			return nil, errors.New("no route to host")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	l.StartEngine(t, workflow.Options{})
	account := client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}
	l.must(l.Manager.AddAccount(ctx, "test", account))

	var bundle secrets.Bundle
	l.must(nil, yaml.Unmarshal(managetest.OK(operationtest.Secrets())(t), &bundle))
	ca := api.CA.ForTest(t)
	bundle.Certs.K8s = &x509.PEMEncodedCertificateAndKey{Crt: ca.CertPEM(), Key: ca.KeyPEM()}
	l.must(l.Store.CreateCluster(ctx, fleet.Cluster{
		Name: "prod", Endpoint: api.URL, TalosVersion: operationtest.SmallTalos, KubernetesVersion: "v1.36.3",
		Secrets: managetest.OK(yaml.Marshal(&bundle))(t), CloudNetwork: "lan",
		Cloud: fleet.CloudLinks{Network: fleet.CloudLink{ID: "4711"}},
	}))
	l.must(l.Manager.AddServer(ctx, "test", client.NewServer{Name: "control-plane-1", Address: "192.0.2.10"}))
	l.Assign(t, "control-plane-1", l.ClusterRecord(t))
	l.SetState(t, "control-plane-1", fleet.Ready)
	l.must(nil, l.Store.MarkBootstrapped(ctx, l.ClusterRecord(t).ID, time.Now()))
	return l
}

func TestAddonsOnARealAPIServer(t *testing.T) {
	t.Parallel()
	api := &kubetest.Server{}
	api.RequireStarted(t)
	t.Cleanup(api.Stop)
	l := newRealLab(t, api)
	run := func(name string, test func(lab)) { t.Run(name, func(t *testing.T) { test(lab{l.Lab, t, l.api}) }) }

	run("apply and prune", testApplyAndPrune)
	run("rejected values write nothing", testRejectedValues)
	run("data is never pruned", testDataIsKept)
	run("hand over to Helm", testHandOver)
	run("an existing controller is refused", testExistingController)
	run("the token stays while it is used", testSharedSecret)
}

func testApplyAndPrune(l lab) {
	const deployment = "/apis/apps/v1/namespaces/web/deployments/web"
	l.change("web", hello(install, "1.0.0", "password: first"))
	if plan := l.plan("web", upgrade); !plan.Unchanged {
		l.t.Errorf("the second plan is %+v", plan)
	}

	l.patchAs("kubectl-edit", deployment, `{"spec": {"replicas": 7}}`)
	plan := l.change("web", hello(upgrade, "2.0.0", "password: second"))
	l.wantText(plan.Objects, "ConfigMap web/web-legacy delete", "spec.replicas: 7", "data.password: (new value)")
	l.wantText(l.get(deployment), "hello:v2.0.0", `"replicas":1`)
	l.wantAbsent("/api/v1/namespaces/web/configmaps/web-legacy")

	l.delete(deployment) // as after restoring an older etcd snapshot
	l.wantText(l.change("web", upgrade).Objects, "Deployment web/web create")
	l.change("web", remove)
	l.wantAbsent(deployment, "/api/v1/namespaces/web/secrets/web")
	l.wantText(l.get("/api/v1/namespaces/web"), `"phase":"Active"`)
	l.wantText(l.change("web", hello(install, "", "")).Addon.Version, "2.0.0")
}

func testRejectedValues(l lab) {
	const values = "nodeSelector: {disk: top secret}"
	l.wantRefusal("bad", hello(install, "1.0.0", values), `nodeSelector: Invalid value: "top secret"`)
	l.wantAbsent("/api/v1/namespaces/bad")

	// Before the bootstrap, no API server validates the values.
	l.save("bad", hello(install, "1.0.0", ""))
	saved := managetest.OK(l.Store.Addons(l.t.Context(), l.ClusterRecord(l.t).ID))(l.t)[0]
	saved.Values = values
	l.must(nil, l.Store.UpdateAddon(l.t.Context(), &saved))
	l.WantFailure(l.t, l.start("test").ID, "did not accept Deployment bad/bad", "addon upgrade prod bad")
	l.wantAbsent("/api/v1/namespaces/bad")
	if text := fmt.Sprint(l.publicRecords(), l.listed("bad").Problems); strings.Contains(text, "top secret") {
		l.t.Errorf("readers see the values: %s", text)
	}
}

func testDataIsKept(l lab) {
	l.Sim.Charts.Add("db", "1.0.0", map[string]string{"templates/all.yaml": `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, annotations: null}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: state, annotations: {helm.sh/resource-policy: keep}}`})
	db := install
	db.Repository = simulator.ChartsURL
	l.change("db", db)
	l.wantText(l.change("db", remove).Objects, "PersistentVolumeClaim db/data keep", "ConfigMap db/state keep")
	if plan := l.change("db", db); len(plan.Objects) > 0 {
		l.t.Errorf("installing again changes %v", plan.Objects)
	}
}

func testHandOver(l lab) {
	const deployment = "/apis/apps/v1/namespaces/app/deployments/app"
	const configMap = "/api/v1/namespaces/app/configmaps/app-legacy"
	l.change("app", hello(install, "1.0.0", "message: hi"))
	before := l.get(deployment)
	l.wantText(l.change("app", detach).HelmValues, "message: hi")
	l.change("app", install)
	l.change("app", detach)
	if after := l.get(deployment); after != before {
		l.t.Errorf("detaching and installing again changed\n%s\nto\n%s", before, after)
	}

	// This is how Helm upgrades. It would conflict with any other field manager.
	l.applyAs("helm", configMap, `{apiVersion: v1, kind: ConfigMap, data: {removed-in: never},
		metadata: {name: app-legacy, annotations: {meta.helm.sh/release-name: app}}}`)
	l.wantRefusal("app", install, "managed by Helm release app")
}

func testExistingController(l lab) {
	const account = "/api/v1/namespaces/kube-system/serviceaccounts/hcloud-cloud-controller-manager"
	l.applyAs("kubectl", account, "{apiVersion: v1, kind: ServiceAccount, metadata: {name: "+path.Base(account)+"}}")
	l.wantRefusal(hccm, install, "hcloud-cloud-controller-manager already exists")
	l.wantAbsent(secretPath, hccmPath)
	l.delete(account)

	l.applyAs("kubectl", secretPath, "{apiVersion: v1, kind: Secret, metadata: {name: hcloud}}")
	l.wantRefusal(hccm, install, "Secret kube-system/hcloud already exists")
	l.wantText(l.listed(hccm).State, client.AddonAvailable)
	l.delete(secretPath)
}

func testSharedSecret(l lab) {
	l.change(hccm, install)
	l.change(csi, install)
	l.wantText(l.get(hccmPath), `"HCLOUD_NETWORK","value":"4711"`, `_ROUTES_ENABLED","value":"false"`)
	if strings.Contains(l.get(hccmPath), "USE_PRIVATE_IP") {
		l.t.Error("load balancers use private addresses, although a node is outside the network")
	}
	l.applyAs("kubectl", "/api/v1/namespaces/default/services/shop",
		"{apiVersion: v1, kind: Service, metadata: {name: shop}, spec: {type: LoadBalancer, ports: [{port: 80}]}}")
	l.wantText(l.change(hccm, remove).Notes, "stay billed", "default/shop")
	l.wantText(l.get(secretPath), "token")
	l.change(csi, remove)
	l.wantAbsent(secretPath, hccmPath, csiPath)

	// A manager that was restored from a backup does not know of a later hand-over.
	l.change(hccm, install)
	l.patchAs("argocd-controller", hccmPath, `{"spec": {"replicas": 2}}`)
	l.wantRefusal(hccm, upgrade, "managed by argocd-controller")
	l.change(hccm, remove)
	l.change(csi, install)
	l.change(csi, remove)
	l.wantText(l.get(hccmPath), `"replicas":2`)
	l.wantText(l.get("/api/v1/namespaces/kube-system/serviceaccounts/hcloud-cloud-controller-manager"), "uid")
	l.wantText(l.get(secretPath), "token")
}
